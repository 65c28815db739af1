//! The kinds of steps. Each kind has one row, with everything that is the same for all steps of that kind.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Effect;
use super::Stage;
use crate::model::MachineName;
use crate::model::ScriptTrigger;
use crate::model::ScriptTrigger::After;
use crate::model::ScriptTrigger::Before;
use crate::model::Transition::Delete;
use crate::model::Transition::Drain;
use crate::model::Transition::Join;
use crate::model::Transition::Provision;
use crate::model::Transition::Update;
use crate::model::phase_name;
use crate::secret::procedure::ProcedureAction;

/// The facts about one kind of step.
#[derive(Debug)]
pub struct KindRow {
    /// The name in step ids, reports and metrics. Stored events have the name of the variant instead, which differs for `script`.
    pub name: &'static str,
    /// The verb that takes machines as its object: `join`, `check the health of`.
    pub verb: &'static str,
    /// The lane that limits how many such steps run at once.
    pub lane: Lane,
    /// What the step does to running workloads.
    pub workloads: Workloads,
    /// What the guard checks right before the step starts.
    pub checks: Checks,
    /// What happens to a running step when the user stops the run.
    pub on_stop: OnStop,
    /// The group whose colour the step has in a timeline.
    pub group: Group,
    /// The bootstrap phase that the step belongs to; `None` if the step may run in any phase.
    pub phase: Option<&'static str>,
    /// The stage of the machine while the step runs, if the step determines it.
    pub stage_during: Option<Stage>,
    /// The stage of the machine after the step, if the step determines it.
    pub stage_after: Option<Stage>,
    /// The triggers whose failed hooks block the step: the hooks before the step, and the hooks after the previous transitions.
    pub hooks: &'static [ScriptTrigger],
}

/// A kind of work with a limit on how many steps run at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lane {
    /// Recording state and single API calls: not limited.
    Free,
    /// Building systems.
    Build,
    /// Copying systems to machines.
    Copy,
    /// Installing machines.
    Install,
    /// Joining machines, and other work that keeps a control plane busy.
    Join,
    /// The user's scripts.
    Script,
}

/// What a step does to running workloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workloads {
    /// Workloads keep running, unless the step's own fields say otherwise ([`Effect::interrupts`]).
    Keep,
    /// Workloads are interrupted, and the machine counts as affected (rule 17).
    Interrupt,
}

/// What the guard checks right before a step starts. [`crate::planner::guard`] refines the checks with the step's fields and its plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checks {
    /// The step only reads, or prepares something that harms no other run.
    None,
    /// The step changes something, so no other run may have taken over. All further variants include this check.
    Lease,
    /// The step evicts pods, which must not return: the node is still cordoned.
    Cordon,
    /// The step restarts etcd, and pods keep running: the quorum does not need the machine.
    Restart,
    /// The step stops a machine, or begins to: the cordon, the quorum, and the copies of volumes.
    Stop,
    /// Like [`Self::Stop`], for a machine that does not come back.
    Remove,
}

impl ProcedureAction {
    /// What the guard checks right before this action starts.
    pub fn select_checks(&self) -> Checks {
        match self {
            Self::AwaitAddress | Self::FetchKubeconfig | Self::CheckHealth(_) => Checks::None,
            Self::RenewCertificates(_) | Self::ReloadTokens => Checks::Restart,
            // These actions stop etcd on purpose.
            Self::StopEtcd
            | Self::SetAside
            | Self::RestoreBackup
            | Self::ResetEtcd
            | Self::TakeAuthorities => Checks::Lease,
            Self::Record(_)
            | Self::DeleteNodes(_)
            | Self::TestBackup
            | Self::SendBackup
            | Self::WriteEncryptionKeys
            | Self::StageAuthorities(_)
            | Self::CopyAuthorities(_)
            | Self::StartK0s
            | Self::RenewKubelet
            | Self::PublishAuthorities
            | Self::DeleteStagedAuthorities
            | Self::ReplaceServerToken
            | Self::WriteServerToken
            | Self::WriteSecrets
            | Self::RevokeDeployKey
            | Self::ForgetSecrets(_) => Checks::Lease,
        }
    }
}

/// What happens to a running step when the user stops the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnStop {
    /// Abandoning the step would waste an installation, roll back a good system, or leave a node cordoned.
    Finish,
    /// The step may wait for something that never happens, and the next run simply repeats it.
    Abandon,
}

/// Steps that serve the same end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the table shows the members of each")]
pub enum Group {
    Install,
    Join,
    Move,
    System,
    Check,
    Leave,
    Other,
}

