//! Effects: every change that nix8s can make.

mod about;
mod cause;
mod failure_class;
mod kind;
mod patch;
mod stage;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use about::StepKey;
pub use cause::Cause;
pub use cause::ResolvedBy;
pub use failure_class::FailureClass;
pub use kind::*;
pub use patch::MetadataPatch;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
pub use stage::Stage;

use crate::model::Action;
use crate::model::EraseScope;
use crate::model::MachineName;
use crate::model::OnFailure;
use crate::model::Provisioner;
use crate::model::Reboot;
use crate::model::Role;
use crate::model::RunsOn;
use crate::model::StorePath;
use crate::model::Version;
use crate::model::VmSettings;
use crate::model::created::ResourceChange;
use crate::model::hardware::Hardware;
use crate::model::hardware::Needs;
use crate::objects::ApplyMethod;
use crate::objects::ObjectChange;
use crate::objects::ObjectId;
use crate::secret::Secret;
use crate::secret::procedure::ProcedureAction;

/// One change. Names its subject and everything that it needs; takes no data from another step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// Generates the missing secrets.
    GenerateSecrets {
        /// The missing secrets.
        missing: BTreeSet<Secret>,
    },
    /// Records which control plane initialises the cluster. Changes nothing else.
    ElectFirstServer {
        /// The elected control plane.
        machine: MachineName,
    },
    /// Asks Terraform what it would change to create the configured machines. Changes nothing.
    PlanMachines {
        /// Identifies the machines and files that it is asked for.
        digest: String,
        /// The configured machines, with their settings.
        machines: BTreeMap<MachineName, VmSettings>,
    },
    /// Lets Terraform carry out the plan that it made, and no other.
    ApplyMachines {
        /// Identifies the machines and files that the plan was made for.
        digest: String,
        /// The changes in it.
        changes: Vec<ResourceChange>,
        /// Machines that it creates, again or for the first time, or destroys.
        new: BTreeSet<MachineName>,
    },
    /// Lets Lima create a virtual machine, or start it again.
    StartMachine {
        /// The machine to start.
        machine: MachineName,
        /// What describes it.
        settings: VmSettings,
    },
    /// Lets Lima destroy a virtual machine, with its disks.
    DeleteMachine {
        /// The machine to destroy.
        machine: MachineName,
    },
    /// Erases the machine's system disk and installs NixOS with an identity mark.
    Install {
        /// The machine to install.
        machine: MachineName,
        /// How it is installed.
        provisioner: Provisioner,
        /// The system to install.
        system: StorePath,
        /// The version that it was evaluated at.
        version: Version,
        /// How much may be erased.
        scope: EraseScope,
        /// The id of the installation, for the identity mark.
        installation: String,
        /// The hardware that was observed; the machine confirms disks by serial right before erasing (rule 15).
        hardware: Hardware,
        /// Whether this installation was interrupted before: its mark may be on the disk if it never booted.
        #[serde(default)]
        again: bool,
        /// Whether another system than an installer is running: kexec boots one first, which confirms the disks
        /// again.
        #[serde(default)]
        kexec: bool,
        /// Whether the installer builds the system, instead of this computer.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        remote: bool,
        /// With kexec: the needs of the evaluated system, which are compared with the hardware again in the installer
        /// (rule 19).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        needs: Option<Arc<Needs>>,
    },
    /// Writes an identity mark on a machine that runs NixOS already.
    Adopt {
        /// The machine to adopt.
        machine: MachineName,
        /// The id of the installation, for the mark.
        installation: String,
        /// The hardware that was observed.
        hardware: Hardware,
    },
    /// Writes hosts, proxy backends, VRRP peers and the join address to /var/lib/nix8s.
    WriteMembership {
        /// The machine that gets the file.
        machine: MachineName,
        /// Digest of the content, which [`crate::state::membership`] renders from the cluster.
        digest: String,
        /// k3s: the control plane for joining again after data loss; `None` if the role file names a usable one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        server: Option<MachineName>,
    },
    /// Writes the user's secret files, and deletes the files that are no longer configured.
    WriteSecretFiles {
        /// The machine that gets the files.
        machine: MachineName,
        /// The salted digest of the files; `None` if no file is left.
        digest: Option<String>,
    },
    /// Initialises the cluster on its first server.
    Init {
        /// The first server.
        machine: MachineName,
    },
    /// Joins a machine to the cluster. Join tokens are created, used and discarded inside this step (rule 13).
    Join {
        /// The machine that joins.
        machine: MachineName,
        /// The role in which it joins.
        role: Role,
        /// The healthy control plane through which it joins.
        via: MachineName,
        /// Whether k3s or k0s still runs from an earlier attempt. A kubelet registers its Node only once, so it has to be restarted.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        restarts: bool,
    },
    /// Builds a system, on this computer or on its machine.
    Build {
        /// The machine that the system is for.
        machine: MachineName,
        /// The store path that the build must produce.
        system: StorePath,
        /// The version that it was evaluated at.
        version: Version,
        /// Whether the machine builds it, so that it does not have to be copied.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        remote: bool,
    },
    /// Copies a system's closure to its machine.
    Copy {
        /// The machine that receives it.
        machine: MachineName,
        /// The system to copy.
        system: StorePath,
        /// The machine that sends the files that both systems share. This computer sends all other files.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        peer: Option<MachineName>,
    },
    /// Marks a node unschedulable, with an annotation of nix8s.
    Cordon {
        /// The machine whose node is cordoned.
        machine: MachineName,
    },
    /// Evicts the pods of a node, within their disruption budgets.
    Drain {
        /// The machine to drain.
        machine: MachineName,
        /// The time limit. On timeout the node is uncordoned.
        timeout: Duration,
        /// The workloads whose pods are deleted instead, because their budget never allows an eviction and the user accepts the outage.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        delete: BTreeSet<String>,
    },
    /// Records in the cluster how ready the workloads on a machine are, so that the rollout waits until they are that ready again.
    WatchWorkloads {
        /// The machine that is about to be interrupted.
        machine: MachineName,
        /// The number of ready pods of each workload.
        ready: BTreeMap<String, u32>,
    },
    /// Deletes those records, because the workloads have recovered.
    UnwatchWorkloads {
        /// The machines that were interrupted.
        machines: BTreeSet<MachineName>,
    },
    /// Lets another control plane take the virtual IP of the API, if this machine has the address.
    ReleaseAddress {
        /// The control plane whose API server is about to stop.
        machine: MachineName,
    },
    /// Asks a silent machine's BMC for the power state, and taints the Node as out of service if the machine is off.
    CheckPower {
        /// The machine.
        machine: MachineName,
        /// The machine's UUID, if it is known and no other machine has the same UUID.
        uuid: Option<String>,
    },
    /// Removes that taint from a machine that runs again.
    ReturnToService {
        /// The machine.
        machine: MachineName,
    },
    /// Cordons a paused machine again after a restore.
    Pause {
        /// The machine.
        machine: MachineName,
    },
    /// kubeadm: upgrades a control plane's components and the kubelet's configuration, before the kubelet itself.
    UpgradeComponents {
        /// The machine to upgrade.
        machine: MachineName,
        /// The system, already copied, whose kubeadm is used: kubeadm does not upgrade to a version above its own.
        system: StorePath,
        /// The new version.
        version: Version,
        /// `upgrade apply` on the first control plane, `upgrade node` on all other machines.
        apply: bool,
    },
    /// Activates a copied system; the machine rolls back if it cannot be reached afterwards (rule 12).
    Switch {
        /// The machine to switch.
        machine: MachineName,
        /// The system to activate.
        system: StorePath,
        /// Whether it may reboot.
        reboot: Reboot,
        /// Whether the system is activated now, and whether it is the default for reboots.
        #[serde(default, skip_serializing_if = "Action::is_switch")]
        action: Action,
        /// Whether the plan has a reboot. If not, a machine that would need a reboot refuses the switch.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        restarts: bool,
    },
    /// Confirms a system that the machine has booted and that is unconfirmed, because the nix8s that started the
    /// switch was interrupted. Without this, the machine would roll back to the previous system.
    Confirm {
        /// The machine whose switch is confirmed.
        machine: MachineName,
        /// The booted system.
        system: StorePath,
    },
    /// Runs the health checks.
    CheckGates {
        /// The machine to check.
        machine: MachineName,
        /// The system that it must be running.
        system: StorePath,
    },
    /// Rolls back to a system that passed its health checks.
    Rollback {
        /// The machine to roll back.
        machine: MachineName,
        /// The system to return to.
        to: StorePath,
        /// Whether the machine must not reboot, because its node is not drained or `upgrade.reboot` is `never`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        live: bool,
    },
    /// Makes a node schedulable again that nix8s cordoned.
    Uncordon {
        /// The machine whose node is uncordoned.
        machine: MachineName,
    },
    /// Restarts k3s or the kubelet of a node that is not Ready, or the services that need renewed certificates.
    Restart {
        /// The machine whose services are restarted.
        machine: MachineName,
        /// Whether it had a working vote in etcd when this was planned. If it had none and has one now, it has
        /// recovered and is left alone.
        #[serde(default)]
        voted: bool,
        /// Whether its certificates are renewed as well.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        renew: bool,
    },
    /// Restarts the units whose secret files have changed, and waits for the health checks.
    RestartUnits {
        /// The machine whose units are restarted.
        machine: MachineName,
        /// The systemd units.
        units: Vec<String>,
    },
    /// Removes a member from etcd.
    LeaveEtcd {
        /// The machine to remove.
        machine: MachineName,
        /// The healthy control plane that removes it.
        via: MachineName,
        /// Whether the machine itself answers: it is then prevented from coming back as a new member first.
        #[serde(default)]
        there: bool,
    },
    /// Stops the distribution and removes its state; data disks are untouched.
    Clean {
        /// The machine to clean.
        machine: MachineName,
        /// Whether it is cleaned because of leftovers from an earlier membership, not because it is being removed.
        orphan: bool,
    },
    /// Deletes the Node object.
    DeleteNode {
        /// The machine whose Node is deleted.
        machine: MachineName,
        /// The uid of the Node to delete: if the machine has joined again in the meantime, its Node has another one.
        uid: String,
    },
    /// Records that a member has left. Changes nothing else.
    Forget {
        /// The machine that has left.
        machine: MachineName,
        /// Whether it is still in the configuration: it stays away until `node undelete`.
        tombstone: bool,
    },
    /// Updates labels, taints and annotations of a Node to the configured ones.
    SetMetadata {
        /// The machine whose Node is changed.
        machine: MachineName,
        /// What to add, change and remove.
        patch: MetadataPatch,
    },
    /// Fetches an admin kubeconfig and adapts it to work from this computer.
    FetchKubeconfig {
        /// The control plane to fetch it from.
        via: MachineName,
    },
    /// Installs or upgrades a platform.
    InstallPlatform {
        /// The platform's name: `cozystack`.
        platform: String,
        /// The release to install.
        version: String,
    },
    /// Applies objects that differ from the configuration.
    ApplyObjects {
        /// The set that they belong to: `manifests.web`.
        set: String,
        /// Digest of the whole set: what is applied is what was compared.
        digest: String,
        /// The objects to apply, and how they differ.
        changes: Vec<ObjectChange>,
        /// How long to wait until the whole set is ready; `None`: not at all.
        wait: Option<Duration>,
        /// How the changes are made.
        #[serde(default, skip_serializing_if = "ApplyMethod::is_direct")]
        method: ApplyMethod,
    },
    /// Gives a bundled Deployment replicas on different nodes, and a disruption budget.
    Replicate {
        /// The Deployment in `kube-system`.
        deployment: String,
        /// The number of pods.
        replicas: u32,
    },
    /// Gives control planes the key for Secrets. A new key is only staged.
    ShareSecretsKey {
        /// The control plane that has the key, or creates it.
        from: MachineName,
        /// The control planes that get a copy.
        to: Vec<MachineName>,
    },
    /// Makes the API servers write Secrets with their key, and writes every Secret again.
    EncryptSecrets {
        /// All control planes.
        machines: Vec<MachineName>,
    },
    /// Deletes objects that were applied and are no longer configured.
    DeleteObjects {
        /// The set that they belonged to.
        set: String,
        /// The objects to delete.
        objects: Vec<ObjectId>,
        /// Objects that only the user may delete: nix8s stops managing them.
        stay: Vec<ObjectId>,
        /// Whether the whole set is no longer configured.
        ends: bool,
    },
    /// Makes a backup of the cluster and copies it to the configured destinations.
    BackUp {
        /// The control plane to back up.
        via: MachineName,
    },
    /// Checks that the newest backup can be restored.
    CheckBackup,
    /// Frees disk space that an etcd member no longer uses, and makes it accept writes again if it was full.
    Defragment {
        /// The machine whose member is defragmented.
        machine: MachineName,
    },
    /// Partitions and formats blank disks of a running machine, and no other disk.
    FormatDataDisks {
        /// The machine with the disks.
        machine: MachineName,
        /// The system that will mount the disks, and has the program that formats them.
        system: StorePath,
        /// The disks.
        disks: Vec<crate::model::hardware::NewDataDisk>,
    },
    /// Reboots a machine, and waits until the machine answers again.
    Reboot {
        /// The machine to reboot.
        machine: MachineName,
        /// The ID of the boot to end. A machine with another boot ID has rebooted already, and is left alone.
        boot: String,
    },
    /// Shuts a machine down, and waits until the machine no longer answers.
    PowerOff {
        /// The machine to shut down.
        machine: MachineName,
    },
    /// Records that the cluster is shut down on purpose, so that no computer repairs the cluster.
    BeginShutdown,
    /// Records that the cluster is no longer shut down.
    EndShutdown,
    /// Gives encrypted disks the recovery key, and a working key slot for the configured unlock method.
    EnrolDisks {
        /// The machine.
        machine: MachineName,
        /// The system whose script enrols the keys.
        system: StorePath,
        /// Whether the other methods are removed, because the machine runs that system now.
        finish: bool,
    },
    /// Sends the recovery key to the initrd of a machine that waits for it.
    Unlock {
        /// The machine.
        machine: MachineName,
    },
    /// Switches a machine on through its BMC or Wake-on-LAN.
    PowerOn {
        /// The machine.
        machine: MachineName,
        /// The machine's UUID, if it is known and no other machine has the same UUID.
        uuid: Option<String>,
        /// Whether the machine boots from the network once.
        netboot: bool,
    },
    /// Cuts the power of a hung machine through its BMC, and switches the machine on again.
    PowerCycle {
        /// The machine.
        machine: MachineName,
        /// The machine's UUID, if it is known and no other machine has the same UUID.
        uuid: Option<String>,
        /// The system that hangs during its trial boot.
        system: Option<StorePath>,
    },
    /// One action of a procedure, such as a restore. Only [`crate::planner::procedure_plan`] plans these actions.
    Procedure {
        /// The machine that the action concerns.
        machine: MachineName,
        /// The action.
        #[schemars(with = "serde_json::Value")]
        action: ProcedureAction,
    },
    /// Runs one of the user's scripts once.
    RunScript {
        /// The name of the script.
        script: String,
        /// The machine that it runs for; `None` for the cluster.
        machine: Option<MachineName>,
        /// When it runs: `pre-join`, `phase post`, …
        when: String,
        /// Identifies the occasion: a script that succeeded with this key does not run again for it.
        key: String,
        /// Digest of its content: other content makes it another script.
        digest: String,
        /// Where it runs.
        place: RunsOn,
        /// Whether the steps after it continue if it fails.
        on_failure: OnFailure,
    },
}
