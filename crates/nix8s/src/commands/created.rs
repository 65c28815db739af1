//! The creation times of a cluster's objects, from kubectl on a control plane.

use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT;
use nix8s_core::tool::backup;
use nix8s_engine::real::Machines;

use crate::computer::real_time;
use crate::context::access::run_for_output;

/// Objects in all namespaces; `what` selects them, as in `kubectl get`. The first control plane whose API server
/// answers is used; `None` if there is none.
pub fn objects<'m>(
    machines: &Machines,
    distribution: Distribution,
    control_planes: impl IntoIterator<Item = &'m Machine>,
    what: &[&str],
) -> Option<Vec<(Timestamp, String)>> {
    const COLUMNS: &str = "--output=custom-columns=A:.metadata.creationTimestamp,K:.kind,N:.metadata.name,S:.metadata.namespace";
    let how = ["--all-namespaces", "--ignore-not-found", "--no-headers", "--request-timeout=10s", COLUMNS];
    let words = backup::kubectl(distribution, &[&["get"], what, &how].concat());
    let reported = control_planes.into_iter().find_map(|machine| {
        real_time::block_on(run_for_output(machines, &Command::on(machine, words.clone(), SHORT))).ok()?.ok()
    })?;
    Some(reported.0.lines().filter_map(object).collect())
}

/// Parses a line: time, kind, name, namespace.
fn object(line: &str) -> Option<(Timestamp, String)> {
    let mut words = line.split_whitespace();
    let created = words.next()?.parse().ok()?;
    let (kind, name, namespace) = (words.next()?, words.next()?, words.next()?);
    let place = if namespace == "<none>" { String::new() } else { format!(" in {namespace}") };
    Some((created, format!("{kind} {name}{place}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_kubectl_is_an_object_and_its_time() {
        let reported = |line: &str| object(line).map(|(created, object)| format!("{created} {object}"));
        let line = "2026-12-20T23:34:00Z   Deployment   web   default";
        assert_eq!(reported(line).as_deref(), Some("2026-12-20T23:34:00Z Deployment web in default"));
        let line = "2026-12-20T23:34:00Z   Namespace   default   <none>";
        assert_eq!(reported(line).as_deref(), Some("2026-12-20T23:34:00Z Namespace default"));
        assert_eq!(reported("No resources found"), None);
    }
}
