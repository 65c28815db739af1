//! The properties of each effect: its kind, its machine, its concurrency lane and its step id.

use super::Effect;
use super::Lane;
use crate::created::ResourceAction;
use crate::effect::EffectKind;
use crate::model::MachineName;
use crate::objects::ApplyMethod;
use crate::objects::ObjectChange;

/// The identity of a step within a plan, which is cheaper to build and to compare than the step's id.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StepKey {
    pub kind: EffectKind,
    pub machine: Option<MachineName>,
    /// The script, the set of objects, or the action of a procedure.
    pub of: Option<String>,
}

impl StepKey {
    /// For example `join:prod-w1`.
    pub fn id(&self) -> String {
        let kind = self.kind.as_str();
        match (self.of.as_deref(), self.machine.as_ref().map(MachineName::as_str)) {
            (Some(of), Some(machine)) => [kind, of, machine].join(":"),
            (Some(subject), None) | (None, Some(subject)) => [kind, subject].join(":"),
            (None, None) => kind.to_owned(),
        }
    }
}

impl Effect {
    /// The kind of this effect.
    pub fn kind(&self) -> EffectKind {
        match self {
            Self::GenerateSecrets { .. } => EffectKind::GenerateSecrets,
            Self::ElectFirstServer { .. } => EffectKind::ElectFirstServer,
            Self::PlanMachines { .. } => EffectKind::PlanMachines,
            Self::ApplyMachines { .. } => EffectKind::ApplyMachines,
            Self::StartMachine { .. } => EffectKind::StartMachine,
            Self::DeleteMachine { .. } => EffectKind::DeleteMachine,
            Self::Install { .. } => EffectKind::Install,
            Self::Adopt { .. } => EffectKind::Adopt,
            Self::WriteMembership { .. } => EffectKind::WriteMembership,
            Self::Init { .. } => EffectKind::Init,
            Self::Join { .. } => EffectKind::Join,
            Self::Build { .. } => EffectKind::Build,
            Self::Copy { .. } => EffectKind::Copy,
            Self::Cordon { .. } => EffectKind::Cordon,
            Self::Drain { .. } => EffectKind::Drain,
            Self::UpgradeComponents { .. } => EffectKind::UpgradeComponents,
            Self::Switch { .. } => EffectKind::Switch,
            Self::Confirm { .. } => EffectKind::Confirm,
            Self::CheckGates { .. } => EffectKind::CheckGates,
            Self::Rollback { .. } => EffectKind::Rollback,
            Self::Uncordon { .. } => EffectKind::Uncordon,
            // A unit may be k3s itself, so every rule that protects etcd from restarts applies.
            Self::RestartUnits { .. } | Self::Restart { .. } => EffectKind::Restart,
            Self::WriteSecretFiles { .. } => EffectKind::WriteSecretFiles,
            Self::LeaveEtcd { .. } => EffectKind::LeaveEtcd,
            Self::Clean { .. } => EffectKind::Clean,
            Self::DeleteNode { .. } => EffectKind::DeleteNode,
            Self::Forget { .. } => EffectKind::Forget,
            Self::SetMetadata { .. } => EffectKind::SetMetadata,
            Self::FetchKubeconfig { .. } => EffectKind::FetchKubeconfig,
            Self::InstallPlatform { .. } => EffectKind::InstallPlatform,
            Self::ApplyObjects { .. } => EffectKind::ApplyObjects,
            Self::DeleteObjects { .. } => EffectKind::DeleteObjects,
            Self::RunScript { .. } => EffectKind::RunScript,
            Self::BackUp { .. } => EffectKind::BackUp,
            Self::CheckBackup => EffectKind::CheckBackup,
            Self::Defragment { .. } => EffectKind::Defragment,
            Self::Reboot { .. } => EffectKind::Reboot,
            Self::PowerOff { .. } => EffectKind::PowerOff,
            Self::BeginShutdown => EffectKind::BeginShutdown,
            Self::EndShutdown => EffectKind::EndShutdown,
            Self::EnrolDisks { .. } => EffectKind::EnrolDisks,
            Self::Unlock { .. } => EffectKind::Unlock,
            Self::PowerOn { .. } => EffectKind::PowerOn,
            Self::PowerCycle { .. } => EffectKind::PowerCycle,
            Self::Procedure { .. } => EffectKind::Procedure,
        }
    }

    /// The machine that the effect changes; `None` if the effect concerns the cluster as a whole.
    pub fn machine(&self) -> Option<&MachineName> {
        match self {
            Self::GenerateSecrets { .. }
            | Self::PlanMachines { .. }
            | Self::ApplyMachines { .. }
            | Self::FetchKubeconfig { .. }
            | Self::InstallPlatform { .. }
            | Self::ApplyObjects { .. }
            | Self::DeleteObjects { .. }
            | Self::BackUp { .. }
            | Self::BeginShutdown
            | Self::EndShutdown
            | Self::CheckBackup => None,
            Self::ElectFirstServer { machine }
            | Self::StartMachine { machine, .. }
            | Self::DeleteMachine { machine }
            | Self::Install { machine, .. }
            | Self::Adopt { machine, .. }
            | Self::WriteMembership { machine, .. }
            | Self::WriteSecretFiles { machine, .. }
            | Self::Init { machine }
            | Self::Join { machine, .. }
            | Self::Build { machine, .. }
            | Self::Copy { machine, .. }
            | Self::Cordon { machine }
            | Self::Drain { machine, .. }
            | Self::UpgradeComponents { machine, .. }
            | Self::Switch { machine, .. }
            | Self::Confirm { machine, .. }
            | Self::CheckGates { machine, .. }
            | Self::Rollback { machine, .. }
            | Self::Uncordon { machine }
            | Self::Restart { machine, .. }
            | Self::RestartUnits { machine, .. }
            | Self::LeaveEtcd { machine, .. }
            | Self::Clean { machine, .. }
            | Self::DeleteNode { machine, .. }
            | Self::Forget { machine, .. }
            | Self::Reboot { machine, .. }
            | Self::PowerOff { machine }
            | Self::EnrolDisks { machine, .. }
            | Self::Unlock { machine }
            | Self::PowerOn { machine, .. }
            | Self::PowerCycle { machine, .. }
            | Self::Defragment { machine }
            | Self::Procedure { machine, .. }
            | Self::SetMetadata { machine, .. } => Some(machine),
            Self::RunScript { machine, .. } => machine.as_ref(),
        }
    }

