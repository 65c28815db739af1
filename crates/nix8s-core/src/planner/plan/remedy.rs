//! The next steps that waits and refusals offer. Their wording here is that of the command line; the web page and the operator have
//! their own terms for the same values.

use super::sentence::sentences;

sentences! {
    /// Something that the user can do about a wait or a refusal.
    #[derive(serde::Deserialize)]
    Remedy

    // Commands.
    Apply "`nix8s apply`";
    Retry { machine: String } "`nix8s node retry {machine}`";
    Remove { machine: String } "`nix8s node delete {machine}`";
    DeclareLost { machine: String } "`nix8s node delete --lost {machine}`";
    Undelete { machine: String } "`nix8s node undelete {machine}`";
    Replace { machine: String } "`nix8s node replace {machine}`";
    CancelRemoval { machine: String } "`nix8s node delete {machine} --cancel`";
    CancelReplacement { machine: String } "`nix8s node replace {machine} --cancel`";
    Reinstall { machine: String } "`nix8s node reinstall {machine}`";
    CancelReinstall { machine: String } "`nix8s node reinstall {machine} --cancel`";
    CancelRequest { command: String } "`{command} --cancel`";
    AcceptHardware { machine: String } "`nix8s node accept {machine}`";
    Undrain { machine: String } "`nix8s node drain {machine} --cancel`";
    Rebuild { machine: String } "`nix8s node rebuild {machine}`";
    Activate { machine: String } "`nix8s node rebuild {machine} --action switch`";
    Reboot { machine: String } "`nix8s reboot {machine}`";
    Start { cluster: String } "`nix8s start {cluster}`";
    StartOn { cluster: String } "`nix8s start {cluster} --on NODE`";
    ShutDown { cluster: String } "`nix8s shutdown {cluster}`";
    ReleaseHold { cluster: String } "`nix8s rollback {cluster} --cancel`";
    Restore { cluster: String } "`nix8s restore {cluster} --from newest`";
    Renumber { cluster: String } "`nix8s backup now` and `nix8s restore {cluster} --from newest --renumber`";
    Recover { cluster: String } "`nix8s recover {cluster}`";
    RecoverWithout { cluster: String, flags: String } "`nix8s recover {cluster}{flags}`";
    Rotate { cluster: String } "`nix8s certs rotate {cluster}`";
    FinishRotation { cluster: String } "`nix8s certs rotate {cluster} --finish`";
    FinishProcedure { command: String } "`{command}`";
    Destroy { cluster: String } "`nix8s destroy {cluster}`";

    // Approvals for `apply`.
    Erase { machine: String } "`--erase {machine}`";
    EraseForeign { machine: String } "`--erase {machine}:foreign`";
    EraseAll { machine: String } "`--erase {machine}:all`";
    EraseNew { machine: String } "`--erase {machine}` (or `--erase all-new`)";
    LoseVolumes { machine: String } "`--lose-volumes {machine}`";
    LoseClaims { flags: String } "`{flags}`";
    AcceptChangedKey { machine: String, fingerprint: String } "run again with `--accept-host-key {machine}={fingerprint}`";
    AcceptNewKey { machine: String, fingerprint: String } "run again with `--accept-host-key {machine}={fingerprint}`, or set `ssh.hostKey`";
    AllowErasure { machine: String } "`--erase {machine}`, or `nix8s apply` on a terminal without --yes";
    AllowRemoval { machine: String } "add `--remove {machine}`, set `policy.remove: true`, or run `nix8s apply` on a terminal without --yes";
    AllowAffected { count: String } "name machines with --node, or approve all with `--max-affected {count}`";
    AllowRoleChange { machine: String } "add `--node {machine}` to approve removing it and joining it again";

    // Changes of the configuration.
    AllowByPolicy { key: String } "set `policy.{key}: true`, or run `nix8s apply` on a terminal without --yes";
    AllowOutage "set `policy.interrupt: true`, or add control planes";
    AcceptOutage { workload: String } "add `{workload}` to `gates.workloads.acceptOutage`";
    Adopt "adopt the machine: set `provisioner: nixos-rebuild` and `install.enable: false`, and follow the guide \"Adopt existing machines and clusters\"";
    KeepConfigured "add the missing members to the configuration again";
    SetVersion { version: String } "set the version to {version}";
    Skip { machine: String } "set `skip: true` for {machine}";
    PostponeEncryption "remove `secrets.encryptionAtRest`";

    // Choices for a procedure that was refused.
    RestartOn { machine: String } "`--on {machine}`";
    LeaveBehind { machine: String } "`--lost {machine}`";
    LeaveAllBehind { command: String } "run `{command}`";
    TakePart { machine: String } "leave out `--lost {machine}`";
    AcceptOtherCluster "`--other-cluster`";
    Cancel "`--cancel`";
}

/// Replaces the remedies of a message by their wording for another reader. A remedy stays as it is if `render` returns `None`.
pub fn reword_remedies(
    message: &str,
    remedies: &[Remedy],
    render: impl Fn(&Remedy) -> Option<String>,
) -> String {
    let reworded = remedies.iter().filter_map(|remedy| Some((remedy.to_string(), render(remedy)?)));
    reworded.fold(message.to_owned(), |message, (before, after)| message.replace(&before, &after))
}

impl Remedy {
    /// The flag of `nix8s apply` with its value, if the remedy is such a flag.
    pub fn format_apply_flag(&self) -> Option<String> {
        Some(match self {
            Self::LoseVolumes { machine } => format!("--lose-volumes {machine}"),
            Self::LoseClaims { flags } => flags.clone(),
            Self::Erase { machine } | Self::EraseNew { machine } | Self::AllowErasure { machine } => {
                format!("--erase {machine}")
            }
            Self::EraseForeign { machine } => format!("--erase {machine}:foreign"),
            Self::EraseAll { machine } => format!("--erase {machine}:all"),
            Self::AcceptChangedKey { machine, fingerprint } | Self::AcceptNewKey { machine, fingerprint } => {
                format!("--accept-host-key {machine}={fingerprint}")
            }
            Self::AllowRemoval { machine } => format!("--remove {machine}"),
            Self::AllowAffected { count } => format!("--max-affected {count}"),
            Self::AllowRoleChange { machine } => format!("--node {machine}"),
            _ => return None,
        })
    }
}