/// Defines the kinds from their rows. `(machine)` marks a kind whose effect has a field of that name, and `[]` means `None`.
macro_rules! kinds {
    ($(
        $kind:ident $(($machine:ident))? $name:literal $verb:literal $lane:ident $workloads:ident $checks:ident $on_stop:ident $group:ident
        [$($phase:ident)?] [$($during:ident)?] [$($after:ident)?] $hooks:expr;
    )*) => {
        /// The kind of an effect: used in ids of steps and to count failures.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "kebab-case")]
        #[expect(missing_docs, reason = "each is the effect of the same name")]
        pub enum EffectKind {
            $($kind,)*
        }

        impl EffectKind {
            /// The facts about this kind.
            pub fn row(self) -> &'static KindRow {
                match self {
                    $(Self::$kind => const {
                        &KindRow {
                            name: $name,
                            verb: $verb,
                            lane: Lane::$lane,
                            workloads: Workloads::$workloads,
                            checks: Checks::$checks,
                            on_stop: OnStop::$on_stop,
                            group: Group::$group,
                            phase: kinds!(@option $(phase_name::$phase)?),
                            stage_during: kinds!(@option $(Stage::$during)?),
                            stage_after: kinds!(@option $(Stage::$after)?),
                            hooks: &$hooks,
                        }
                    },)*
                }
            }
        }

        impl Effect {
            /// The kind of this effect.
            pub fn kind(&self) -> EffectKind {
                match self {
                    $(Self::$kind { .. } => EffectKind::$kind,)*
                    // A unit may be k3s itself, so every rule that protects etcd from restarts applies.
                    Self::RestartUnits { .. } => EffectKind::Restart,
                }
            }

            /// The machine that the effect changes; `None` if the effect concerns the cluster as a whole.
            pub fn machine(&self) -> Option<&MachineName> {
                match self {
                    $(Self::$kind { $($machine,)? .. } => kinds!(@machine $($machine)?),)*
                    Self::RestartUnits { machine, .. } => Some(machine),
                }
            }
        }
    };
    (@option) => { None };
    (@option $value:expr) => { Some($value) };
    (@machine) => { None };
    (@machine $field:ident) => { $field.into() };
}

