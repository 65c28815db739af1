//! Renders remedies for the status of the operator's objects, where annotations and fields take the place of commands and flags.

use super::Kind;
use super::Metadata;
use super::RETRY_ANNOTATION;
use super::annotation::find_approval_word;
use crate::planner::plan::Remedy;
use crate::planner::plan::Wait;
use crate::planner::plan::reword_remedies;

/// Renders a wait for the status of an object.
pub fn render_wait(wait: &Wait, kind: Kind, metadata: &Metadata) -> String {
    let (Metadata { name, namespace, .. }, object) = (metadata, kind.names().kind.to_lowercase());
    let text = reword_remedies(&wait.text, &wait.remedies, |remedy| {
        Some(match remedy {
            Remedy::Retry { .. } => format!(
                "`kubectl annotate --overwrite -n {namespace} {object} {name} {RETRY_ANNOTATION}=$(date +%s)`"
            ),
            Remedy::Erase { machine } | Remedy::EraseNew { machine } => {
                format!("`nix8s.io/approve=erase/{machine}`")
            }
            Remedy::EraseForeign { machine } => format!("`nix8s.io/approve=erase-foreign/{machine}`"),
            Remedy::LoseVolumes { machine } => format!("`nix8s.io/approve=lose-volumes/{machine}`"),
            // An annotation would also approve the loss of a later claim with the same name.
            Remedy::LoseClaims { .. } => "`kubectl delete pvc --wait=false` for each claim".to_owned(),
            Remedy::EraseAll { machine } => format!("`nix8s.io/approve=erase-all/{machine}`"),
            Remedy::AcceptChangedKey { .. } | Remedy::AcceptNewKey { .. } => {
                "set the Machine's `spec.hostKey` to that key".to_owned()
            }
            Remedy::AllowErasure { .. }
            | Remedy::AllowAffected { .. }
            | Remedy::AllowRemoval { .. }
            | Remedy::AllowRoleChange { .. }
            | Remedy::AllowByPolicy { .. }
            | Remedy::AllowOutage => format!("approve {}", find_approval_word(wait)?),
            _ => return None,
        })
    });
    if kind == Kind::KubernetesCluster { route_commands(&text, metadata) } else { text }
}

/// Makes the commands that a message quotes run through the operator, which has the cluster's state.
pub fn route_commands(message: &str, Metadata { name, namespace, .. }: &Metadata) -> String {
    message.replace("`nix8s ", &format!("`nix8s operator exec -n {namespace} {name} -- "))
}

/// Renders the refusal of a procedure for a user who has requested the procedure in `spec.procedure`.
pub fn render_refusal(message: &str, remedies: &[Remedy]) -> String {
    reword_remedies(message, remedies, |remedy| {
        Some(match remedy {
            Remedy::Restore { .. } => "`action: Restore`".to_owned(),
            Remedy::RestartOn { machine } => format!("`controlPlane: {machine}`"),
            Remedy::LeaveBehind { machine } => format!("`lost: [{machine}]`"),
            Remedy::LeaveAllBehind { .. } => "list them in `lost`".to_owned(),
            Remedy::TakePart { machine } => format!("remove {machine} from `lost`"),
            Remedy::AcceptOtherCluster => "`otherCluster: true`".to_owned(),
            _ => return None,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MachineName;
    use crate::planner::plan::Reason;

    #[test]
    fn commands_become_those_for_the_object_and_nothing_else_changes() {
        let metadata = Metadata { name: "prod".into(), namespace: "edge".into(), ..Metadata::default() };
        let render = |reason| render_wait(&Wait::new(None, reason, None), Kind::KubernetesCluster, &metadata);
        let failed = Reason::ObjectsFailed {
            set: "web".into(),
            message: "see `nix8s logs w1`".into(),
            retry: "w1".into(),
        };
        insta::assert_snapshot!(render(failed), @"web: see `nix8s operator exec -n edge prod -- logs w1`. Change the configuration, or fix the cause and run `kubectl annotate --overwrite -n edge kubernetescluster prod nix8s.io/retry=$(date +%s)`");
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
            render_wait(&Wait::new(None, reason, None), Kind::NixosConfiguration, &Metadata::default())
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
        let refusal = crate::planner::procedure_plan::Refusal::Diverged {
            first: "cp1".parse().unwrap(),
            other: "cp2".parse().unwrap(),
        };
        let (advice, remedies) = refusal.advise(&"prod".parse().unwrap());
        insta::assert_snapshot!(render_refusal(&advice, &remedies), @"Choose the data to keep: add `controlPlane: cp1` or `controlPlane: cp2`.");
    }
}
