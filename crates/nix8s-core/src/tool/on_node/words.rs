//! Converts between requests and the arguments of `nix8s on-node`.

use std::cell::RefCell;
use std::time::Duration;

use clap::FromArgMatches;
use clap::Subcommand;
use clap::ValueEnum;

use super::request::KubeadmAuthorities;
use super::request::NodeRequest;
use super::request::RecoveryArgs;
use super::request::SwitchArgs;
use crate::model::Machine;
use crate::model::Reboot;
use crate::model::switch::BOOT_CONFIRM_TIMEOUT_S;
use crate::tool::Command;

const PROGRAM: [&str; 2] = ["nix8s", "on-node"];

/// Collects words. Each flag after `;` is added if its condition holds.
macro_rules! words {
    ($($word:expr),* $(; $($flag:literal if $is_set:expr),+)?) => {
        [$(Some($word.to_string()),)* $($($is_set.then(|| $flag.to_owned()),)+)?].into_iter().flatten().collect::<Vec<String>>()
    };
}

impl NodeRequest {
    /// The command that sends this request to a machine.
    pub fn to_command(&self, machine: &Machine, timeout: Duration) -> Command {
        Command::on_machine(machine, self.to_argv(), timeout)
    }

    /// The program and its arguments.
    pub fn to_argv(&self) -> Vec<String> {
        let words = match self {
            Self::Probe => words!["probe"],
            Self::Discover => words!["discover"],
            Self::Admit { admission } => words!["admit", admission],
            Self::Adopt => words!["adopt"],
            Self::Deliver => words!["deliver"],
            Self::SecretFiles => words!["secret-files"],
            Self::Confirm => words!["confirm"],
            Self::FreeSpace => words!["free-space"],
            Self::MissingPaths => words!["missing-paths"],
            Self::SendPaths => words!["send-paths"],
            Self::ReceivePaths => words!["receive-paths"],
            Self::Resume => words!["resume"],
            Self::PowerOff => words!["power-off"],
            Self::ReleaseAddress { address } => words!["release-address", address],
            Self::Gates => words!["gates"],
            Self::StayOut => words!["stay-out"],
            Self::BackUp => words!["back-up"],
            Self::CheckBackup => words!["check-backup"],
            Self::EtcdEnd => words!["etcd-end"],
            Self::KubeadmRenew => words!["kubeadm-renew"],
            Self::KubeadmEncryptionKey => words!["kubeadm-encryption-key"],
            Self::KubeadmOwnAuthority => words!["kubeadm-own-authority"],
            Self::K3sRenew => words!["k3s-renew"],
            Self::KubeadmJoin => words!["kubeadm-join"],
            Self::Write { path } => words!["write", path],
            Self::Read { path } => words!["read", path],
            Self::StaleUnits { forget } => words!["stale-units"; "--forget" if forget],
            Self::Switch(arguments) => list_switch_words(arguments),
            Self::ConfirmSwitch { nonce } => words!["confirm-switch", nonce],
            Self::ConfirmBoot { system } => words!["confirm-boot", system],
            Self::Activated { nonce } => words!["activated", nonce],
            Self::RollBack { nonce } => words!["roll-back", nonce],
            Self::Reboot { boot } => words!["reboot", boot],
            Self::Wake { mac, broadcast } => words!["wake", mac, broadcast],
            Self::Stop { distribution } => words!["stop", distribution],
            Self::Clean { keep_data, destroy, leftovers, distribution } => {
                let flags = words![distribution; "--destroy" if destroy, "--leftovers" if leftovers];
                [words!["clean"; "--keep-data" if keep_data], flags].concat()
            }
            Self::Restore(RecoveryArgs { distribution, node }) => words!["restore", distribution, node],
            Self::GoOnAlone(RecoveryArgs { distribution, node }) => words!["go-on-alone", distribution, node],
            Self::EncryptionKeys { check } => words!["encryption-keys"; "--check" if check],
            Self::Kubeadm { of: None, arguments } => [words!["kubeadm"], arguments.clone()].concat(),
            Self::Kubeadm { of: Some(system), arguments } => {
                [words!["kubeadm", "--of", system], arguments.clone()].concat()
            }
            Self::KubeadmAuthorities { verb } => match verb {
                KubeadmAuthorities::Next { alone } => {
                    words!["kubeadm-authorities", "next"; "--alone" if alone]
                }
                KubeadmAuthorities::Take => words!["kubeadm-authorities", "take"],
                KubeadmAuthorities::Complete => words!["kubeadm-authorities", "complete"],
            },
            Self::K0s { turn } => {
                words!["k0s", turn.to_possible_value().expect("no value is skipped").get_name()]
            }
            Self::SecretsKey { action, distribution } => {
                words![
                    "secrets-key",
                    action.to_possible_value().expect("no value is skipped").get_name(),
                    distribution
                ]
            }
            Self::K0sAuthorities { take } => words!["k0s-authorities"; "--take" if take],
            Self::K3sAuthorities { alone } => words!["k3s-authorities"; "--alone" if alone],
            Self::Etcdctl { arguments } => [words!["etcdctl"], arguments.clone()].concat(),
        };
        PROGRAM.map(str::to_owned).into_iter().chain(words).collect()
    }