kinds! {
    // kind                    name                 verb                         lane    workloads checks  on stop group   phase          stage during   stage after   hooks
    GenerateSecrets            "generate-secrets"   "generate secrets on"        Free    Keep      None    Finish  Other   [PRE]          []             []            [];
    PlanMachines               "plan-machines"      "plan machines on"           Free    Keep      None    Finish  Install [PROVISIONING] []             []            [];
    ApplyMachines              "apply-machines"     "apply machines on"          Free    Keep      Lease   Finish  Install [PROVISIONING] []             []            [];
    StartMachine(machine)      "start-machine"      "start"                      Install Keep      Lease   Finish  Install [PROVISIONING] [Provisioning] []            [];
    DeleteMachine(machine)     "delete-machine"     "delete machine on"          Free    Keep      Lease   Finish  Leave   []             []             []            [];
    ElectFirstServer(machine)  "elect-first-server" "elect first server on"      Free    Keep      Lease   Finish  Other   [KUBERNETES]   []             []            [];
    Install(machine)           "install"            "install"                    Install Keep      Lease   Finish  Install [PROVISIONING] [Provisioning] [Provisioned] [Before(Provision)];
    Adopt(machine)             "adopt"              "adopt"                      Free    Keep      Lease   Finish  Install [PROVISIONING] [Provisioning] [Provisioned] [Before(Provision)];
    WriteMembership(machine)   "write-membership"   "write membership on"        Free    Keep      Lease   Finish  Other   [KUBERNETES]   []             []            [];
    WriteSecretFiles(machine)  "write-secret-files" "write secret files on"      Free    Keep      Lease   Finish  Other   [KUBERNETES]   []             []            [];
    Init(machine)              "init"               "init"                       Join    Keep      Lease   Finish  Join    [KUBERNETES]   [Joining]      [Joined]      [After(Provision), Before(Join)];
    Join(machine)              "join"               "join"                       Join    Keep      Lease   Abandon Join    [KUBERNETES]   [Joining]      [Joined]      [After(Provision), Before(Join)];
    Build(machine)             "build"              "build the systems of"       Build   Keep      None    Abandon System  [KUBERNETES]   []             []            [];
    Copy(machine)              "copy"               "copy the systems to"        Copy    Keep      None    Abandon System  [KUBERNETES]   []             []            [];
    Cordon(machine)            "cordon"             "cordon"                     Free    Interrupt Stop    Finish  Move    [KUBERNETES]   [Updating]     []            [After(Join), Before(Drain)];
    Drain(machine)             "drain"              "drain"                      Free    Interrupt Cordon  Finish  Move    [KUBERNETES]   [Updating]     []            [After(Join), Before(Drain)];
    WatchWorkloads(machine)    "watch-workloads"    "watch the workloads of"     Free    Keep      Lease   Finish  Move    []             []             []            [];
    UnwatchWorkloads           "unwatch-workloads"  "stop watching workloads on" Free    Keep      Lease   Finish  Move    []             []             []            [];
    ReleaseAddress(machine)    "release-address"    "move the API address from"  Free    Keep      Lease   Finish  Move    []             []             []            [];
    UpgradeComponents(machine) "upgrade-components" "upgrade components on"      Free    Interrupt Stop    Finish  System  [KUBERNETES]   [Updating]     []            [];
    Switch(machine)            "switch"             "switch"                     Free    Keep      Stop    Finish  System  [KUBERNETES]   [Updating]     []            [After(Join), After(Update), Before(Update), After(Drain)];
    Confirm(machine)           "confirm"            "confirm"                    Free    Keep      Lease   Finish  System  []             []             []            [];
    CheckGates(machine)        "check-gates"        "check the health of"        Free    Keep      None    Finish  Check   []             []             [Ready]       [];
    Rollback(machine)          "rollback"           "rollback"                   Free    Keep      Stop    Finish  System  []             [Updating]     []            [];
    Uncordon(machine)          "uncordon"           "uncordon"                   Free    Keep      Lease   Finish  Move    []             []             []            [];
    Restart(machine)           "restart"            "restart"                    Free    Keep      Restart Abandon Other   []             []             []            [];
    LeaveEtcd(machine)         "leave-etcd"         "leave etcd on"              Free    Interrupt Remove  Finish  Leave   []             [Deleting]     []            [After(Drain)];
    Clean(machine)             "clean"              "clean"                      Free    Interrupt Remove  Finish  Leave   []             []             []            [After(Drain)];
    DeleteNode(machine)        "delete-node"        "delete node on"             Free    Interrupt Lease   Finish  Leave   []             [Deleting]     []            [];
    Forget(machine)            "forget"             "record the removal of"      Free    Keep      Lease   Finish  Leave   []             []             [Gone]        [After(Delete)];
    SetMetadata(machine)       "set-metadata"       "update the Node objects of" Free    Keep      Lease   Finish  Other   [KUBERNETES]   []             []            [];
    FetchKubeconfig            "fetch-kubeconfig"   "fetch kubeconfig on"        Free    Keep      None    Finish  Other   [KUBERNETES]   []             []            [];
    InstallPlatform            "install-platform"   "install platform on"        Free    Keep      Lease   Finish  Other   [COZYSTACK]    []             []            [];
    ApplyObjects               "apply-objects"      "apply objects on"           Free    Keep      Lease   Finish  Other   [KUBERNETES]   []             []            [];
    Replicate                  "replicate"          "replicate on"               Free    Keep      Lease   Finish  Other   [KUBERNETES]   []             []            [];
    ShareSecretsKey            "share-secrets-key"  "share the Secrets key on"   Free    Keep      Lease   Finish  Other   [KUBERNETES]   []             []            [];
    EncryptSecrets             "encrypt-secrets"    "encrypt Secrets on"         Free    Keep      Lease   Abandon Other   [KUBERNETES]   []             []            [];
    DeleteObjects              "delete-objects"     "delete objects on"          Free    Interrupt Lease   Finish  Other   [KUBERNETES]   []             []            [];
    RunScript(machine)         "script"             "script"                     Script  Keep      Lease   Finish  Other   []             []             []            [];
    BackUp                     "back-up"            "back up on"                 Free    Keep      None    Abandon Other   []             []             []            [];
    CheckBackup                "check-backup"       "check backup on"            Free    Keep      None    Abandon Other   []             []             []            [];
    Defragment(machine)        "defragment"         "defragment"                 Free    Keep      Restart Finish  Other   []             []             []            [];
    Reboot(machine)            "reboot"             "reboot"                     Free    Interrupt Stop    Finish  Other   []             [Updating]     []            [];
    PowerOff(machine)          "power-off"          "power off"                  Free    Interrupt Stop    Finish  Other   []             []             []            [];
    BeginShutdown              "begin-shutdown"     "begin shutdown on"          Free    Keep      Lease   Finish  Other   []             []             []            [];
    EndShutdown                "end-shutdown"       "end shutdown on"            Free    Keep      Lease   Finish  Other   []             []             []            [];
    EnrolDisks(machine)        "enrol-disks"        "enrol disks on"             Free    Keep      Lease   Finish  Other   []             []             []            [];
    FormatDataDisks(machine)   "format-data-disks"  "format data disks on"       Free    Keep      Lease   Finish  System  []             []             []            [];
    Unlock(machine)            "unlock"             "unlock"                     Free    Keep      Lease   Finish  Other   []             []             []            [];
    PowerOn(machine)           "power-on"           "power on"                   Free    Keep      Lease   Finish  Other   []             []             []            [];
    PowerCycle(machine)        "power-cycle"        "power-cycle"                Free    Interrupt Restart Finish  Other   []             []             []            [];
    CheckPower(machine)        "check-power"        "check the power of"         Free    Keep      Lease   Abandon Other   []             []             []            [];
    ReturnToService(machine)   "return-to-service"  "return to service"          Free    Keep      Lease   Finish  Other   []             []             []            [];
    Pause(machine)             "pause"              "pause"                      Free    Keep      Lease   Finish  Other   []             []             []            [];
    Procedure(machine)         "procedure"          "procedure"                  Free    Keep      Lease   Abandon Other   []             []             []            [];
}

impl EffectKind {
    /// Its name in step ids, reports and JSON.
    pub fn as_str(self) -> &'static str {
        self.row().name
    }
}

impl std::fmt::Display for EffectKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

#[test]
fn both_published_names_of_a_script_step_stay() {
    assert_eq!(EffectKind::RunScript.as_str(), "script");
    assert_eq!(serde_json::json!(EffectKind::RunScript), "run-script");
}
