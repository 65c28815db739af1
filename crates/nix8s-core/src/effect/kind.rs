//! Kinds of effects, with their names in ids, reports and JSON.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

/// The kind of an effect: used in ids of steps and to count failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "each is the effect of the same name")]
pub enum EffectKind {
    GenerateSecrets,
    PlanMachines,
    ApplyMachines,
    StartMachine,
    DeleteMachine,
    ElectFirstServer,
    Install,
    Adopt,
    WriteMembership,
    WriteSecretFiles,
    Init,
    Join,
    Build,
    Copy,
    Cordon,
    Drain,
    UpgradeComponents,
    Switch,
    Confirm,
    CheckGates,
    Rollback,
    Uncordon,
    Restart,
    LeaveEtcd,
    Clean,
    DeleteNode,
    Forget,
    SetMetadata,
    FetchKubeconfig,
    InstallPlatform,
    ApplyObjects,
    DeleteObjects,
    RunScript,
    BackUp,
    CheckBackup,
    Defragment,
    Reboot,
    PowerOff,
    BeginShutdown,
    EndShutdown,
    EnrolDisks,
    Unlock,
    PowerOn,
    PowerCycle,
    Procedure,
}

impl std::fmt::Display for EffectKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

impl EffectKind {
    /// Its name in step ids, reports and JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::GenerateSecrets => "generate-secrets",
            Self::ElectFirstServer => "elect-first-server",
            Self::PlanMachines => "plan-machines",
            Self::ApplyMachines => "apply-machines",
            Self::StartMachine => "start-machine",
            Self::DeleteMachine => "delete-machine",
            Self::Install => "install",
            Self::Adopt => "adopt",
            Self::WriteMembership => "write-membership",
            Self::WriteSecretFiles => "write-secret-files",
            Self::Init => "init",
            Self::Join => "join",
            Self::Build => "build",
            Self::Copy => "copy",
            Self::Cordon => "cordon",
            Self::Drain => "drain",
            Self::UpgradeComponents => "upgrade-components",
            Self::Switch => "switch",
            Self::Confirm => "confirm",
            Self::CheckGates => "check-gates",
            Self::Rollback => "rollback",
            Self::Uncordon => "uncordon",
            Self::Restart => "restart",
            Self::LeaveEtcd => "leave-etcd",
            Self::Clean => "clean",
            Self::DeleteNode => "delete-node",
            Self::Forget => "forget",
            Self::SetMetadata => "set-metadata",
            Self::FetchKubeconfig => "fetch-kubeconfig",
            Self::InstallPlatform => "install-platform",
            Self::ApplyObjects => "apply-objects",
            Self::DeleteObjects => "delete-objects",
            Self::RunScript => "script",
            Self::BackUp => "back-up",
            Self::CheckBackup => "check-backup",
            Self::Defragment => "defragment",
            Self::Reboot => "reboot",
            Self::PowerOff => "power-off",
            Self::BeginShutdown => "begin-shutdown",
            Self::EndShutdown => "end-shutdown",
            Self::EnrolDisks => "enrol-disks",
            Self::Unlock => "unlock",
            Self::PowerOn => "power-on",
            Self::PowerCycle => "power-cycle",
            Self::Procedure => "procedure",
        }
    }
}
