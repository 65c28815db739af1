//! Why steps are planned: every sentence that a plan gives as a reason for a step.

use super::Age;
use super::Day;
use super::sentence::sentences;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Version;

sentences! {
    /// Why a step is planned.
    Purpose

    // Secrets and installations.
    OneSecretIsMissing "1 secret of the cluster does not exist yet";
    SecretsAreMissing { count: usize } "{count} secrets of the cluster do not exist yet";
    EraseIsNamed { os: String } "you approved the erasure; the machine was installed before and runs {os}";
    EraseIsAllowed { os: String } "the machine runs {os}, and its disks may hold data";
    IsNew { os: String } "it is new, and runs {os} from its image";
    DisksAreFree { os: String } "it runs {os} and its disks are free";
    InstallationWasBrokenOff { os: String } "it runs {os}; its installation was interrupted before the first boot";
    IsNixOs { os: String } "it runs {os} already: it gets secrets and an identity mark, and nothing is erased";

    // Reboots and shutdowns.
    RebootWasRequested "requested with `nix8s reboot`";
    ShutdownWasRequested "requested with `nix8s shutdown`";
    StartWasRequested "requested with `nix8s start`";
    BackupBeforeShutdown "a disk may not survive the shutdown";
    IsToBeInstalled "the machine does not answer, and is not installed yet";
    HangsInTrialBoot { minutes: i64 } "the machine has not answered for {minutes} minutes since its trial boot began; it will boot its previous system";
    IsHung { minutes: i64 } "the machine has not answered for {minutes} minutes, and `policy.powerCycle` allows this";

    // Encrypted disks.
    MustUnlockAtBoot { method: &'static str } "the disks must open at the next boot (unlock: {method})";
    UnlockMethodIsNew { method: &'static str } "the machine now runs with `unlock: {method}`";
    WaitsForDiskKey "the initrd waits for the disk key";

    // Virtual machines.
    MachinesHaveChanged "the configured machines have changed since Terraform last ran";
    MayBeGone { name: MachineName } "{name} has not answered for a while, and may be gone";
    WasRefused "the last Terraform plan was refused, and may have changed since";
    DoesNotExistYet "it does not exist yet";
    IsSwitchedOff "it is switched off";
    IsNotOnRecord "the record of its address was lost";
    IsNotNeeded "it has left the cluster, and you approved erasing it";
    TerraformSaysSo "Terraform's plan has these changes for the configured machines";

    // The cluster and its members.
    OneBegins "one control plane initialises the cluster; the choice is permanent";
    LeftoversOfInit "an earlier attempt to initialise left files, but no data";
    NoDatastore "no control plane has a datastore yet";
    ControlPlaneJoins { via: MachineName } "it is not in the cluster yet, and joins through {via}";
    WorkerJoins { via: MachineName } "it is not in the cluster yet, and joins through {via}";
    EtcdWentOnWithoutIt "it is no longer an etcd member and joins again";
    EtcdDataIsGone "its etcd data is gone, but the other members have a copy";
    KubernetesIsGone "it has lost its Kubernetes data and joins again";
    LeftoversOfMembership "it is not a member, and has files of an earlier membership";
    NoMembershipData "the machine has no list of members yet";
    SecretFilesDiffer "the machine lacks the current secrets";
    SecretFileChanged "a secret file has changed";
    MembersChanged "the cluster's members changed";
    JoinsWithoutData { server: MachineName } "if it loses its data, it joins via {server}";

    // Removals.
    IsReplaced "it has been replaced";
    MarkedForRemoval "marked for removal";
    NotConfigured "no longer in the configuration";
    GetsAnotherRole "its role changes";
    IsErasedAfterwards "its disk is erased next";
    LeavesEtcdFirst { why: Box<Purpose> } "{why}; it leaves etcd first, to keep the quorum";
    LeftoversAreRemoved "data disks are not touched";
    DeclaredLost "it was declared lost";
    HasLeft "it has left";
    ClusterIsTakenDown { cluster: String } "{cluster} is destroyed; data disks are not touched";

    // Systems and versions.
    NotAMemberYet "it is not in the cluster yet";
    ShouldRun { system: String } "{system} is configured";
    AskedForAgain "requested again";
    Differs { parts: List } "new {parts}";
    DiffersWithEtcd36 { parts: List } "new {parts}, with etcd 3.6 in place of 3.5";
    DiffersInStaticPods { parts: List } "new {parts}, which kubeadm applies to the control plane";
    CopiedFirst "before anything is drained";
    GoesBack { version: Version } "the cluster is restored as of Kubernetes {version}";
    WasNotConfirmed "it is running, but nix8s ended before confirming it";
    PodsMoveFirst "pods are moved first, within their disruption budgets";
    PodsMayReturn "it accepts pods again";
    HealthChecks "after every change";
    NotCheckedYet "this system has not passed its health checks on this machine yet";
    IsReadyAgain "it is Ready and its system is healthy";
    SystemFailed { why: String } "its system failed: {why}";
    ComponentsFirst { version: Version } "control plane components are upgraded to {version} before the kubelet";
    KubeletSettingsFirst { version: Version } "the kubelet's configuration is upgraded to {version} before the kubelet";

    // Repairs and upkeep.
    NotReady "its node is not Ready";
    NotReadyAndLeaves "it is to be removed, and its node is not Ready";
    EtcdMemberWithoutNode "it is an etcd member without a node, and registers again when it restarts";
    HoldsSilentData "it has the cluster's data, and its API server does not answer";
    CertificatesEnd { date: Day } "they expire on {date}";
    EtcdIsFull { size: u64 } "etcd is read-only, because its database has reached its limit with {size} MB";
    WastesDisk { size: u64, used: u64 } "its database takes {size} MB for {used} MB of data";
    BackupIsOld { age: Age } "the newest backup is {age} old";
    NoBackup "there is no backup yet";
    CheckIsOld { age: Age } "the last successful check was {age} ago";
    NoCheck "no backup has been checked yet";
    BackupBeforeUpgrade "control planes are upgraded, and the newest backup is older than an hour";
    BackupBeforeRemoval "a control plane is removed, and the newest backup is older than an hour";

    // Procedures.
    ProgressIsShared "so that every computer knows how far the procedure has got";
    OnlyOneClusterRuns "the old members must not continue as a second cluster";
    ClusterRestartsHere "this control plane will bring the cluster back";
    JoinsRestartedCluster "the machine will join the restarted cluster";
    BackupHasFormerAddress "the backup may have the address of a former machine";
    NodesRegisterAgain "these machines register again when they join";
    BackupMustWork "no data is replaced before the backup is known to work";
    BackupHasOtherKeys "the backup is encrypted with earlier keys";
    AuthoritiesChange "the certificate authorities change";
    KubeconfigMustFit "the kubeconfig must match the certificate authorities";
    RenewalWasInterrupted "the renewal may have been interrupted";
    TokenChanges "k3s must use the current tokens";
    SecretsAreDelivered "the machine must have the current secrets";
    NoLongerNeeded "every machine has the replacement";

    // Node metadata, the kubeconfig, the platform, objects and scripts.
    NodeMetadata { keys: List } "{keys}";
    NodeMetadataIsNoted "records what nix8s manages";
    KubeconfigMissing "this computer has no kubeconfig yet";
    KubeconfigStale "the saved kubeconfig no longer works";
    KubeconfigNamesSilent "the control plane in the saved kubeconfig does not answer";
    NotInstalled "it is not installed yet";
    ReleaseRuns { version: String } "release {version} runs";
    ObjectsAreForeseen "the changes are known once the cluster exists";
    ObjectsAreNotNoted "the objects are not recorded as applied yet";
    ChartHasChanged "the release differs from the configured chart and values";
    ChartHasNoRelease "an earlier nix8s installed the chart without a Helm release";
    ReleaseIsPending "Helm was interrupted";
    ReleaseHasRemovedApis "Helm cannot upgrade the release otherwise";
    FoundationComesFirst "other objects need them first";
    ObjectsAreHandedOver "`handOver` is set";
    ObjectsAreMissing "they do not exist";
    ObjectsDiffer "they differ from the configuration";
    ObjectsAreNotInIt "they were removed from the chart or manifest";
    ObjectsAreNotConfigured "it is no longer configured";
    ScriptHere { when: String } "{when}, on this computer";
    ScriptOnMachine { when: String } "{when}, on the machine";
}

impl Purpose {
    /// Whether the reason only repeats what its step implies. Such a reason is printed with `-v` only.
    pub fn is_obvious(&self) -> bool {
        matches!(
            self,
            Self::OneSecretIsMissing
                | Self::SecretsAreMissing { .. }
                | Self::DisksAreFree { .. }
                | Self::DoesNotExistYet
                | Self::OneBegins
                | Self::NoDatastore
                | Self::ControlPlaneJoins { .. }
                | Self::WorkerJoins { .. }
                | Self::NoMembershipData
                | Self::JoinsWithoutData { .. }
                | Self::NotAMemberYet
                | Self::ShouldRun { .. }
                | Self::ShutdownWasRequested
                | Self::StartWasRequested
                | Self::CopiedFirst
                | Self::PodsMoveFirst
                | Self::PodsMayReturn
                | Self::HealthChecks
                | Self::NotCheckedYet
                | Self::IsReadyAgain
                | Self::HasLeft
                | Self::NodeMetadata { .. }
                | Self::NodeMetadataIsNoted
                | Self::KubeconfigMissing
                | Self::NotInstalled
                | Self::ObjectsAreMissing
                | Self::ObjectsDiffer
        )
    }
}