    /// The lane that limits how many effects of this kind run at once.
    pub fn lane(&self) -> Lane {
        match self.kind() {
            EffectKind::Build => Lane::Build,
            EffectKind::Copy => Lane::Copy,
            EffectKind::StartMachine | EffectKind::Install => Lane::Install,
            EffectKind::Join | EffectKind::Init => Lane::Join,
            EffectKind::GenerateSecrets
            | EffectKind::PlanMachines
            | EffectKind::ApplyMachines
            | EffectKind::DeleteMachine
            | EffectKind::ElectFirstServer
            | EffectKind::Adopt
            | EffectKind::WriteMembership
            | EffectKind::WriteSecretFiles
            | EffectKind::Cordon
            | EffectKind::Drain
            | EffectKind::UpgradeComponents
            | EffectKind::Switch
            | EffectKind::Confirm
            | EffectKind::CheckGates
            | EffectKind::Rollback
            | EffectKind::Uncordon
            | EffectKind::Restart
            | EffectKind::LeaveEtcd
            | EffectKind::Clean
            | EffectKind::DeleteNode
            | EffectKind::Forget
            | EffectKind::SetMetadata
            | EffectKind::FetchKubeconfig
            | EffectKind::InstallPlatform
            | EffectKind::ApplyObjects
            | EffectKind::DeleteObjects
            | EffectKind::BackUp
            | EffectKind::CheckBackup
            | EffectKind::Reboot
            | EffectKind::PowerOff
            | EffectKind::BeginShutdown
            | EffectKind::EndShutdown
            | EffectKind::EnrolDisks
            | EffectKind::Unlock
            | EffectKind::PowerOn
            | EffectKind::PowerCycle
            | EffectKind::Defragment
            | EffectKind::Procedure => Lane::Free,
            EffectKind::RunScript => Lane::Script,
        }
    }

    /// Whether the effect interrupts running workloads. The machines of such effects count as affected (rule 17).
    pub fn interrupts(&self) -> bool {
        if let Self::ApplyObjects { changes, method, .. } = self {
            return changes.iter().any(ObjectChange::stops_pods) || !method.list_deletions().is_empty();
        }
        if let Self::ApplyMachines { changes, .. } = self {
            return changes.iter().any(|change| change.does != ResourceAction::Create);
        }
        match self.kind() {
            EffectKind::Cordon
            | EffectKind::Drain
            | EffectKind::UpgradeComponents
            | EffectKind::LeaveEtcd
            | EffectKind::Clean
            | EffectKind::DeleteNode
            | EffectKind::Reboot
            | EffectKind::PowerOff
            | EffectKind::PowerCycle
            | EffectKind::DeleteObjects => true,
            EffectKind::GenerateSecrets
            | EffectKind::PlanMachines
            | EffectKind::ApplyMachines
            | EffectKind::StartMachine
            | EffectKind::DeleteMachine
            | EffectKind::ElectFirstServer
            | EffectKind::Install
            | EffectKind::Adopt
            | EffectKind::WriteMembership
            | EffectKind::WriteSecretFiles
            | EffectKind::Init
            | EffectKind::Join
            | EffectKind::Build
            | EffectKind::Copy
            | EffectKind::Switch
            | EffectKind::Confirm
            | EffectKind::CheckGates
            | EffectKind::Rollback
            | EffectKind::Uncordon
            | EffectKind::Restart
            | EffectKind::Forget
            | EffectKind::SetMetadata
            | EffectKind::FetchKubeconfig
            | EffectKind::InstallPlatform
            | EffectKind::ApplyObjects
            | EffectKind::BackUp
            | EffectKind::CheckBackup
            | EffectKind::BeginShutdown
            | EffectKind::EndShutdown
            | EffectKind::EnrolDisks
            | EffectKind::Unlock
            | EffectKind::PowerOn
            | EffectKind::Defragment
            | EffectKind::Procedure
            | EffectKind::RunScript => false,
        }
    }

    /// The id that a step with this effect has in a plan.
    pub fn id(&self) -> String {
        self.key().id()
    }

    /// The parts of the step's id.
    pub(crate) fn key(&self) -> StepKey {
        let of = match self {
            // The rest of the set follows in another step.
            Self::ApplyObjects { set, method: ApplyMethod::Foundation, .. } => Some(format!("{set}/crds")),
            Self::RunScript { script: name, .. }
            | Self::ApplyObjects { set: name, .. }
            | Self::DeleteObjects { set: name, .. } => Some(name.clone()),
            Self::Procedure { action, .. } => Some(action.as_str().to_owned()),
            _ => None,
        };
        StepKey { kind: self.kind(), machine: self.machine().cloned(), of }
    }

    /// Whether the effect needs a separate approval, because its content was unknown when the first plan was approved.
    pub fn needs_separate_approval(&self) -> bool {
        matches!(self, Self::ApplyMachines { .. })
    }
}
