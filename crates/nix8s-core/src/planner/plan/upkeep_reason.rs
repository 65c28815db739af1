//! The rows of [`super::Reason`] about a running cluster's upkeep: reboots, rollbacks, shutdowns and the members of etcd.

/// Defines the enum from the given rows and from the rows below.
macro_rules! add_upkeep_reasons {
    ($($rows:tt)*) => { sentences! { $($rows)*

    // Requests.
    [AsAsked] RequestHasEnded { name: MachineName, noun: String } "the {noun} of {name} was cancelled or changed after the plan was made";
    [AsAsked] RequestIsFromElsewhere { name: MachineName, noun: String, author: String, command: String }
        "{author} has requested the {noun} of {name} with another state directory. To approve the erasure here, run `{command}`";
    [AsAsked] RequestIsPostponed { name: MachineName, noun: String } "the {noun} of {name} stays pending while the machine is paused or skipped";
    [Refused] RequestIsNotCarriedOut { name: MachineName, noun: String, command: String }
        "the {noun} of {name} was requested, but this run cannot carry it out. Run {} again, or cancel the request with {}"
        => Apply, CancelRequest { command: command };

    // Reboots.
    [AsAsked] RunsPreviousKernel { name: MachineName } "{name} runs the previous kernel until it is rebooted: {}" => Reboot { machine: name };
    [AsAsked] RebootIsRequested { name: MachineName } "{name} will be rebooted by the service or by the next {}" => Apply;
    [AsAsked] StartsLater { name: MachineName, system: String } "{name} boots {system} at its next restart, as requested";
    [AsAsked] RunsAsTest { name: MachineName, system: String, back: String }
        "{name} is testing {system}, and boots {back} at its next restart: {} keeps the new system" => Activate { machine: name };
    [AsAsked] TestIsOver { name: MachineName, system: String }
        "{name} rolled back from {system}, which it was testing. To install that system, run {} or change the configuration"
        => Rebuild { machine: name };

    // What has changed between a plan and its step.
    [Unknown] StateIsUnknown { name: MachineName, why: String } "{name} could not be checked again: {why}";
    [Unknown] CordonIsUnknown { name: MachineName } "the API server could not confirm that {name} is still cordoned";
    [Earlier] CordonIsGone { name: MachineName } "{name} is no longer cordoned, and may run pods again";
    [Earlier] MemberHasRecovered { name: MachineName } "the etcd member on {name} is healthy again";
    [Quorum] OtherMemberIsUnhealthy { name: MachineName, other: String } "{name} is not restarted: the etcd member {other} is unhealthy";

    // Other computers.
    [ChangedElsewhere] WasOvertaken { host: String }
        "nix8s on {host} has taken over while this run was suspended or cut off, so this run has stopped. The cluster may have another \
         configuration now. Update this checkout, and then run {}" => Apply;
    [ChangedElsewhere] OtherConfigurationWasApplied { host: String }
        "since this run started, nix8s on {host} has begun to apply a different configuration, which this run does not undo. Update this \
         checkout, and then reload the service or run {}" => Apply;

    // Workloads.
    [Workloads] AwaitsWorkload { name: MachineName, workload: String, ready: u32, needed: u32, other: MachineName }
        "{name} waits until {workload} has recovered from the work on {other} ({ready} of {needed} pods are ready). To go on without it, {}"
        => AcceptOutage { workload: workload };
    [Workloads] WorkloadHasNotRecovered { workload: String, ready: u32, needed: u32, other: MachineName }
        "{workload} has not recovered from the work on {other} ({ready} of {needed} pods are ready). To go on without it, {}"
        => AcceptOutage { workload: workload };
    [Workloads] AwaitsWorkloadCheck { name: MachineName, why: String } "{name} waits for a check in `gates.workloads`: {why}";
    [Workloads] WorkloadCheckFails { why: String } "the rollout waits for a check in `gates.workloads`: {why}";
    [Workloads] AwaitsUnknownWorkloads { name: MachineName, why: String } "{name} waits, because the workloads could not be read: {why}";
    [Workloads] WorkloadsAreUnknown { why: String } "it is not known whether the workloads have recovered: {why}";
    [Unavailable] SharesWorkload { name: MachineName, workload: String, other: MachineName }
        "{name} waits for {other}, because both have pods of {workload}";
    [Refused] BudgetNeverAllows { name: MachineName, workload: String, budget: String }
        "{name} cannot be drained, because the budget {budget} never allows evicting a pod of {workload}: add a replica, relax the budget, or {}"
        => AcceptOutage { workload: workload };
    [Workloads] OperatorsBudgetIsClosed { name: MachineName, workload: String, budget: String }
        "{name} waits, because an operator's budget {budget} does not allow evicting the only pod of {workload}. If the operator does not lift \
         the budget, add a replica, or {}" => AcceptOutage { workload: workload };
    [NeedsApproval] HasLocalVolumes { name: MachineName, claims: List }
        "{name} has the only copy of the volume claims {claims}: move the data and delete the claims, or give the data up with {}"
        => LoseVolumes { machine: name };
    [NeedsApproval] UnmountsVolumes { name: MachineName, claims: List }
        "{name} would get a system without the data disk of the volume claims {claims}: keep the disk in `install.disks.data`, move the data and \
         delete the claims, or let `apply` unmount the disk with {}" => LoseVolumes { machine: name };
    [NeedsApproval] DeletesClaims { set: String, through: List, claims: List, flags: String }
        "{set} would delete, replace or scale down {through}, and Kubernetes would then delete the volume claims {claims}: undo the change, or \
         give the data up with {}" => LoseClaims { flags: flags };
    [Unknown] ClaimsAreUnknown { set: String, why: String }
        "{set} waits, because it may delete volume claims, and the claims or their owners could not be read: {why}";
    [NeedsApproval] VolumesAreUnknown { name: MachineName }
        "{name} may have the only copy of volumes, and the API server does not answer: bring the API back, or give the data up with {}"
        => LoseVolumes { machine: name };
    [Earlier] AddressHolderLast { name: MachineName, other: MachineName } "{name} waits for {other}: the holder of the API address is changed last";

    // Hardware that has changed.
    [NotOurMachine] HasOtherMainboard { name: MachineName, is: String, had: String }
        "{name} has its disk and its host key, but the hardware UUID {is} instead of {had}. If the mainboard was replaced or the disk was \
         moved, run {}. If this is a clone, switch it off" => AcceptHardware { machine: name };
    [NotOurMachine] HasOtherCard { name: MachineName, mac: String, has: List }
        "{name} has no network card with the address {mac}, but has {has}: change `network.mac`";
    [AsAsked] DiskHasOtherName { name: MachineName, path: String, is: String }
        "{name} uses the disk {is} for what is configured as {path}. If the names have moved, write that path. To change to another disk, \
         write that disk's /dev/disk/by-id path";
    [WrongHardware] DiskNameIsUnreliable { name: MachineName, path: String, has: List }
        "{path} of {name} may not be the disk that it was at the installation. Write the right ones of these paths under `install`, with the data disks in the \
         order of their partitions, and blank disks last: {has}. To replace a data disk, disconnect it first. To move a data disk up in the list, \
         rename its partition with `sgdisk --change-name=1:nix8s-dataN DISK`";
    [WrongHardware] DiskHasTwin { name: MachineName, path: String, has: List }
        "two disks of {name} have the serial number of {path}, so nothing is erased by that path. Write one of these paths under `install`: {has}";
    [WrongHardware] DataDiskHasChanged { name: MachineName, path: String, has: List }
        "{name} is not reinstalled, because its data disk {path} is missing, or another disk has its label. The machine has {has}. Connect only the \
         right disk. If that disk is lost, run {}, or {} if the system disk is lost too" => AcceptHardware { machine: name }, Replace { machine: name };
    [WrongHardware] DataDiskIsMissing { name: MachineName, path: String, has: List }
        "the data disk {path} of {name} is missing: connect it and reboot, or correct `install.disks.data`. If a blank disk has replaced it, \
         write its path from this list, and run {}. The machine has {has}" => AcceptHardware { machine: name };
    [WrongHardware] DataDiskIsNotBlank { name: MachineName, path: String, has: List }
        "the new data disk {path} of {name} is not blank: correct `install.disks.data`. The machine has {has}. If nothing needs the data on that \
         disk, erase it yourself with `wipefs --all`";
    [WrongHardware] DataDiskIsAmbiguous { name: MachineName, path: String, has: List }
        "two disks of {name} could be the data disk {path}: disconnect one of them, or name a blank disk by its /dev/disk/by-path path. The \
         machine has {has}";
    [WrongHardware] DataDiskIsOfAnother { name: MachineName, path: String, has: List }
        "the data disk {path} of {name} is not in that machine's record, and may belong to another member: take it out, or use it with its \
         data after {}. The machine has {has}" => AcceptHardware { machine: name };
    [WrongHardware] DataPoolChanges { name: MachineName, path: String }
        "nix8s does not make this change to the pool nix8sdata of {name}: undo the change, or add or remove {path} by hand, as the manual's \
         page on disks describes";
    [WrongHardware] DataDiskIsNotMounted { name: MachineName, at: String }
        "nothing is mounted at {at} on {name}, so pods cannot use their volumes there: check the disk, and run {}" => Reboot { machine: name };

    // The encryption of Secrets.
    [Earlier] AwaitsSecretsKey { name: MachineName } "{name} waits for the key that encrypts Secrets";
    [Earlier] JoinsAfterEncryption { name: MachineName, via: MachineName }
        "{name} joins when {via} runs with `secrets.encryptionAtRest`. If {via} cannot be updated, add that setting after the join";
    [Refused] EncryptionBlocksReturn { name: MachineName, via: MachineName }
        "{name} cannot join before {via} has been updated to encrypt Secrets, and {via} is not restarted while a control plane is missing: {}, \
         apply, and add the setting again when all control planes are back" => PostponeEncryption;
    [Earlier] EncryptionAwaitsMachine { name: MachineName }
        "the Secrets are encrypted when every control plane works and runs its configured system, which {name} does not";
    [Refused] SecretsKeysDiffer { name: MachineName, other: MachineName }
        "{name} and {other} have different keys for Secrets, and cannot read what the other writes: put all keys into the \
         EncryptionConfiguration of every control plane";

    // etcd's quorum.
    [Quorum] MembersAreIll { name: MachineName, ill: List }
        "{name} joins once every etcd member is healthy and can vote; still waiting for {ill}";
    [Quorum] NoControlPlaneToRemoveIt { name: MachineName } "{name} leaves etcd once another control plane is Ready";
    [Quorum] BreaksMajority { name: MachineName, healthy: usize, voters: usize, needed: usize }
        "{name} waits: without it, {healthy} of {voters} etcd members would be healthy, and quorum needs {needed}";
    [Quorum] VoteIsNeeded { name: MachineName, healthy: usize, voters: usize }
        "{name} is not restarted: etcd needs its vote ({healthy} of {voters} members are healthy)";
    [Unfinished] ProcedureIsUnfinished { procedure: &'static str, cluster: String, command: String }
        "a {procedure} of {cluster} is unfinished. If no other nix8s is working on it, finish it with {}" => FinishProcedure { command: command };
    [LostData] MajorityHasNoData { left: usize, all: usize, empty: List, cluster: String }
        "etcd has lost its quorum ({left} of {all} members), because the data of {empty} is gone: run {} to restart etcd from the remaining \
         members" => Recover { cluster: cluster };
    [LostData] MajorityIsLost { left: usize, all: usize, gone: List, cluster: String, flags: String, holder: MachineName }
        "etcd has lost its quorum ({left} of {all} members left), and {gone} are gone for good: run {} to restart etcd from the data of \
         {holder}" => RecoverWithout { cluster: cluster, flags: flags };

    // Control planes that are replaced, or that a restore or a recovery has left behind.
    [VersionSkew] ReturnsBeforeUpgrade { name: MachineName, wanted: Version, minor: Version }
        "{name} cannot join again with {wanted} before the upgrade, and the upgrade needs its vote: {} until {name} is back"
        => SetVersion { version: minor };
    [NotReady] QuorumDidNotReturn { name: MachineName, cluster: String }
        "etcd has no quorum, and restarting {name} did not help: see `nix8s logs {name}`. If the other members are gone or have lost their \
         data, run {}" => Recover { cluster: cluster };
    [Refused] FirstWasRemoved { name: MachineName } "the cluster cannot be initialised, because {name} was removed: run {}" => Undelete { machine: name };
    [Refused] AllControlPlanesWereRemoved { name: MachineName }
        "a restore or a new cluster needs a control plane, but all control planes were removed: run {}" => Undelete { machine: name };
    [Refused] JoinTargetIsNotConfigured { name: MachineName, other: MachineName }
        "{name} can only join through the control plane {other}, which is not in the configuration: {}" => KeepConfigured;
    [NeedsErase] MayHideUnrecordedData { name: MachineName }
        "{name} does not run its installed system, whose disks may have the last copy of the cluster's data: boot from its disk, or give that \
         data up with {}"
        => EraseForeign { machine: name };
    [Refused] WasLeftBehind { name: MachineName }
        "{name} was declared lost, and must stay off while it has its old etcd data: give it a new disk and run {}, or remove it with {}; \
         if you have just switched it on, try again when it answers"
        => Replace { machine: name }, DeclareLost { machine: name };
    [Refused] RemovedRunsFormerCluster { name: MachineName }
        "{name} was removed, and runs the former etcd as a second cluster: switch the machine off, and erase its disk before you use it again";
    [Refused] RunsFormerCluster { name: MachineName }
        "{name} was declared lost, and runs the former etcd as a second cluster: switch the machine off, give it a new disk, and run {}"
        => Replace { machine: name };

    // Rollbacks.
    [AsAsked] IsHeld { cluster: String, run: u32, date: Day }
        "{cluster} is held at the systems of run {run} ({date}) until you change a machine's configuration, or run {}"
        => ReleaseHold { cluster: cluster };
    [AsAsked] IsNotHeld { name: MachineName }
        "{name} took no part in the rollback, and gets its configured system, which may have the change that was rolled back";
    [Refused] WouldGetRolledBackSystem { name: MachineName, cluster: String }
        "{name} cannot be installed now, because it would get the system that was rolled back: correct the configuration, or run {}"
        => ReleaseHold { cluster: cluster };
    [Refused] HeldSystemIsGone { name: MachineName, cluster: String }
        "{name} cannot be rolled back, because the earlier system is no longer on the machine: restore the earlier configuration, or run {}"
        => ReleaseHold { cluster: cluster };

    // Goals that a run has not reached, although it has no step left.
    [NotReady] MemberIsUnhealthy { name: MachineName }
        "the etcd member on {name} is not healthy: see `nix8s logs {name}`. {} restarts the member, and {} replaces its data"
        => Reboot { machine: name }, Reinstall { machine: name };
    [NotReady] HasLeftEtcd { name: MachineName }
        "{name} is no longer an etcd member, probably because its removal was interrupted: {} erases the machine and joins it again"
        => Reinstall { machine: name };
    [Refused] UntouchedMemberIsUnhealthy { name: MachineName }
        "the etcd member on {name} is not healthy, and nix8s leaves the machine alone: remove `skip`, or run {}" => Undrain { machine: name };
    [Refused] UnknownMemberIsUnhealthy { member: String, id: String }
        "the etcd member {member} is not healthy, and is not in the configuration: add the machine, or run `etcdctl member remove {id}`";
    [Refused] MemberNeverStarted { id: String }
        "etcd has a member that has never started, from a join that was given up: run `etcdctl member remove {id}` on a control plane";
    [Unknown] EtcdHealthIsUnknown "no control plane reports the health of etcd: `nix8s doctor` shows why";
    [Refused] IsNotRebooted { name: MachineName } "{name} was not rebooted, because it is paused, or has other work that {} has to do first" => Apply;
    [Refused] IsNotRolledBack { name: MachineName }
        "{name} was not rolled back, because it is paused or skipped, or has other work that {} has to do first" => Apply;
    [Silent] LeavingNodeIsDown { name: MachineName } "{name} is not Ready, and is still to be removed: start it, and run {}" => Apply;
    [NeedsApproval] NodeAwaitsApply { name: MachineName } "{name} is not Ready, and has to be repaired or removed by {}" => Apply;

    // Shutdown and start.
    [ShutDown] ClusterIsShutDown { cluster: String } "{cluster} is shut down: run {}" => Start { cluster: cluster };
    [ShutDown] ShutDownClusterRuns { cluster: String, machines: List }
        "{cluster} is recorded as shut down, but these machines are running: {machines}. Run {} to use the cluster, or {} to switch the \
         machines off" => Start { cluster: cluster }, ShutDown { cluster: cluster };
    [ShutDown] IsSilentInShutdown { name: MachineName }
        "{name} may still be running, because nix8s could not log in: switch the machine off by hand";
    [Refused] IsSkippedAndMayRun { name: MachineName }
        "{name} may still be running, because `skip` is set: remove `skip`, or, if the machine is gone for good, run {}"
        => DeclareLost { machine: name };
    [Refused] OtherMemberInDestroy { name: MachineName, member: String, cluster: String }
        "{member} answers at the address of {name}, and still runs Kubernetes: correct the addresses in the configuration, and run {} again"
        => Destroy { cluster: cluster };
    [ShutDown] IsUnrecognisedInShutdown { name: MachineName }
        "{name} is still running, because it has other hardware or another system than nix8s installed: switch the machine off by hand";
    [Silent] IsPoweredOff { name: MachineName } "{name} was shut down, and does not answer yet: switch the machine on if it is still off";
    [Silent] MayBeSwitchedOff { name: MachineName } "{name} does not answer yet: switch the machine on if it is still off";
    [Silent] LostMembersAreUnknown { name: MachineName, cluster: String }
        "{name} stays off: no control plane answers, so nix8s cannot tell whether another computer has declared some of them lost. Name a \
         control plane that is still a member: {}" => StartOn { cluster: cluster };
    [Silent] AwaitsChosenControlPlane { name: MachineName, chosen: MachineName } "{name} is switched on once {chosen} answers";
    [NotThereYet] MayBeLostControlPlane { name: MachineName }
        "{name} stays off until another machine shows that it is not a lost member with former etcd data. If the machine is new, you can \
         switch it on yourself";
    [Refused] LostMembersWouldStart { name: MachineName, cluster: String }
        "{name} was declared lost, and a later `apply` would switch it on with its former etcd data: give it a new disk and start it, or \
         remove it from the configuration; then run {} again" => Destroy { cluster: cluster };
    [Earlier] AwaitsOtherNodes { name: MachineName, other: MachineName }
        "{name} stays cordoned until {other} is Ready, for at most 10 minutes, so that pods spread over all nodes";

    // Maintenance windows and encrypted disks.
    [Window] AwaitsWindow { name: MachineName, start: String }
        "{name} waits for the maintenance window at {start}. To start now, run {}" => Apply;
    [NeedsApproval] NeedsConsole { name: MachineName }
        "{name} must be rebooted, and someone must then type the disk passphrase at its console: run {} when you are there, or set \
         `install.encryption.unlock`" => Apply;
    [Silent] IsLocked { name: MachineName } "{name} waits for the key of its encrypted disk";
    [Silent] WasPowerCycled { name: MachineName }
        "{name} was power-cycled, and does not answer yet. nix8s does not cut the power again: check the console if the machine stays silent";
    [Silent] WasPoweredOn { name: MachineName } "{name} was switched on, and does not answer yet: check its console if it stays silent";

    }};
}

pub(super) use add_upkeep_reasons;
