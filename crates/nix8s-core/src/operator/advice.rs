//! Messages name commands of nix8s. In the status of an object, these are replaced with commands that work for that object.

use super::Kind;
use super::Metadata;
use super::RETRY;

/// How a command begins in a message.
const COMMAND: &str = "`nix8s ";

/// A message with its commands, which are between backticks, as they are for this object.
pub fn for_object(message: &str, kind: Kind, Metadata { name, namespace, .. }: &Metadata) -> String {
    let object = kind.row().kind.to_lowercase();
    let replaced = |part: &str| match part.split_once('`') {
        Some((command, rest)) if command.starts_with("node retry") => {
            format!("`kubectl annotate --overwrite -n {namespace} {object} {name} {RETRY}=$(date +%s)`{rest}")
        }
        Some(_) if kind == Kind::KubernetesCluster => {
            format!("`nix8s operator exec -n {namespace} {name} -- {part}")
        }
        Some(_) | None => format!("{COMMAND}{part}"),
    };
    let mut parts = message.split(COMMAND);
    parts.next().into_iter().map(str::to_owned).chain(parts.map(replaced)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_become_those_for_the_object_and_nothing_else_changes() {
        let metadata = Metadata { name: "prod".into(), namespace: "edge".into(), ..Metadata::default() };
        let message = "nix8s has no `file': run `nix8s node retry w1` or `nix8s recover prod`";
        insta::assert_snapshot!(for_object(message, Kind::KubernetesCluster, &metadata), @"nix8s has no `file': run `kubectl annotate --overwrite -n edge kubernetescluster prod nix8s.io/retry=$(date +%s)` or `nix8s operator exec -n edge prod -- recover prod`");
    }
}
