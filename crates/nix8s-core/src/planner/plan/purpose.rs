//! Why steps are planned: every sentence that a plan gives as a reason for a step.

use super::Age;
use super::Day;
use super::Remedy;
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
    EraseEndsKubernetes { os: String } "you approved the erasure; the machine runs {os}, and loses the data of its Kubernetes cluster";
    IsNew { os: String } "it is new, and runs {os} from its image";
    DisksAreFree { os: String } "it runs {os} and its disks are unused";
    InstallationWasBrokenOff { os: String } "it runs {os}; its installation was interrupted before the first boot";
    IsNixOs { os: String } "it already runs {os}: nix8s adds secrets and an identity mark, and erases nothing";

    // Reboots and shutdowns.
    RebootWasRequested "requested with `nix8s reboot`";
    ShutdownWasRequested "requested with `nix8s shutdown`";
    StartWasRequested "requested with `nix8s start`";
    BackupBeforeShutdown "a disk may not survive the shutdown";
    IsToBeInstalled "the machine does not answer, and is not installed yet";
    HangsInTrialBoot { minutes: i64 }
        "no answer for {minutes} minutes since the trial boot began; the machine will boot its previous system";
    IsHung { minutes: i64 } "the machine has not answered for {minutes} minutes, and `policy.powerCycle` allows this";

    // Encrypted disks.
    MustUnlockAtBoot { method: &'static str } "the disks must be unlocked at the next boot (unlock: {method})";
    UnlockMethodIsNew { method: &'static str } "the machine now uses `unlock: {method}`";
    WaitsForDiskKey "the initrd waits for the disk key";

    // Virtual machines.
    MachinesHaveChanged "the configured machines have changed since Terraform last ran";
    MayBeGone { name: MachineName } "{name} has not answered for a while, and may be gone";
    WasRefused "the last Terraform plan was refused, and may have changed since";
    DoesNotExistYet "it does not exist yet";
    IsSwitchedOff "it is switched off";
    IsNotOnRecord "nix8s has no record of its address";
    IsNotNeeded "it has left the cluster, and you approved erasing it";
    TerraformSaysSo "Terraform's plan has these changes for the configured machines";

    // The cluster and its members.
    OneBegins "one control plane initialises the cluster; the choice is permanent";
    LeftoversOfInit "a failed initialisation left files, but no data";
    NoDatastore "no control plane has a datastore yet";
    ControlPlaneJoins { via: MachineName } "it is not in the cluster yet, and joins through {via}";
    WorkerJoins { via: MachineName } "it is not in the cluster yet, and joins through {via}";
    EtcdWentOnWithoutIt "it is no longer an etcd member and must rejoin";
    EtcdDataIsGone "its etcd data is gone, but the other members have a copy";
    KubernetesIsGone "it has lost its Kubernetes data and must rejoin";
    LeftoversOfMembership "it is not a cluster member, but has leftover Kubernetes files";
    NoMembershipData "the machine has no list of members yet";
    SecretFilesDiffer "the secret files on the machine are not up to date";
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
    ClusterIsTakenDown { cluster: String } "{cluster} is being destroyed; data disks are not touched";

    // Systems and versions.
    NotAMemberYet "it is not in the cluster yet";
    ShouldRun { system: String } "{system} is configured";
    AskedForAgain "requested again";
    Differs { parts: List } "to update {parts}";
    DiffersWithEtcd36 { parts: List } "to update {parts}, with etcd 3.6 in place of 3.5";
    DiffersInStaticPods { parts: List } "to update {parts}, which kubeadm applies to the control plane";
    CopiedFirst "before anything is drained";
    MovesToNewNetwork "the cluster moves to its configured addresses";
    GoesBack { version: Version } "the cluster is restored to Kubernetes {version}";
    WasNotConfirmed "the new system is running, but nix8s exited before confirming it";
    PodsMoveFirst "pods are evicted first, within their disruption budgets";
    WorkloadsAreWatched "the rollout waits until they are as ready as now";
    WorkloadsHaveRecovered "the workloads are as ready as before";
    ApiServerStops "the API server on the machine is about to stop";
    StatefulPodsAreStuck "Kubernetes replaces the stateful pods of a silent node only if the machine is known to be off";
    SurvivesOneMachine "`defaults` keeps it available when one machine is lost";
    KeyComesFirst "every API server must be able to read encrypted Secrets before one writes them";
    SecretsMayBePlain "`secrets.encryptionAtRest` is on, and etcd may have Secrets from before";
    DataDiskIsBlank "it is in `install.disks.data`, and blank";
    HasOneNode "only one node can run it";
    WasPaused "the machine was paused before etcd was restarted";
    RunsAgain "the machine runs again";
    PodsMayReturn "the node can accept pods again";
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
    CertificatesEnd { date: Day } "the certificates expire on {date}";
    EtcdIsFull { size: u64 } "etcd is read-only, because its database has reached its size limit at {size} MB";
    WastesDisk { size: u64, used: u64 } "its database takes {size} MB for {used} MB of data";
    BackupIsOld { age: Age } "the newest backup is {age} old";
    NoBackup "there is no backup yet";
    CheckIsOld { age: Age } "the last successful check was {age} ago";
    NoCheck "no backup has been checked yet";
    BackupBeforeUpgrade "control planes are about to be upgraded, and the newest backup is older than an hour";
    BackupBeforeRemoval "a control plane is about to leave etcd";

    // Procedures.
    ProgressIsShared "so that other computers can see the progress";
    OnlyOneClusterRuns "the old members must not continue as a second cluster";
    ClusterRestartsHere "this control plane will start the cluster again";
    JoinsRestartedCluster "the machine will join the restarted cluster";
    BackupHasFormerAddress "the restored Node object may still have an old IP address";
    NodesRegisterAgain "these machines register again when they join";
    BackupMustWork "the backup must pass this test before any data is replaced";
    BackupHasOtherKeys "the Secrets in the backup are encrypted with older keys";
    AuthoritiesChange "the certificate authorities change";
    KubeconfigMustFit "the kubeconfig must match the certificate authorities";
    RenewalWasInterrupted "the renewal may have been interrupted";
    TokenChanges "k3s must use the current tokens";
    SecretsAreDelivered "the machine must have the current secrets";
    NoLongerNeeded "every machine has the new credentials";

    // Node metadata, the kubeconfig, the platform, objects and scripts.
    NodeMetadata { keys: List } "{keys}";
    NodeMetadataIsNoted "records what nix8s manages";
    KubeconfigMissing "this computer has no kubeconfig yet";
    KubeconfigStale "the saved kubeconfig no longer works";
    KubeconfigNamesSilent "the saved kubeconfig points to a control plane that does not answer";
    NotInstalled "it is not installed yet";
    ReleaseRuns { version: String } "release {version} is installed";
    ObjectsAreForeseen "the diff is available once the cluster exists";
    ObjectsAreNotNoted "the objects are not recorded as applied yet";
    ChartHasChanged "the release differs from the configured chart and values";
    ChartHasNoRelease "an older nix8s version installed the chart without a Helm release";
    ReleaseIsPending "Helm was interrupted";
    ReleaseHasRemovedApis "Helm cannot upgrade a release that uses removed APIs";
    FoundationComesFirst "other objects depend on them";
    ObjectsAreHandedOver "`handOver` is set";
    ObjectsAreMissing "the objects do not exist yet";
    ObjectsDiffer "the objects differ from the configuration";
    ObjectsAreNotInIt "the objects were removed from the chart or manifest";
    ObjectsAreNotConfigured "no longer in the configuration";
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
                | Self::ClusterRestartsHere
                | Self::ObjectsAreMissing
                | Self::ObjectsDiffer
        )
    }
}
