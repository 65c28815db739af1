//! Why something is not done: every sentence about blocked work, with its cause and what the user can do.
//!
//! Planning returns a [`Reason`] for all blocked work. Tests compare the variants and JSON output contains them. Only this file
//! and `upkeep_reason.rs` have their wording.

use std::net::IpAddr;

use super::Day;
use super::DiskSizes;
use super::Fault;
use super::MisfitList;
use super::Purpose;
use super::Remedy;
use super::Replacement;
use super::Sign;
use super::Silence;
use super::TruncatedNames;
use super::sentence::sentences;
use super::upkeep_reason::add_upkeep_reasons;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Networks;
use crate::model::Role;
use crate::model::Version;
use crate::state::effect::Cause;
use crate::state::effect::EffectKind;

add_upkeep_reasons! {
    /// Why something is not done.
    Reason

    // Left alone, or in the state that the user asked for.
    [Skipped] IsSkipped { name: MachineName } "{name} is skipped: `skip` is set";
    [Skipped] ScriptIsOnSkipped { script: String, name: MachineName } "{name} is skipped, so the script {script} is not run: `skip` is set";
    [Tombstone] WasRemoved { name: MachineName } "{name} was removed: {} adds it again" => Undelete { machine: name };
    [AsAsked] IsPaused { name: MachineName } "{name} is paused until {}" => Undrain { machine: name };
    [AsAsked] FormerAuthorityIsTrusted { cluster: String }
        "{cluster} still trusts its former CAs: when all users have new kubeconfigs, run {}" => FinishRotation { cluster: cluster };
    [AsAsked] NeedNotAnswer { name: MachineName } "{name} does not answer, which `provisioning.manual.waitForSsh: false` allows";
    [AsAsked] MayBeForeign { name: MachineName, os: String }
        "{name} runs {os}, which is not checked (`provisioning.manual.validateNixos`)";
    [AsAsked] NothingToErase { name: MachineName }
        "{name} is already installed and is not erased: to reinstall it, run {}" => Reinstall { machine: name };
    [NotNamed] HasSomethingToDo { name: MachineName } "{name} has pending changes, but --node does not name it";
    [NotNamed] WouldBeInstalled { name: MachineName } "{name} would be installed, but --node does not name it";
    [NotNamed] WouldBeTakenOver { name: MachineName } "{name} would be adopted, but --node does not name it";
    [NotNamed] WouldJoin { name: MachineName } "{name} would join, but --node does not name it";
    [NotNamed] WouldBegin { name: MachineName } "{name} must initialise the cluster, but --node does not name it";
    [NotNamed] JoinsWhatOtherBegins { name: MachineName, first: MachineName }
        "{name} joins after {first} has initialised the cluster, but --node does not name {first}";
    [NotNamed] ObjectsAreNotNamed "charts or manifests have pending changes, but --node limits this run to machines";
    [NotNamed] OtherPhase { phase: String, only: String } "the phase {phase} has pending steps, but --phase names {only}";
    [ForeignNode] IsUnmanaged { name: MachineName }
        "{name} is a node that is not in the configuration, and this computer has no record that nix8s joined it: nix8s ignores the node";

    // Machines that do not answer.
    [NotThereYet] IsNotThereYet { name: MachineName, expects: &'static str } "{name} does not answer yet: {expects}";
    [NotThereYet] NewIsDenied { name: MachineName, reported: String, advice: String } "{name} refuses the login ({reported}): {advice}";
    [Silent] IsDenied { name: MachineName, reported: String, advice: String } "{name} refuses the login ({reported}): {advice}";
    [Silent] IsSilent { name: MachineName, silence: Silence }
        "{name} {silence}: start it or repair its network; if it is gone for good, run {}" => DeclareLost { machine: name };
    [Silent] WorkerWorksElsewhere { name: MachineName, at: IpAddr, wanted: IpAddr }
        "{name} answers at {at} instead of {wanted}: set `ip: {at}` again, or add the new address to the machine (`ip address add`) and apply \
         again";
    [Silent] ControlPlaneWorksElsewhere { name: MachineName, at: IpAddr, wanted: IpAddr, cluster: String }
        "{name} answers at {at} instead of {wanted}: set `ip: {at}` again. To move the cluster, add the new addresses to the machines \
         (`ip address add`), and run {}" => Renumber { cluster: cluster };
    [Silent] FirstStart { name: MachineName }
        "{name}: installed, and booting from its disk. If it does not answer soon, check its console and the boot order of its firmware";
    [Silent] HoldsOnlyCopy { name: MachineName, cluster: String }
        "{name} does not answer, and has the only copy of the cluster's data: start it again. If it is gone for good, restore a backup ({}), or \
         create an empty cluster ({}, then apply)" => Restore { cluster: cluster }, Destroy { cluster: cluster };
    [Silent] NoControlPlaneAnswers { name: MachineName, cluster: String }
        "{name} does not answer, and neither does any other control plane: switch them on, and etcd recovers by itself. If all their disks are \
         lost, restore a backup ({})" => Restore { cluster: cluster };
    [Earlier] AwaitsQuorum { name: MachineName }
        "{name} is running, and cannot become Ready until enough control planes are back for etcd's quorum";
    [Silent] HoldsMajority { name: MachineName, left: usize, all: usize, cluster: String }
        "{name} does not answer, and etcd has lost its quorum ({left} of {all} members): start the missing control planes. If they are gone for \
         good, run {} to restart etcd from the remaining members" => Recover { cluster: cluster };
    [Silent] LeavesAndIsSilent { name: MachineName }
        "{name} is to be removed, and does not answer: start it so that it can be cleaned, or, if it is gone for good, run {}"
        => DeclareLost { machine: name };
    [Silent] IsSilentInDestroy { name: MachineName, cluster: String }
        "{name} does not answer: start it, or, if it is gone for good, run {}; then run {} again"
        => DeclareLost { machine: name }, Destroy { cluster: cluster };
    [WrongKey] HostKeyChanged { name: MachineName, fingerprint: String }
        "the SSH host key of {name} has changed to {fingerprint}: if you changed it, {}. If not, another machine may be using its address"
        => AcceptChangedKey { machine: name, fingerprint: fingerprint };
    [WrongKey] HostKeyUnknown { name: MachineName, fingerprint: String }
        "the SSH host key of {name} is not known yet: compare {fingerprint} with the fingerprint on its console, then {}"
        => AcceptNewKey { machine: name, fingerprint: fingerprint };
    [WrongKey] LeavesWithOtherKey { name: MachineName }
        "{name} is to be removed, and a machine with another SSH host key answers at its address";
    [WrongKey] HostKeyInDestroy { name: MachineName, fingerprint: String, cluster: String }
        "a machine with an unknown SSH host key ({fingerprint}) answers at the address of {name}: start {name}, or, if it is gone for good, run \
         {}; then run {} again" => DeclareLost { machine: name }, Destroy { cluster: cluster };

    // Virtual machines that nix8s creates.
    [NeedsErase] TerraformDestroys { name: MachineName, address: String }
        "Terraform would destroy {address}, which belongs to {name}: undo the configuration change, or approve it with {}"
        => Erase { machine: name };
    [NeedsErase] TerraformDestroysMember { name: MachineName, address: String }
        "Terraform would destroy {address}, and {name} is in the cluster: remove it first, with {} and {}; then `nix8s apply --erase {name}`"
        => Remove { machine: name }, Apply;
    [Refused] TerraformDestroysOther { address: String, program: &'static str, directory: String }
        "Terraform would destroy the resource {address}, which belongs to no machine: undo that change, or destroy the resource yourself and remove \
         it from the state with `{program} -chdir={directory} state rm '{address}'`";
    [Refused] TerraformLostState { name: MachineName }
        "{name} would be created again, because Terraform's state is lost or has moved: restore the state. If the machine is gone for good, {} \
         lets Terraform create a new machine" => Erase { machine: name };
    [Refused] TerraformLostMember { name: MachineName }
        "{name} is a cluster member that Terraform would create again, and neither the machine nor the API server answers: repair the network \
         or restore Terraform's state. If the machine is gone for good, {} lets Terraform create a new machine" => Erase { machine: name };
    [Refused] TerraformSaysNoAddress { name: MachineName }
        "{name} got no address from Terraform: the output `machines` needs an address for each machine";
    [Quorum] TerraformChangesSeveral { names: List }
        "Terraform would change the control planes {names} at once, and may restart them: change one control plane at a time in the configuration";
    [Unavailable] TerraformChangesWorkers { names: List, max: u32 }
        "Terraform would change {names} at once and may restart them, but at most {max} may be down: change fewer machines at a time, or \
         raise `upgrade.maxUnavailable`";
    [Earlier] TerraformComesLater { other: MachineName } "Terraform changes machines after the update of {other} has finished";
    [NeedsApproval] TerraformNeedsApproval { names: List }
        "Terraform would change {names}, which needs approval: {}" => AllowByPolicy { key: "interrupt" };
    [Unknown] LimaDoesNotAnswer { name: MachineName }
        "{name} cannot be checked, because `limactl list` does not answer: install Lima 2.0 or newer, or run `nix8s doctor` for details";
    [AsAsked] LimaResizesLater { name: MachineName }
        "{name} gets its new CPUs, memory or disk when it is started again: `nix8s lima down`, then `nix8s lima up`";
    [Unknown] LimaLostMachine { name: MachineName }
        "{name} was installed, but is missing from Lima: if it is gone for good, {} creates a new virtual machine" => Erase { machine: name };
    [NotOurMachine] LimaHasAnother { name: MachineName }
        "{name} already exists in Lima, but nix8s did not create it: delete it (`limactl delete {name}`), or give the member another `name`";
    [Silent] LimaCallsItBroken { name: MachineName }
        "{name} is broken, according to Lima: run `limactl list` for details. `limactl stop --force {name}` often helps";
    [Tombstone] VirtualMachineIsLeft { name: MachineName }
        "{name} has left the cluster, but its virtual machine still exists: `nix8s apply --erase {name}` destroys it, with its disks";

    // What runs on a machine, and what is on its disks.
    [NeedsErase] DataDiskIsUsed { name: MachineName, path: String }
        "{path} of {name} is configured as a data disk, and contains data that nix8s did not create: remove it from install.disks.data, or \
         erase it with {}" => EraseAll { machine: name };
    [NeedsErase] SystemDiskIsDataDisk { name: MachineName, path: String, disk: String }
        "{name} would be installed on {path}, but that is now the data disk {disk}: name the disks in `install` by their /dev/disk/by-id paths. \
         If the data on all its disks is not needed, erase them with {}" => EraseAll { machine: name };
    [NeedsErase] IsInstalledAs { name: MachineName, os: String, whose: String }
        "{name} runs {os}, and {whose} is installed on its disk: boot from the disk, or erase it with {}" => Erase { machine: name };
    [NeedsErase] WasInstalled { name: MachineName, os: String }
        "{name} runs {os}, but was installed before: boot from its disk, or erase it with {}" => Erase { machine: name };
    [NeedsErase] HasOurLayout { name: MachineName }
        "the disks of {name} hold a nix8s installation of an unknown machine: boot from the disk, or erase it with {}" => Erase { machine: name };
    [NeedsErase] DisksAreUsed { name: MachineName, content: String }
        "the disks of {name} contain {content}: erase them with {}" => EraseForeign { machine: name };
    [NeedsErase] RunsSomethingElse { name: MachineName, os: String } "{name} runs {os}: erase it with {}" => EraseNew { machine: name };
    [NeedsErase] RunsKubernetes { name: MachineName }
        "{name} already belongs to a Kubernetes cluster. To keep that cluster, {}. To destroy the machine's data instead, erase it with {}"
        => Adopt, Erase { machine: name };
    [NeedsErase] RunsKubernetesWithoutNixos { name: MachineName, os: String }
        "{name} already belongs to a Kubernetes cluster, and runs {os}, but only NixOS can be adopted: move its data away, remove it from that \
         cluster, and then erase it with {}" => Erase { machine: name };
    [NeedsErase] IsLaidOutOtherwise { name: MachineName, key: String, wanted: String, is: String }
        "`{key}` of {name} is {wanted} in the configuration, but was {is} at installation: undo the change, or erase and reinstall the machine \
         with {}. Until then, the machine is not updated" => Reinstall { machine: name };
    [WrongSystem] OtherRelease { name: MachineName, os: String, wanted: String }
        "{name} runs {os}, but NixOS {wanted} is expected: install that release, or change `provisioning.manual.expectedNixosVersion`";
    [WrongSystem] CannotBeTakenOver { name: MachineName, os: String, by: &'static str }
        "{name} runs {os}, which the provisioner {by} cannot adopt: install NixOS, or choose another provisioner";
    [WrongSystem] IsInstalledByHand { name: MachineName }
        "{name} runs an installer, and `install.enable` is false: partition its disk and install NixOS by hand";
    [WrongSystem] NeedsInstaller { name: MachineName, os: String }
        "{name} runs {os}, and `kexec` is not among the phases of nixos-anywhere: boot an installer on it";
    [WrongSystem] SudoAsks { name: MachineName }
        "{name} cannot be installed, because nixos-anywhere cannot enter a password for sudo: log in as root, or allow sudo without a \
         password and set `ssh.sudo: passwordless`";
    [WrongSystem] DiskIsMissing { name: MachineName, path: String, has: DiskSizes }
        "{name} should be installed on {path}, but has no such disk: it has {has}";
    [WrongHardware] HasNoDisk { name: MachineName } "{name} reports no disk: check the cables and the storage mode in its firmware";
    [WrongHardware] DiskRuleMatchesNone { name: MachineName, has: List }
        "{name} has no disk that matches the rule in `install.disk`: it has {has}";
    [WrongHardware] DiskRuleMatchesSeveral { name: MachineName, matches: List }
        "the rule in `install.disk` matches several disks of {name}: {matches}. Narrow the rule, or name the disk by its path";
    [WrongHardware] DoesNotFit { name: MachineName, misfits: MisfitList } "{name} {misfits}";
    [WrongHardware] DoesNotFitAlone { name: MachineName, misfits: MisfitList, member: String }
        "{name} {misfits}. Put new settings under `members.{member}`, because a template also changes machines that are already installed";
    [WrongSystem] BuildsOnlyTarget { name: MachineName, step: String, target: String }
        "{name} would build its own system, which is possible only for the configured Kubernetes {target}, but the cluster needs {step} \
         first: set `version` to {step} until {name} is installed";
    [WrongSystem] JoinsAfterRestart { name: MachineName, system: String }
        "{name} joins once it runs {system}: restart it to boot that system";
    [WrongSystem] LeavesFromInstaller { name: MachineName }
        "{name} is to be removed, and does not run its installed system: boot from its disk so that it can be cleaned, or, if it is gone for good, run {}"
        => DeclareLost { machine: name };
    [WrongSystem] MayHideData { name: MachineName, os: String }
        "{name} runs {os}, and is not erased while the API server does not answer, because its disks may have the cluster's data: boot from its \
         disk, or give that data up with {}" => Replace { machine: name };
    [WrongSystem] InstallerInDestroy { name: MachineName, cluster: String }
        "{name} does not run its installed system: boot from its disk so that it can be cleaned, or, if it is gone for good, run {}; then run {} again"
        => DeclareLost { machine: name }, Destroy { cluster: cluster };
    [NotOurMachine] AddressOfOther { name: MachineName, member: String, at: String }
        "{member} answers at {at}, which the configuration assigns to {name}: give {member} its configured address, or change the addresses \
         of the machines first";
    [NotOurMachine] IsOtherMember { name: MachineName, member: String }
        "{member}, a member of the cluster, answers at the address of {name}: to rename the machine, remove it from the cluster, then reinstall \
         it with {}" => Erase { machine: name };
    [NotOurMachine] IsOfOtherCluster { name: MachineName, os: String, whose: String }
        "{name} runs {os}, installed as {whose}: erase it with {}" => Erase { machine: name };
    [NotOurMachine] IsAnother { name: MachineName, sign: Sign, remedy: Replacement }
        "{name} is not the machine that was installed: {sign}. If it was replaced: {remedy}";
    [NotOurMachine] RunsOtherCluster { name: MachineName }
        "{name} has Kubernetes data, but the cluster has no node with that name: set the member's `name` to the machine's node name. If the \
         data is not needed, {} reinstalls the machine" => Erase { machine: name };
    [NotOurMachine] ReplacedAnswers { name: MachineName }
        "{name} is to be replaced, and the former machine still answers: switch it off, or keep it with {}" => CancelReplacement { machine: name };
    [NotOurMachine] LostAnswers { name: MachineName }
        "{name} was declared lost, but answers: run {} without --lost" => Remove { machine: name };
    [NotOurMachine] LostIsReady { name: MachineName }
        "{name} was declared lost, but its node is Ready. Kubernetes needs up to a minute to notice that a machine is off. If the machine is \
         still running, keep it with {}" => CancelRemoval { machine: name };
    [WrongClock] ClockIsAhead { name: MachineName, minutes: i64 }
        "{name} cannot join: its clock is {minutes} minutes ahead, so certificates and tokens are not valid there. Run `timedatectl` on it \
         to see whether it reaches a time server";
    [WrongClock] ClockIsBehind { name: MachineName, minutes: i64 }
        "{name} cannot join: its clock is {minutes} minutes behind, so certificates and tokens are not valid there. Run `timedatectl` on it \
         to see whether it reaches a time server";

    // Missing facts.
    [Unknown] SecretsAreLost { file: String }
        "the cluster's secrets are missing from {file}, but its machines still use them: restore the file from Git or from a copy";
    [GivenUp] SecretOfFileIsMissing { path: String } "the secret file {path} needs a secret that is not available: run `nix8s secrets check`";
    [Unknown] SecretsAreUnknown "the list of existing secrets could not be read";
    [Unknown] KubeconfigIsUnchecked "the kubeconfig on this computer could not be checked";
    [Unknown] IsNotEvaluated { name: MachineName } "{name} waits until its system is evaluated";
    [Unknown] SystemsAreUnknown "the systems of the machines are unknown, because evaluating them failed";
    [Unknown] MembershipIsUnknown { name: MachineName }
        "{name} cannot be checked for cluster membership, because the API server does not answer";
    [Unknown] ClusterIsNotStarted { name: MachineName } "{name}: the cluster has not been started yet";
    [Earlier] EtcdVersionIsUnknown { name: MachineName, other: MachineName }
        "{name} waits: {other} did not report its etcd version, and Kubernetes 1.34 (etcd 3.6) needs etcd 3.5.26 or later on every member \
         first. Make sure that {other} answers and does not have `skip` set";
    [Quorum] FullMemberIsNeeded { name: MachineName }
        "{name} cannot be defragmented, because quorum needs its vote, and etcd is full and read-only: repair the other control planes, or \
         compact and defragment each member with etcdctl (a few seconds of API downtime)";
    [Unknown] EtcdIsUnknown { name: MachineName } "{name} waits: no control plane could report the state of etcd";
    [Unknown] VoteIsUnknown { name: MachineName }
        "{name} is not restarted: etcd may need its vote, and no control plane could report the state of etcd";
    [Unknown] DataIsUnknown { name: MachineName } "{name} has etcd data, and no control plane could report whether it is a member";
    [Unknown] LeavesWhenEtcdIsKnown { name: MachineName }
        "{name} is removed once a control plane can report whether it is an etcd member";
    [NeedsApproval] NoMemberIsLeft { name: MachineName, cluster: String }
        "{name} is not removed, because {cluster} no longer has any members: add them again, or remove the whole cluster with {}"
        => Destroy { cluster: cluster };
    [Unknown] LeavesWhenApiAnswers { name: MachineName } "{name} is removed once the API server answers again";
    [Unknown] ApiIsSilent { holders: List } "the cluster exists (its data is on {holders}), but its API server does not answer";
    [Unknown] NoKubeconfig { holders: List } "the cluster exists (its data is on {holders}), but this computer has no kubeconfig for it";
    [Unknown] HoldersAreSilent { silent: List } "the cluster exists, but the machines with its data do not answer: {silent}";
    [Unknown] NotAllWereSeen { silent: List }
        "the cluster is initialised once every control plane has been checked for existing data: {silent} did not answer";
    [LostData] DataIsGone { members: List, cluster: String }
        "no control plane has its etcd data any more (machines that still belong to the cluster: {members}): restore a backup ({}), or create \
         an empty cluster ({}, then apply)" => Restore { cluster: cluster }, Destroy { cluster: cluster };
    [LostData] DataIsGoneFromBlankMachines { machines: List, cluster: String }
        "no control plane has its etcd data any more: first let `apply` install {machines}. Then restore a backup ({}), or create an empty \
         cluster ({}, then apply)" => Restore { cluster: cluster }, Destroy { cluster: cluster };
    [LostData] NoDataIsLeft { cluster: String }
        "{cluster} existed before, but no control plane has its data any more: restore a backup ({}), or create an empty cluster ({}, then \
         apply). If a control plane with the data has left the configuration, {} instead"
        => Restore { cluster: cluster }, Destroy { cluster: cluster }, KeepConfigured;
    [Unknown] MembersOfUnknownBeginning { members: List, cluster: String }
        "the cluster exists (Kubernetes runs on {members}), but no configured control plane has its data: add the former control planes to the \
         configuration again. If they are gone for good, create an empty cluster ({}, then apply)" => Destroy { cluster: cluster };
    [Unknown] IsHalfDestroyed { cluster: String, left: List }
        "{cluster} was removed from all machines except {left}: run {} to finish. To create a new cluster instead, run `nix8s reset {cluster}`, \
         and apply the configuration" => Destroy { cluster: cluster };
    [Unknown] DataIsInFile { name: MachineName, only: MachineName }
        "{name} waits: {only} has the cluster's data in a file (SQLite), which works with one control plane only. Start k3s once with \
         `--cluster-init` to move the data to etcd";

    // Work that must wait for other work.
    [Earlier] CreationLacksSecrets "Terraform needs secrets that could not be generated yet";
    [Earlier] LacksSecrets { name: MachineName } "{name} needs secrets that could not be generated yet";
    [Earlier] FirstIsNotInstalled { name: MachineName } "{name}, which initialises the cluster, is not installed yet";
    [Earlier] NoControlPlaneToJoin { name: MachineName } "{name} joins once a control plane is Ready";
    [Earlier] JoinsAfterJoin { name: MachineName, other: MachineName }
        "{name} joins after {other}: control planes join one at a time";
    [Earlier] JoinsAfterChange { name: MachineName, other: MachineName }
        "{name} joins after {other} has been updated: control planes change one at a time";
    [Earlier] JoinsWhenVersionIsCertain { name: MachineName, other: MachineName }
        "{name} joins once {other} has passed its health checks: a rollback could still change the Kubernetes version";
    [Earlier] JoinsAfterUpgrade { name: MachineName, wanted: Version, lowest: Version }
        "{name} would be newer ({wanted}) than a control plane ({lowest}): it joins after the upgrade";
    [VersionSkew] JoinsBeforeUpgrade { name: MachineName, wanted: Version, leaving: MachineName, lowest: Version, minor: Version }
        "{name} would be newer ({wanted}) than {leaving} ({lowest}), which is being removed and not upgraded: {} until {name} has joined"
        => SetVersion { version: minor };
    [Earlier] JoinsAfterItsUpgrade { name: MachineName, version: Version, newest: Version }
        "{name} would be older ({version}) than a node ({newest}): it joins once its newer system is built";
    [Earlier] MayJoinAhead { name: MachineName, wanted: Version, lowest: Version }
        "{name} may be joining at the moment, and would be newer ({wanted}) than a control plane ({lowest})";
    [Earlier] WouldBeNewer { name: MachineName, wanted: Version, lowest: Version }
        "{name} would be newer ({wanted}) than a control plane ({lowest})";
    [Earlier] WaitsForCertainVersion { name: MachineName, other: MachineName }
        "{name} waits until {other} has passed its health checks: a rollback could still change the Kubernetes version";
    [Earlier] FirstServerFirst { name: MachineName, other: MachineName }
        "{name} waits for {other}, which upgrades the cluster's configuration";
    [Earlier] VersionsGoToControlPlanes { name: MachineName, other: MachineName }
        "{name} waits for {other}: control planes are upgraded first";
    [Earlier] ChangesGoToWorkers { name: MachineName, other: MachineName } "{name} waits for {other}: workers are changed first";
    [Earlier] ChangesGoToControlPlanes { name: MachineName, other: MachineName }
        "{name} waits for {other}: control planes are changed first";
    [Earlier] FirstServerLast { name: MachineName, other: MachineName } "{name} waits for {other}: the first server is changed last";
    [Earlier] IsForeseenLater { name: MachineName } "{name} will be changed later";
    [Earlier] IsNotCopied { name: MachineName } "{name} waits until its new system is built and copied";
    [Earlier] StepsBetween { name: MachineName, runs: Version, next: Version, wanted: Version }
        "{name} is back on {runs}, and will be upgraded to {next} before {wanted}";
    [Earlier] OnTheWay { name: MachineName, runs: Version, end: Version, step: Version }
        "{name} runs {runs}: its upgrade to {end} continues once every machine has reached {step}";
    [Earlier] IsAhead { name: MachineName, runs: Version, step: Version }
        "{name} runs {runs}: its other changes follow once every machine has reached {step}";
    [Earlier] ComesAfterRenewal { name: MachineName, other: MachineName }
        "{name} waits until {other} has passed its health checks with renewed certificates";
    [Halted] SecretFailsElsewhere { name: MachineName, other: MachineName } "{name} is not restarted, because the changed secret file fails on {other}";
    [Earlier] ComesAfterChecks { name: MachineName, other: MachineName } "{name} waits until {other} has passed its health checks";
    [Earlier] OtherComesBack { name: MachineName, other: MachineName }
        "{name} waits until {other} is back in the cluster, which {} takes care of" => Apply;
    [Earlier] OneControlPlane { name: MachineName, other: MachineName }
        "{name} waits for {other}: control planes change one at a time";
    [Earlier] RestartsAfter { name: MachineName, other: MachineName }
        "{name} restarts after {other}: control planes change one at a time";
    [Earlier] JoiningComesFirst { name: MachineName } "{name} waits until the joining control plane has joined";
    [Earlier] SwitchedComesBack { name: MachineName, other: MachineName }
        "{name} waits until {other} is back in etcd after its switch";
    [Earlier] RestartedComesBack { name: MachineName, other: MachineName }
        "{name} waits until {other} is back in etcd after its restart";
    [Earlier] LearnerComesFirst { name: MachineName, learner: String }
        "{name} waits until {learner} is a voting etcd member. If that never happens, remove the learner with {}" => Remove { machine: learner };
    [Earlier] LeavesWhenReplaced { name: MachineName, next: MachineName }
        "{name} is removed once its replacement {next} has joined; {} removes it now" => Remove { machine: name };
    [Earlier] PlatformComesLast { platform: String } "{platform} is installed once the available machines have joined";
    [Earlier] PackagesAreNotReady { platform: String, why: String }
        "{platform} is upgraded once all of its packages are ready: {why}";
    [Earlier] ScriptComesLast { script: String, phase: String }
        "the script {script} runs once all other steps up to the phase {phase} are done";
    [Earlier] PhaseIsNotOver { name: MachineName, phase: String, before: String, script: String }
        "{name}: the phase {phase} waits for the script {script} of the phase {before}";
    [Earlier] PhaseOfAllIsNotOver { phase: String, before: String, script: String }
        "the phase {phase} waits for the script {script} of the phase {before}";
    [Earlier] ObjectsComeAfter { set: String, before: String } "{set} is applied after {before}";
    [Earlier] ObjectsNeedNetwork { network: String } "other charts and manifests are applied once the pod network {network} works";
    [Earlier] ObjectsComeLast "charts and manifests are applied once the available machines have joined";
    [Unavailable] OthersAreDown { name: MachineName, others: TruncatedNames, max: u32 }
        "{name} waits for {others}: at most {max} may be down at once";
    [Unavailable] OthersAreDownOrPaused { name: MachineName, others: TruncatedNames, max: u32, paused: MachineName }
        "{name} waits for {others}: at most {max} may be down at once. {paused} is paused until {}" => Undrain { machine: paused };
    [Unavailable] HasLastCopyOfVolume { name: MachineName, volume: String, other: String }
        "{name} has the last up-to-date copy of the volume {volume}, and waits until the copy on {other} has caught up";
    [Unavailable] CopyIsSyncing { name: MachineName, volume: String, other: String }
        "{name} waits until {other} has caught up on the volume {volume}";
    [Unavailable] IsBehindOnVolume { name: MachineName, volume: String }
        "{name} is updated once it has caught up on the volume {volume}";
    [Pause] IsPausing "pausing between two machines";

    // Work that needs approval.
    [NeedsApproval] WorkNeedsApproval { name: MachineName }
        "{name} has pending changes, which need approval: {}" => AllowByPolicy { key: "interrupt" };
    [NeedsApproval] InterruptionNeedsApproval { name: MachineName }
        "{name} would be interrupted, which needs approval: {}" => AllowByPolicy { key: "interrupt" };
    [NeedsApproval] RemovalNeedsApproval { name: MachineName }
        "{name} would be removed, which needs approval: {}" => AllowRemoval { machine: name };
    [NeedsApproval] MayBeRunning { name: MachineName }
        "{name} may be a running member that this computer cannot reach: if the cluster is new, `--erase all-new` lets your script create it";
    [NeedsApproval] ErasingNeedsApproval { name: MachineName }
        "{name} would be erased, which needs your approval: {}" => AllowErasure { machine: name };
    [NeedsApproval] TooManyAreAffected { count: u32, max: u32 }
        "{count} machines would be interrupted or removed, but the policy allows {max}: {}" => AllowAffected { count: count };
    [NeedsApproval] ApplyWillAsk { count: u32 }
        "{count} machines would be interrupted or removed, more than the policy allows: `apply` asks for approval on a terminal, and needs \
         `--max-affected {count}` with --yes";
    [NeedsApproval] TooManyAreCleaned { name: MachineName, count: usize, max: usize }
        "{name} has leftover Kubernetes files; cleaning it too would affect {count} machines, but the policy allows {max}: {}"
        => AllowAffected { count: count };
    [NeedsApproval] GetsAnotherRole { name: MachineName, is: Role, wanted: Role }
        "{name} is a {is}, but is configured as a {wanted}: {}" => AllowRoleChange { machine: name };
    [NeedsApproval] OutageOfMembers { name: MachineName, voters: usize }
        "the API would be down while {name} changes, because the cluster has {voters} etcd member(s): {}" => AllowOutage;
    [NeedsApproval] OutageOfOnlyCopy { name: MachineName }
        "the API would be down while {name} changes, because no other control plane has the cluster's data: {}" => AllowOutage;
    [NeedsApproval] IsOnlyCopy { name: MachineName, cluster: String }
        "{name} has the only copy of the cluster's data: add another control plane first, or keep the machine with {}. {} removes the whole \
         cluster" => Undelete { machine: name }, Destroy { cluster: cluster };
    [NeedsApproval] OnlyCopyIsNotErased { name: MachineName }
        "{name} has the only copy of the cluster's data, and is reinstalled only after another control plane has joined: add a control plane, \
         or cancel the request with {}" => CancelReinstall { machine: name };
    [NeedsApproval] HasOnlyCopyOfVolume { name: MachineName, volume: String }
        "{name} would be removed, and has the only copy of the volume {volume}: move the volume to another machine (`linstor node evacuate \
         {name}`), or delete it";
    [NeedsApproval] EveryMemberLeaves { name: MachineName, cluster: String }
        "{name} would be removed with every other etcd member, and the cluster's data with them: {}, keep this machine with {}, or remove \
         the whole cluster with {}" => KeepConfigured, Undelete { machine: name }, Destroy { cluster: cluster };

    // Failures.
    [BackOff] IsTriedAgain { step: EffectKind, subject: String, message: String, attempt: u32, most: u32 }
        "{step} failed on {subject} (attempt {attempt} of {most}) and will be retried: {message}";
    [BackOff] IsRollingBack { name: MachineName } "{name} is rolling back an unconfirmed switch, and will be updated afterwards";
    [BackOff] NodeStarts { name: MachineName } "{name} has joined, and is becoming Ready";
    [BackOff] MayRecover { name: MachineName, why: Purpose } "{name} is given time to recover: {why}";
    [BackOff] NodeIsStillReady { name: MachineName } "Kubernetes has been removed from {name}, but its node is still Ready";
    [BackOff] ObjectsAreTriedAgain { set: String, message: String, attempt: u32, most: u32 }
        "{set} failed (attempt {attempt} of {most}) and will be retried: {message}";
    [GivenUp] ObjectsFailed { set: String, message: String, retry: String }
        "{set}: {message}. Change the configuration, or fix the cause and run {}" => Retry { machine: retry };
    [GivenUp] FailedForGood { step: EffectKind, subject: String, message: String, retry: String }
        "{step} failed on {subject}: {message}. Fix the cause, then run {}" => Retry { machine: retry };
    [GivenUp] FailedOften { step: EffectKind, subject: String, message: String, attempts: u32, retry: String }
        "{step} failed {attempts} times on {subject}. Last error: {message}. Fix the cause, then run {}" => Retry { machine: retry };
    [GivenUp] ScriptFailed { script: String, when: String, name: MachineName, message: String }
        "the script {script} ({when}) failed for {name}: {message}. Change the script, or fix the cause and run {}" => Retry { machine: name };
    [GivenUp] ScriptOfClusterFailed { script: String, when: String, message: String, retry: String }
        "the script {script} ({when}) failed: {message}. Change the script, or fix the cause and run {}" => Retry { machine: retry };
    [NotReady] KubeletIsNotRunning { name: MachineName }
        "the kubelet of {name} is not running, although its node is still Ready: see `nix8s logs {name}`";
    [NotReady] RestartsDidNotHelp { name: MachineName, why: Purpose }
        "restarting {name} several times did not help ({why}): see `nix8s logs {name}`";
    [DiskFull] DiskIsFull { name: MachineName, path: String }
        "the file system of {path} on {name} is full, and Kubernetes stops when it cannot write. Free disk space (`nix-collect-garbage -d`, \
         `crictl rmi --prune`, `journalctl --vacuum-size=100M`), but do not delete etcd's files";
    [NoPodNetwork] PodNetworkStarts { name: MachineName, cni: String }
        "{name} is not Ready until {cni} runs on it: check the pods with `kubectl get pods -A`";
    [NoPodNetwork] LacksPodNetwork { name: MachineName, pods: Networks }
        "{name} is not Ready because no pod network is installed: set `network.cni`, or install a CNI plugin with kubectl for the pod CIDR \
         {pods}";
    [FailedSystem] FailedBeforeJoining { name: MachineName, why: String }
        "the configured system failed on {name} before it could join: {why}. Change the configuration, or run {}" => Retry { machine: name };
    [FailedSystem] FailedBefore { name: MachineName, why: String }
        "the configured system failed on {name}: {why}. Change the configuration, or run {}" => Retry { machine: name };
    [FailedSystem] NothingToRollBackTo { name: MachineName, why: String }
        "{name} runs a system that failed its health checks ({why}), and has no previous system. Change the configuration, or run {}"
        => Retry { machine: name };
    [Halted] RolloutStops { first: MachineName, on: TruncatedNames, fault: Fault }
        "the rollout stopped: the new system failed on {on} ({fault}). Change the configuration, or run {}" => Retry { machine: first };

    [ChangedElsewhere] ChangedElsewhere { host: String }
        "nix8s on {host} is changing this cluster. This run continues when the other run has ended";

    // Configurations that are impossible for this cluster.
    [Unknown] PlatformIsNotReady { platform: String, why: String } "{platform} is not ready yet: {why}";
    [Unknown] ObjectsAreUnseen { set: String } "{set}: the API server did not report which of its objects exist";
    [Unknown] ObjectsNeed { set: String, what: String } "{set}: {what}";
    [Refused] KindIsNotProvided { set: String, name: String, api: String }
        "{set} needs the kind {name} of {api}, which neither the cluster nor the configuration provides: add the chart or manifest with that CRD";
    [NeedsApproval] ObjectsNeedApproval { set: String, effect: &'static str, key: &'static str }
        "{set} would {effect}, which needs approval: {}" => AllowByPolicy { key: key };
    [Refused] ObjectsAreRefused { set: String, why: String } "{set}: {why}";
    [NoSystem] CannotBeEvaluated { error: String } "the configuration cannot be evaluated: {error}";
    [OtherCluster] FoundationDiffers { cluster: String, key: &'static str, wanted: String, is: String }
        "`{key}` of {cluster} is {wanted} in the configuration, but the cluster was created with {is}, which cannot be changed: undo the \
         change, or create a cluster with another name";
    [OtherCluster] EndpointIsNoVip { cluster: String, is: String }
        "the API of {cluster} is at {is}, which a rollout of kubeadm cannot change: remove `ha.vip` from the configuration, or move the \
         cluster with {}" => Renumber { cluster: cluster };
    [OtherCluster] EndpointIsVip { cluster: String, is: String }
        "the API of {cluster} is at {is}, which a rollout of kubeadm cannot change: set `ha.vip` to that address, or move the cluster \
         with {}" => Renumber { cluster: cluster };
    [OtherCluster] EncryptionDiffers { cluster: String, wanted: bool, is: bool }
        "`secrets.encryptionAtRest` of {cluster} is {wanted} in the configuration, but {is} on its control planes, which could no longer \
         read the Secrets: set {is} again";
    [OtherCluster] ControlPlaneMoves { name: MachineName, is: IpAddr, wanted: IpAddr, cluster: String }
        "{name} has the address {is} in etcd, but {wanted} in the configuration: set `ip: {is}` again. To change it, run {} and {}, give the \
         machine its new address, change `ip`, and run {} and {}. To move the whole cluster, run {}"
        => Remove { machine: name }, Apply, Undelete { machine: name }, Apply, Renumber { cluster: cluster };
    [OtherCluster] OnlyControlPlaneMoves { name: MachineName, is: IpAddr, wanted: IpAddr, cluster: String }
        "{name} has the address {is} in etcd, but {wanted} in the configuration: set `ip: {is}` again, or move the cluster with {}"
        => Renumber { cluster: cluster };
    [OtherCluster] IsEndpoint { name: MachineName }
        "{name} is not removed: all machines reach the API at its address, which kubeadm cannot change. In a cluster created with `ha.vip`, \
         every control plane can be removed";
    [Refused] PlatformNeedsNewerKubernetes { name: MachineName, platform: String, oldest: String }
        "{name} is not installed, because {platform} cannot run on this Kubernetes release: {} or later" => SetVersion { version: oldest };
    [Refused] PlatformGoesBack { platform: String, runs: String, wanted: String }
        "{platform} {runs} cannot be downgraded to {wanted}, because its migrations cannot be undone. Use a nix8s version that supports \
         {runs}, or set \
         `cozystack.autoBootstrap: false`";
    [VersionSkew] ClusterGoesBack { runs: Version, wanted: Version, minor: Version }
        "the cluster runs {runs}, and {wanted} is configured: Kubernetes cannot be downgraded to an earlier minor release, so {}, or restore a \
         backup from before the upgrade with `nix8s restore`" => SetVersion { version: minor };
    [VersionSkew] MachineGoesBack { name: MachineName, runs: Version, wanted: Version }
        "{name} runs {runs} and cannot be downgraded to {wanted}";
    [VersionSkew] VersionNeedsSwitch { name: MachineName, action: &'static str }
        "{name} needs a switch to change its Kubernetes version, but the action {action} was requested: run {}" => Activate { machine: name };
    [VersionSkew] EtcdOfKubeadmIsOld { name: MachineName, other: MachineName, runs: String }
        "{name} waits: Kubernetes 1.34 has etcd 3.6, where removed members can reappear after an upgrade from etcd {runs}, which {other} runs. \
         First update etcd to 3.5.26 or later on one control plane at a time (`image` in /etc/kubernetes/manifests/etcd.yaml)";
    [VersionSkew] EtcdOfK3sIsOld { name: MachineName, other: MachineName, runs: String }
        "{name} waits: Kubernetes 1.34 has etcd 3.6, where removed members can reappear after an upgrade from etcd {runs}, which {other} runs. \
         First set `version` to a release of 1.33 with etcd 3.5.26 or later, such as v1.33.7+k3s3";
    [VersionSkew] EtcdOfK0sIsOld { name: MachineName, other: MachineName, runs: String }
        "{name} waits: Kubernetes 1.34 has etcd 3.6, where removed members can reappear after an upgrade from etcd {runs}, which {other} runs. \
         First set `version` to a release of 1.33 with etcd 3.5.26 or later, such as v1.33.9+k0s.0";
}
