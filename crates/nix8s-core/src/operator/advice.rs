//! Rewrites messages for the status of the operator's objects: replaces the commands and flags of nix8s with their equivalents for
//! these objects.

use std::sync::LazyLock;

use regex_lite::Regex;

use super::Kind;
use super::Metadata;
use super::RETRY_ANNOTATION;

/// How a command begins in a message.
const COMMAND_PREFIX: &str = "`nix8s ";

/// Patterns for advice about flags, each with the equivalent annotation or field.
const FLAG_REPLACEMENTS: [(&str, &str); 4] = [
    (r" \(or `--erase all-new`\)", ""),
    (r"`--erase ([^`:]+):(foreign|all)`", "`nix8s.io/approve=erase-$2/$1`"),
    (r"`--erase ([^`:]+)`", "`nix8s.io/approve=erase/$1`"),
    (
        r"run again with `--accept-host-key [^`]+`(, or set `ssh.hostKey`)?",
        "set the Machine's `spec.hostKey` to that key",
    ),
];

fn replace_flags(message: &str) -> String {
    static ALL: LazyLock<[(Regex, &str); FLAG_REPLACEMENTS.len()]> = LazyLock::new(|| {
        FLAG_REPLACEMENTS.map(|(flag, other)| (Regex::new(flag).expect("the tests compile it"), other))
    });
    ALL.iter().fold(message.to_owned(), |text, (flag, other)| flag.replace_all(&text, *other).into_owned())
}

/// Replaces the commands and flags in a message, which are between backticks, with their equivalents for this object.
pub fn rewrite_for_object(message: &str, kind: Kind, Metadata { name, namespace, .. }: &Metadata) -> String {
    let object = kind.names().kind.to_lowercase();
    let replaced = |part: &str| match part.split_once('`') {
        Some((command, rest)) if command.starts_with("node retry") => {
            format!(
                "`kubectl annotate --overwrite -n {namespace} {object} {name} {RETRY_ANNOTATION}=$(date +%s)`{rest}"
            )
        }
        Some(_) if kind == Kind::KubernetesCluster => {
            format!("`nix8s operator exec -n {namespace} {name} -- {part}")
        }
        Some(_) | None => format!("{COMMAND_PREFIX}{part}"),
    };
    let message = replace_flags(message);
    let mut parts = message.split(COMMAND_PREFIX);
    parts.next().into_iter().map(str::to_owned).chain(parts.map(replaced)).collect()
}

/// Patterns for advice about `nix8s restore` and `nix8s recover`, each with the equivalent field of `spec.procedure`.
const REQUEST_FIELDS: [(&str, &str); 8] = [
    (r"for good: `nix8s (restore|recover) [^`]+`", "for good, list them in `lost`"),
    (r"`nix8s restore [^ `]+ --from ([^ `]+)[^`]*`", "`action: Restore, backup: $1`"),
    (r"`nix8s restore [^`]+`", "`action: Restore`"),
    (r"`nix8s apply` repairs", "The operator repairs"),
    (r"`--on ([^`]+)`", "`controlPlane: $1`"),
    (r"`--lost ([^`]+)`", "`lost: [$1]`"),
    (r"`--lost`", "entry in `lost`"),
    (r"`--other-cluster`", "`otherCluster: true`"),
];

/// Rewrites a message about a procedure for a user who has requested the procedure in `spec.procedure`.
pub fn rewrite_for_request(message: &str, cluster: &Metadata) -> String {
    static ALL: LazyLock<[(Regex, &str); REQUEST_FIELDS.len()]> = LazyLock::new(|| {
        REQUEST_FIELDS.map(|(flag, field)| (Regex::new(flag).expect("the tests compile it"), field))
    });
    let message = ALL
        .iter()
        .fold(message.to_owned(), |text, (flag, field)| flag.replace_all(&text, *field).into_owned());
    rewrite_for_object(&message, Kind::KubernetesCluster, cluster)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MachineName;
    use crate::plan::Reason;

    #[test]
    fn commands_become_those_for_the_object_and_nothing_else_changes() {
        let metadata = Metadata { name: "prod".into(), namespace: "edge".into(), ..Metadata::default() };
        let message = "nix8s has no `file': run `nix8s node retry w1` or `nix8s recover prod`";
        insta::assert_snapshot!(rewrite_for_object(message, Kind::KubernetesCluster, &metadata), @"nix8s has no `file': run `kubectl annotate --overwrite -n edge kubernetescluster prod nix8s.io/retry=$(date +%s)` or `nix8s operator exec -n edge prod -- recover prod`");
    }

    #[test]
    fn flags_become_annotations_and_fields() {
        let name = || "w1".parse::<MachineName>().unwrap();
        let reasons = [
            Reason::RunsSomethingElse { name: name(), os: "Debian".into() },
            Reason::DisksAreUsed { name: name(), content: "data (ext4)".into() },
            Reason::DataDiskIsUsed { name: name(), path: "/dev/sdb".into() },
            Reason::HostKeyChanged { name: name(), fingerprint: "SHA256:a".into() },
            Reason::HostKeyUnknown { name: name(), fingerprint: "SHA256:a".into() },
        ];
        let advised = reasons.map(|reason| {
            rewrite_for_object(&reason.to_string(), Kind::NixosConfiguration, &Metadata::default())
        });
        insta::assert_snapshot!(advised.join("\n"), @r"
        w1 runs Debian: erase it with `nix8s.io/approve=erase/w1`
        the disks of w1 contain data (ext4): erase them with `nix8s.io/approve=erase-foreign/w1`
        /dev/sdb of w1 is configured as a data disk, and contains data that nix8s did not create: remove it from install.disks.data, or erase it with `nix8s.io/approve=erase-all/w1`
        the SSH host key of w1 has changed to SHA256:a: if you changed it, set the Machine's `spec.hostKey` to that key. If not, another machine may be using its address
        the SSH host key of w1 is not known yet: compare SHA256:a with the fingerprint on its console, then set the Machine's `spec.hostKey` to that key
        ");
    }

    #[test]
    fn a_refused_request_names_fields_instead_of_flags() {
        let rewrite = |message| rewrite_for_request(message, &Metadata::default());
        assert_eq!(rewrite("add `--on cp1` or `--on cp2`"), "add `controlPlane: cp1` or `controlPlane: cp2`");
        assert_eq!(
            rewrite("off for good: `nix8s recover prod --lost cp2`."),
            "off for good, list them in `lost`."
        );
    }
}
