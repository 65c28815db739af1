//! The stage of a machine's life while a step runs on it, and after the step.

use nix8s_core::effect::Effect;
use nix8s_core::effect::EffectKind;
use nix8s_core::lifecycle::Stage;

/// The stage of a machine while a step runs, if the step determines it; `leaves`: whether the machine is being removed.
pub(super) fn stage_during(effect: &Effect, leaves: bool) -> Option<Stage> {
    if let Effect::Procedure { action, .. } = effect {
        return action.ends_membership().then_some(Stage::Joining);
    }
    match effect.kind() {
        EffectKind::StartMachine | EffectKind::Install | EffectKind::Adopt => Some(Stage::Provisioning),
        EffectKind::Init | EffectKind::Join => Some(Stage::Joining),
        EffectKind::UpgradeComponents | EffectKind::Switch | EffectKind::Rollback | EffectKind::Reboot => {
            Some(Stage::Updating)
        }
        EffectKind::LeaveEtcd | EffectKind::DeleteNode => Some(Stage::Deleting),
        EffectKind::Cordon | EffectKind::Drain if leaves => Some(Stage::Draining),
        EffectKind::Cordon | EffectKind::Drain => Some(Stage::Updating),
        EffectKind::GenerateSecrets
        | EffectKind::PlanMachines
        | EffectKind::ApplyMachines
        | EffectKind::DeleteMachine
        | EffectKind::ElectFirstServer
        | EffectKind::WriteMembership
        | EffectKind::WriteSecretFiles
        | EffectKind::Build
        | EffectKind::Copy
        | EffectKind::Confirm
        | EffectKind::CheckGates
        | EffectKind::Uncordon
        | EffectKind::Restart
        | EffectKind::Clean
        | EffectKind::Forget
        | EffectKind::SetMetadata
        | EffectKind::FetchKubeconfig
        | EffectKind::InstallPlatform
        | EffectKind::ApplyObjects
        | EffectKind::DeleteObjects
        | EffectKind::BackUp
        | EffectKind::CheckBackup
        | EffectKind::PowerOff
        | EffectKind::BeginShutdown
        | EffectKind::EndShutdown
        | EffectKind::EnrolDisks
        | EffectKind::Unlock
        | EffectKind::PowerOn
        | EffectKind::PowerCycle
        | EffectKind::Defragment
        | EffectKind::Procedure
        | EffectKind::RunScript => None,
    }
}

/// The stage of a machine after a step, if the step determines it.
pub(super) fn stage_after(effect: &Effect) -> Option<Stage> {
    match effect.kind() {
        EffectKind::Install | EffectKind::Adopt => Some(Stage::Provisioned),
        EffectKind::Init | EffectKind::Join => Some(Stage::Joined),
        EffectKind::CheckGates => Some(Stage::Ready),
        EffectKind::Forget => Some(Stage::Gone),
        EffectKind::UpgradeComponents
        | EffectKind::Switch
        | EffectKind::Confirm
        | EffectKind::Rollback
        | EffectKind::LeaveEtcd
        | EffectKind::DeleteNode
        | EffectKind::GenerateSecrets
        | EffectKind::PlanMachines
        | EffectKind::ApplyMachines
        | EffectKind::StartMachine
        | EffectKind::DeleteMachine
        | EffectKind::ElectFirstServer
        | EffectKind::WriteMembership
        | EffectKind::WriteSecretFiles
        | EffectKind::Build
        | EffectKind::Copy
        | EffectKind::Cordon
        | EffectKind::Drain
        | EffectKind::Uncordon
        | EffectKind::Restart
        | EffectKind::Clean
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
        | EffectKind::Procedure
        | EffectKind::RunScript => None,
    }
}