    /// Parses a command line as `nix8s-node` does. `None` if it is not a valid request.
    pub fn from_argv(argv: &[String]) -> Option<Self> {
        thread_local! {
            // Building the parser takes far longer than using it, and a simulation parses every probe.
            static PARSER: RefCell<clap::Command> = NodeRequest::augment_subcommands(clap::Command::new("on-node")).into();
        }
        argv.get(..PROGRAM.len()).filter(|program| *program == PROGRAM)?;
        let matches = PARSER.with_borrow_mut(|parser| parser.try_get_matches_from_mut(&argv[1..])).ok()?;
        Self::from_arg_matches(&matches).ok()
    }
}

fn list_switch_words(arguments: &SwitchArgs) -> Vec<String> {
    let SwitchArgs { system, reboot, refuse_reboot, nonce, without_rollback, boot_only, test, window } =
        arguments;
    let mut words = words!["switch"; "--boot-only" if boot_only];
    match reboot {
        Reboot::Never if *boot_only => {}
        Reboot::Never => words.extend(words!["--reboot", "never"]),
        Reboot::Auto => words.extend(words!["--reboot", "auto"]),
        Reboot::Always => words.extend(words!["--reboot", "always"]),
    }
    words.extend(nonce.iter().flat_map(|nonce| words!["--nonce", nonce]));
    if *window != BOOT_CONFIRM_TIMEOUT_S {
        words.extend(words!["--window", window]);
    }
    words.extend(words![; "--test" if test, "--unarmed" if without_rollback]);
    words.extend(words![system; "--refuse-reboot" if refuse_reboot]);
    words
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The words that released programs send, or have left in units and timers.
    const LINES: &str = "probe; discover; adopt; deliver; secret-files; confirm; free-space; missing-paths; send-paths; receive-paths; resume; power-off; gates; stay-out; \
        back-up; check-backup; etcd-end; kubeadm-renew; kubeadm-encryption-key; kubeadm-own-authority; k3s-renew; kubeadm-join; \
        write /a; read /a; stale-units; stale-units --forget; confirm-switch 01; confirm-boot /nix/store/a; activated 01; roll-back 01; reboot b; \
        switch --reboot auto --nonce 01 /nix/store/a --refuse-reboot; switch --reboot always --nonce 01 --window 5 --test /nix/store/a; \
        switch --boot-only /nix/store/a; switch --reboot never --unarmed /nix/store/a; wake 52:54:00:00:00:01 10.0.0.255; stop k3s; clean k0s; \
        clean k3s --destroy; clean k3s --leftovers; clean --keep-data kubeadm; restore k3s cp1; go-on-alone k3s cp1; encryption-keys; \
        encryption-keys --check; kubeadm init --config a; kubeadm --of /nix/store/a upgrade node; kubeadm-authorities next --alone; \
        kubeadm-authorities take; kubeadm-authorities complete; k0s begin; k0s log-in-again; k0s-authorities --take; k3s-authorities --alone; \
        admit {}; secrets-key stage k3s; release-address 10.0.0.5; etcdctl --write-out=json member list";

    #[test]
    fn every_request_keeps_its_words() {
        for line in LINES.split("; ") {
            let argv = Vec::from_iter(PROGRAM.into_iter().chain(line.split(' ')).map(str::to_owned));
            assert_eq!(NodeRequest::from_argv(&argv).map(|request| request.to_argv()), Some(argv));
        }
        let parser = NodeRequest::augment_subcommands(clap::Command::new("on-node"));
        let tested = BTreeSet::from_iter(LINES.split("; ").filter_map(|line| line.split(' ').next()));
        assert_eq!(BTreeSet::from_iter(parser.get_subcommands().map(clap::Command::get_name)), tested);
    }
}
