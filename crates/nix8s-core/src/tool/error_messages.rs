//! Known error messages of programs, and how to handle them. The messages of each program are in its own
//! file; unknown ones are assumed to be transient, and the step is retried.

use super::Command;
use super::Output;
use super::error_message::ErrorMessage;
use super::k0s;
use super::kubeadm;
use super::lima;
use super::nix;
use super::nixos_anywhere;
use super::on_node;
use super::secrets;
use super::terraform;
/// The known message that matches this failure.
pub fn find_known_message(command: &Command, output: &Output) -> Option<&'static ErrorMessage> {
    // `env` sets variables for the program that follows.
    let program = command.argv.iter().find(|word| *word != "env" && !word.contains('='));
    let lists: [&[ErrorMessage]; 3] = match program.map(String::as_str) {
        Some("nix") => [nix::MESSAGES, &[], &[]],
        Some("nix-store") => [nix::MESSAGES_ON_MACHINE, nix::MESSAGES, &[]],
        Some("nixos-anywhere") => [nixos_anywhere::MESSAGES, nix::MESSAGES, &[]],
        Some("kubeadm") => [kubeadm::MESSAGES, &[], &[]],
        Some("k0s") => [k0s::MESSAGES, &[], &[]],
        Some("nix8s") => [on_node::MESSAGES, kubeadm::MESSAGES, secrets::MESSAGES],
        Some("limactl") => [lima::MESSAGES, &[], &[]],
        Some("terraform" | "tofu") => [terraform::MESSAGES, &[], &[]],
        Some(_) | None => [&[], &[], &[]],
    };
    lists.into_iter().flatten().find(|known| output.stderr.contains(known.says))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::doctor::node_program::describe_missing;
    use crate::state::effect::FailureClass;

    fn of(argv: &[&str], stderr: &str) -> Option<FailureClass> {
        let command = Command::local(argv.iter().copied(), Duration::from_secs(1));
        let output = Output { status: 1, stdout: String::new(), stderr: stderr.to_owned() };
        find_known_message(&command, &output).map(|known| known.class)
    }

    #[test]
    fn known_messages_decide_whether_a_retry_can_help() {
        let cases: [(&[&str], &str, Option<FailureClass>); 10] = [
            (
                &["nix", "build"],
                "error: hash mismatch in fixed-output derivation",
                Some(FailureClass::Permanent),
            ),
            (&["nix", "copy"], "writing: No space left on device", Some(FailureClass::Transient)),
            (&["nixos-anywhere"], "root@x: Permission denied (publickey).", Some(FailureClass::Permanent)),
            (&["nixos-anywhere"], "hash mismatch in fixed-output derivation", Some(FailureClass::Permanent)),
            (&["kubeadm", "init"], "[ERROR NumCPU]: 1 is less than 2", Some(FailureClass::Permanent)),
            (&["nix8s", "on-node", "kubeadm-join"], "[ERROR Mem]: 900 MB", Some(FailureClass::Permanent)),
            (
                &["nix8s", "on-node", "kubeadm", "init"],
                "error: another kubeadm still runs on this machine",
                Some(FailureClass::Transient),
            ),
            (
                &["nix8s", "on-node", "clean", "kubeadm"],
                "Failed to start transient service unit: Unit nix8s-runs-kubeadm.service was already loaded or has a fragment file.",
                Some(FailureClass::Transient),
            ),
            (
                &["nix8s", "secrets", "generate", "prod"],
                "error: the secrets have no recipient",
                Some(FailureClass::Permanent),
            ),
            (&["nix", "build"], "something new", None),
        ];
        for (argv, stderr, expected) in cases {
            assert_eq!(of(argv, stderr), expected, "{argv:?} {stderr}");
        }
    }

    #[test]
    fn a_step_is_not_retried_without_a_node_program_for_the_architecture() {
        let message = describe_missing("aarch64");
        assert_eq!(of(&["nix8s", "on-node", "probe"], &message), Some(FailureClass::Permanent));
    }
}
