//! The rows of [`super::Reason`] about reboots, shutdowns and other routine maintenance.

/// Defines the enum from the given rows and from the rows below.
macro_rules! add_upkeep_reasons {
    ($($rows:tt)*) => { sentences! { $($rows)*

    // Reboots.
    [AsAsked] RunsPreviousKernel { name: MachineName } "{name} runs the previous kernel until it is rebooted: `nix8s reboot {name}`";
    [AsAsked] RebootIsRequested { name: MachineName } "{name} will be rebooted by the service or by the next `nix8s apply`";
    [AsAsked] StartsLater { name: MachineName, system: String } "{name} boots {system} at its next restart, as requested";
    [AsAsked] RunsAsTest { name: MachineName, system: String, back: String }
        "{name} is testing {system}, and boots {back} at its next restart: `nix8s node rebuild {name} --action switch` keeps the new system";
    [AsAsked] TestIsOver { name: MachineName, system: String }
        "{name} rolled back from {system}, which it was testing. To install that system, run `nix8s node rebuild {name}` or change the \
         configuration";

    // Control planes that are replaced, or that a restore or a recovery has left behind.
    [VersionSkew] ReturnsBeforeUpgrade { name: MachineName, wanted: Version, minor: Version }
        "{name} cannot join again with {wanted} before the upgrade, and the upgrade needs its vote: set `version: {minor}` until {name} is back";
    [NotReady] QuorumDidNotReturn { name: MachineName, cluster: String }
        "etcd has no quorum, and restarting {name} did not help: see `nix8s logs {name}`. If the other members are gone or have lost their \
         data, run `nix8s recover {cluster}`";
    [Refused] WasLeftBehind { name: MachineName }
        "{name} was declared lost, and must stay off while it has its old etcd data: give it a new disk and run `nix8s node replace {name}`, \
         or remove it with `nix8s node delete --lost {name}`";
    [Refused] RunsFormerCluster { name: MachineName }
        "{name} was declared lost, and runs the former etcd as a second cluster: switch the machine off, give it a new disk, and run \
         `nix8s node replace {name}`";

    // Rollbacks.
    [AsAsked] IsHeld { cluster: String, run: u32, date: Day }
        "{cluster} is held at the systems of run {run} ({date}) until you change a machine's configuration, or run `nix8s rollback {cluster} --release`";
    [Refused] WouldGetRolledBackSystem { name: MachineName, cluster: String }
        "{name} is not installed, because it would get the system that was rolled back: correct the configuration, or run `nix8s rollback \
         {cluster} --release`";
    [Refused] HeldSystemIsGone { name: MachineName, cluster: String }
        "{name} cannot be rolled back, because the earlier system is no longer on the machine: restore the earlier configuration, or run `nix8s \
         rollback {cluster} --release`";

    // Goals that a run has not reached, although it has no step left.
    [NotReady] MemberIsUnhealthy { name: MachineName }
        "the etcd member on {name} is not healthy: see `nix8s logs {name}`. `nix8s reboot {name}` restarts the member, and `nix8s node \
         reinstall {name}` replaces its data";
    [Refused] UntouchedMemberIsUnhealthy { name: MachineName }
        "the etcd member on {name} is not healthy, and nix8s leaves the machine alone: remove `skip`, or run `nix8s node undrain {name}`";
    [Refused] UnknownMemberIsUnhealthy { member: String, id: String }
        "the etcd member {member} is not healthy, and is not in the configuration: add the machine, or run `etcdctl member remove {id}`";
    [Refused] IsNotRebooted { name: MachineName } "{name} was not rebooted, because it is paused or has other pending work: see `nix8s plan`";
    [Refused] IsNotRolledBack { name: MachineName }
        "{name} was not rolled back, because it is paused, skipped or has other pending work: see `nix8s plan`";
    [Silent] LeavingNodeIsDown { name: MachineName } "{name} is not Ready, and is still to be removed: start it, and run `nix8s apply`";
    [NeedsApproval] NodeAwaitsApply { name: MachineName } "{name} is not Ready, and has to be repaired or removed by `nix8s apply`";

    // Shutdown and start.
    [ShutDown] ClusterIsShutDown { cluster: String } "{cluster} is shut down: run `nix8s start {cluster}`";
    [ShutDown] ShutDownClusterRuns { cluster: String, machines: List }
        "{cluster} is recorded as shut down, but these machines are running: {machines}. Run `nix8s start {cluster}` to use the cluster, \
         or `nix8s shutdown {cluster}` to switch the machines off";
    [ShutDown] IsSilentInShutdown { name: MachineName }
        "{name} may still be running, because nix8s could not log in: switch the machine off by hand";
    [Silent] IsPoweredOff { name: MachineName } "{name} was shut down, and does not answer yet: switch the machine on if it is still off";
    [Silent] MayBeSwitchedOff { name: MachineName } "{name} does not answer yet: switch the machine on if it is still off";
    [Earlier] AwaitsOtherNodes { name: MachineName, other: MachineName }
        "{name} stays cordoned until {other} is Ready, for at most 10 minutes, so that pods spread over all nodes";

    // Maintenance windows and encrypted disks.
    [Window] AwaitsWindow { name: MachineName, start: String }
        "{name} waits for the maintenance window at {start}. To start now, run `nix8s apply`";
    [NeedsApproval] NeedsConsole { name: MachineName }
        "{name} must be rebooted, and someone must then type the disk passphrase at its console: run `nix8s apply` when you are there, or \
         set `install.encryption.unlock`";
    [Silent] IsLocked { name: MachineName } "{name} waits for the key of its encrypted disk";
    [Silent] WasPowerCycled { name: MachineName }
        "{name} was power-cycled, and does not answer yet. nix8s does not cut the power again: check the console if the machine stays silent";
    [Silent] WasPoweredOn { name: MachineName } "{name} was switched on, and does not answer yet: check its console if it stays silent";

    }};
}

pub(super) use add_upkeep_reasons;
