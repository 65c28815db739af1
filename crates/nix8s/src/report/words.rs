//! Descriptions of effects, risks and causes.

use nix8s_core::model::Action;
use nix8s_core::model::EraseScope;
use nix8s_core::model::List;
use nix8s_core::model::Provisioner;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::created::ResourceAction;
use nix8s_core::model::created::ResourceChange;
use nix8s_core::planner::plan::Step;
use nix8s_core::secret::Secret;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::ProcedureAction;
use nix8s_core::secret::procedure::ProcedureStage;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::MetadataPatch;
use nix8s_core::state::effect::Stage;
use nix8s_core::state::observed::MANAGED_ANNOTATION;
use nix8s_core::value::size::format_duration;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
pub use crate::report::names::format_sentence_list;
use crate::report::names::pluralise;
use crate::report::objects;

/// The effect of a risk on running workloads.
pub fn describe_risk(risk: Risk) -> &'static str {
    match risk {
        Risk::None => "no interruption",
        Risk::Interrupts => "interrupts",
        Risk::Removes => "removes",
        Risk::Erases => "erases data",
    }
}

/// The symbol of a risk, in its colour.
pub fn render_risk_symbol(risk: Risk, paint: Paint) -> String {
    match risk {
        Risk::None => paint.green("+"),
        Risk::Interrupts => paint.yellow("~"),
        Risk::Removes => paint.yellow("-"),
        Risk::Erases => paint.red("!"),
    }
}

/// The reason for a step, in parentheses after a space. An obvious reason is shown only with `-v`.
pub fn format_purpose(step: &Step, detail: Detail, paint: Paint) -> String {
    if step.purpose.is_obvious() && detail != Detail::Verbose {
        return String::new();
    }
    format!(" {}", paint.dim(format_args!("({})", escape_controls(&step.purpose.to_string()))))
}

/// A kind of step as a verb: `join`, `check health`.
pub fn describe_effect_kind(kind: EffectKind) -> String {
    match kind {
        // The kind's own name comes from the configuration key `gates`.
        EffectKind::CheckGates => "check health".to_owned(),
        _ => kind.as_str().replace('-', " "),
    }
}

/// What an effect does, without its machine: `join as worker via cp1`.
pub fn describe_effect(effect: &Effect) -> String {
    match effect {
        Effect::GenerateSecrets { missing } => format!("generate {}", describe_secrets(missing.iter())),
        Effect::ElectFirstServer { .. } => "select as the first control plane".to_owned(),
        Effect::Install { provisioner, version, scope, remote, .. } => format!(
            "install NixOS with Kubernetes {version}{}{}{}",
            if *provisioner == Provisioner::NixosAnywhere {
                String::new()
            } else {
                format!(" by {}", provisioner.as_str())
            },
            if *remote { ", built on the machine" } else { "" },
            format_erase_suffix(*scope)
        ),
        Effect::Adopt { .. } => "adopt the installed NixOS".to_owned(),
        Effect::WriteMembership { .. } => "write the addresses of the cluster's members".to_owned(),
        Effect::Init { .. } => "initialise the cluster".to_owned(),
        Effect::Join { role, via, .. } => format!("join as {role} via {via}"),
        Effect::Build { version, remote, .. } => {
            let place = if *remote { "the machine" } else { "this computer" };
            format!("build the system with Kubernetes {version} on {place}")
        }
        Effect::Copy { .. } => "copy the system".to_owned(),
        Effect::Cordon { .. } => "cordon".to_owned(),
        Effect::Drain { timeout, delete, .. } => {
            let forced: String =
                delete.iter().map(|name| format!(", overriding the budget of {name}")).collect();
            format!("drain with a {} timeout{forced}", format_duration(*timeout))
        }
        Effect::WatchWorkloads { ready, .. } => format!("watch {}", pluralise(ready.len(), "workload")),
        Effect::UnwatchWorkloads { .. } => "stop watching the workloads".to_owned(),
        Effect::ReleaseAddress { .. } => "hand the API address over".to_owned(),
        Effect::CheckPower { .. } => "mark as out of service, if the BMC reports that it is off".to_owned(),
        Effect::ShareSecretsKey { .. } => "give the control planes a key for Secrets".to_owned(),
        Effect::EncryptSecrets { .. } => "encrypt all Secrets".to_owned(),
        Effect::Replicate { deployment, replicas: 1 } => format!("run 1 pod of {deployment}"),
        Effect::Replicate { deployment, replicas } => {
            format!("run {deployment} on {replicas} machines, with a disruption budget")
        }
        Effect::Pause { .. } => "cordon the paused machine again".to_owned(),
        Effect::ReturnToService { .. } => "remove the out-of-service taint".to_owned(),
        Effect::UpgradeComponents { version, .. } => {
            format!("upgrade the kubeadm components to {version}")
        }
        Effect::Switch { action: Action::Switch, .. } => "switch to the new system".to_owned(),
        Effect::Switch { action: Action::Boot, .. } => "select the new system for the next boot".to_owned(),
        Effect::Switch { action: Action::Test, .. } => {
            "switch to the new system until the next reboot".to_owned()
        }
        Effect::Confirm { .. } => "confirm the new system".to_owned(),
        Effect::CheckGates { .. } => "run health checks".to_owned(),
        Effect::Rollback { .. } => "roll back to the previous system".to_owned(),
        Effect::Uncordon { .. } => "uncordon".to_owned(),
        Effect::WriteSecretFiles { digest: Some(_), .. } => "write secret files".to_owned(),
        Effect::WriteSecretFiles { digest: None, .. } => "delete secret files".to_owned(),
        Effect::RestartUnits { units, .. } => format!("restart {}", units.join(", ")),
        Effect::Restart { renew: true, .. } => "renew the certificates".to_owned(),
        Effect::Restart { .. } => "restart Kubernetes".to_owned(),
        Effect::LeaveEtcd { via, .. } => format!("leave etcd via {via}"),
        Effect::Clean { .. } => "remove Kubernetes and its state".to_owned(),
        Effect::DeleteNode { .. } => "delete the Node object".to_owned(),
        Effect::Forget { tombstone: true, .. } => "record the removal of the old machine".to_owned(),
        Effect::Forget { tombstone: false, .. } => "delete the records of the machine".to_owned(),
        Effect::SetMetadata { patch, .. } => describe_metadata_patch(patch),
        Effect::FetchKubeconfig { via } => format!("fetch an admin kubeconfig from {via}"),
        Effect::InstallPlatform { platform, version } => format!("install {platform} {version}"),
        Effect::RunScript { script, .. } => format!("run the script {script}"),
        Effect::ApplyObjects { set, changes, method, .. } => objects::describe_apply(set, changes, method),
        Effect::DeleteObjects { set, objects, stay, ends } => {
            objects::describe_deletion(set, objects, stay, *ends)
        }
        Effect::Reboot { .. } => "reboot".to_owned(),
        Effect::PowerOff { .. } => "shut down".to_owned(),
        Effect::PowerOn { netboot: true, .. } => "switch on, and boot from the network once".to_owned(),
        Effect::PowerOn { netboot: false, .. } => "switch on".to_owned(),
        Effect::PowerCycle { .. } => "power-cycle through the BMC".to_owned(),
        Effect::FormatDataDisks { disks, .. } => {
            format!("format {}", nix8s_core::value::List::new(disks.iter().map(|new| &new.disk)))
        }
        Effect::EnrolDisks { finish: false, .. } => "enrol and test the disk keys".to_owned(),
        Effect::EnrolDisks { finish: true, .. } => {
            "remove all other unlock methods from the disks".to_owned()
        }
        Effect::Unlock { .. } => "unlock the disks over SSH".to_owned(),
        Effect::BeginShutdown => "record that the cluster is shut down".to_owned(),
        Effect::EndShutdown => "record that the cluster is starting".to_owned(),
        Effect::Defragment { .. } => "defragment etcd".to_owned(),
        Effect::Procedure { action, .. } => describe_action(action),
        Effect::BackUp { via } => format!("back up the cluster from {via}"),
        Effect::PlanMachines { machines, .. } => {
            format!("ask Terraform what it would change for {}", pluralise(machines.len(), "machine"))
        }
        Effect::ApplyMachines { changes, .. } => describe_terraform_changes(changes),
        Effect::StartMachine { .. } => "create or start the virtual machine".to_owned(),
        Effect::DeleteMachine { .. } => "destroy the virtual machine and its disks".to_owned(),
        Effect::CheckBackup => "check that the newest backup can be restored".to_owned(),
    }
}

fn describe_action(action: &ProcedureAction) -> String {
    match action {
        ProcedureAction::Record(record) => match record.stage {
            ProcedureStage::Begun => format!("record that a {} has begun", record.noun()),
            ProcedureStage::Committed if record.rotates.is_some() => {
                "record that the new credentials exist".to_owned()
            }
            ProcedureStage::Committed => format!("record that the cluster has restarted on {}", record.on),
            ProcedureStage::Finished => format!("record that the {} has ended", record.noun()),
        },
        ProcedureAction::StopEtcd => "stop etcd".to_owned(),
        ProcedureAction::SetAside => "remove Kubernetes, and keep a copy of the etcd data".to_owned(),
        ProcedureAction::RestoreBackup => "restore the cluster from the backup".to_owned(),
        ProcedureAction::ResetEtcd => "restart etcd as a single-member cluster".to_owned(),
        ProcedureAction::AwaitAddress => "wait until the Node has the machine's address".to_owned(),
        ProcedureAction::TestBackup => "test the backup in a temporary directory".to_owned(),
        ProcedureAction::SendBackup => "copy the backup".to_owned(),
        ProcedureAction::WriteEncryptionKeys => "write the encryption keys of the backup".to_owned(),
        ProcedureAction::FetchKubeconfig => "fetch the kubeconfig".to_owned(),
        ProcedureAction::StageAuthorities(Goal::New) => "prepare the new CAs".to_owned(),
        ProcedureAction::StageAuthorities(Goal::NewAlone) => "prepare the removal of the old CAs".to_owned(),
        ProcedureAction::TakeAuthorities => "stop k0s, and replace its CAs".to_owned(),
        ProcedureAction::StartK0s => "start k0s".to_owned(),
        ProcedureAction::RenewCertificates(_) => "restart Kubernetes with new certificates".to_owned(),
        ProcedureAction::RenewKubelet => "renew the kubelet's certificate".to_owned(),
        ProcedureAction::CheckHealth(_) => "check health".to_owned(),
        ProcedureAction::PublishAuthorities => "publish the CAs in the cluster".to_owned(),
        ProcedureAction::DeleteStagedAuthorities => "delete the temporary copy of the CAs".to_owned(),
        ProcedureAction::ReplaceServerToken => "replace the server token in the datastore".to_owned(),
        ProcedureAction::WriteServerToken => "write the server token".to_owned(),
        ProcedureAction::WriteSecrets => "write the keys and tokens".to_owned(),
        ProcedureAction::ReloadTokens => "restart k3s with the current tokens".to_owned(),
        ProcedureAction::RevokeDeployKey => "revoke the previous deploy key".to_owned(),
        ProcedureAction::CopyAuthorities(source) => format!("copy the prepared CAs from {source}"),
        ProcedureAction::ForgetSecrets(secrets) => {
            format!("delete {} from the project's secrets file", pluralise(secrets.len(), "previous value"))
        }
        ProcedureAction::DeleteNodes(nodes) => {
            format!("delete the Node objects of {}", nodes.iter().collect::<List>())
        }
    }
}

/// The system of an effect, shortened to the few characters that distinguish systems.
pub fn abbreviate_system(effect: &Effect) -> Option<&str> {
    match effect {
        Effect::Install { system, .. }
        | Effect::Build { system, .. }
        | Effect::Copy { system, .. }
        | Effect::Switch { system, .. }
        | Effect::Confirm { system, .. }
        | Effect::Rollback { to: system, .. } => Some(system.short()),
        _ => None,
    }
}

/// What Terraform changes: machines by name, and other resources by their address.
fn describe_terraform_changes(changes: &[ResourceChange]) -> String {
    let verbs = [
        (ResourceAction::Create, "create"),
        (ResourceAction::Update, "change"),
        (ResourceAction::Replace, "destroy and create again"),
        (ResourceAction::Delete, "destroy"),
    ];
    let part = |(does, verb): (ResourceAction, &str)| {
        let names = changes.iter().filter(|change| change.does == does);
        let mut names: Vec<String> = names
            .map(|change| change.machine.as_ref().map_or_else(|| change.address.clone(), ToString::to_string))
            .collect();
        names.dedup();
        (!names.is_empty()).then(|| format!("{verb} {}", format_sentence_list(&names)))
    };
    let parts: Vec<String> = verbs.into_iter().filter_map(part).collect();
    match parts.as_slice() {
        [] => "let Terraform record the addresses of the machines".to_owned(),
        parts => format!("let Terraform {}", parts.join(", ")),
    }
}

/// Describes the disks that a scope allows nix8s to erase.
pub fn describe_erase_scope(scope: EraseScope) -> &'static str {
    match scope {
        EraseScope::System => "its system and etcd disks",
        EraseScope::Foreign => "its system and etcd disks, with everything on them,",
        EraseScope::All => "all of its disks, data disks too,",
    }
}

fn format_erase_suffix(scope: EraseScope) -> &'static str {
    match scope {
        EraseScope::System => "",
        EraseScope::Foreign => ", erasing its system and etcd disks with everything on them",
        EraseScope::All => ", erasing all of its disks, data disks too",
    }
}

fn describe_secrets<'a>(missing: impl Iterator<Item = &'a Secret>) -> String {
    let (mut words, mut keys, mut recovery) = (Vec::new(), 0, 0);
    for secret in missing {
        match secret {
            Secret::Token => words.push("the server token".to_owned()),
            Secret::AgentToken => words.push("the agent token".to_owned()),
            Secret::DeployKey => words.push("the deploy key".to_owned()),
            Secret::HostKey(_) | Secret::InitrdKey(_) => keys += 1,
            Secret::RecoveryKey(_) => recovery += 1,
        }
    }
    if keys > 0 {
        words.push(pluralise(keys, "SSH host key"));
    }
    if recovery > 0 {
        words.push(pluralise(recovery, "disk recovery key"));
    }
    format_sentence_list(&words)
}

fn describe_metadata_patch(patch: &MetadataPatch) -> String {
    let mut words = Vec::new();
    for (noun, changes) in [("label", &patch.labels), ("annotation", &patch.annotations)] {
        // nix8s's own annotation is not part of the requested changes.
        let user_changes = changes.iter().filter(|(key, _)| *key != MANAGED_ANNOTATION);
        let (set, gone): (Vec<_>, Vec<_>) = user_changes.partition(|(_, value)| value.is_some());
        let named = |verb: &str, list: Vec<(&String, &Option<String>)>| {
            let keys: Vec<&str> = list.iter().map(|(key, _)| key.as_str()).collect();
            let plural = if keys.len() == 1 { "" } else { "s" };
            (!keys.is_empty()).then(|| format!("{verb} {noun}{plural} {}", keys.join(", ")))
        };
        words.extend(named("set", set));
        words.extend(named("remove", gone));
    }
    for (verb, taints) in [("add", &patch.add_taints), ("remove", &patch.remove_taints)] {
        let taints: Vec<&str> = taints.iter().map(String::as_str).collect();
        if !taints.is_empty() {
            words.push(format!(
                "{verb} taint{} {}",
                if taints.len() == 1 { "" } else { "s" },
                taints.join(", ")
            ));
        }
    }
    if words.is_empty() {
        "record the labels, taints and annotations that nix8s manages".to_owned()
    } else {
        words.join("; ")
    }
}

/// Whether a machine's stage is good, bad or in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StageCategory {
    /// The desired state.
    Good,
    /// The user may have to check the machine.
    Bad,
    /// In progress.
    UnderWay,
}

/// The category of a stage, for colours.
pub fn classify_stage(stage: Stage) -> StageCategory {
    match stage {
        Stage::Ready => StageCategory::Good,
        Stage::Error | Stage::Stale => StageCategory::Bad,
        Stage::Pending
        | Stage::Discovered
        | Stage::Provisioning
        | Stage::Provisioned
        | Stage::Joining
        | Stage::Joined
        | Stage::Updating
        | Stage::Draining
        | Stage::Deleting
        | Stage::Gone => StageCategory::UnderWay,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn secrets_are_named_and_host_keys_counted() {
        let key = |name: &str| Secret::HostKey(name.parse().unwrap());
        let missing = BTreeSet::from([Secret::Token, Secret::AgentToken, key("w1"), key("w2")]);
        let words = describe_effect(&Effect::GenerateSecrets { missing });
        assert_eq!(words, "generate the server token, the agent token and 2 SSH host keys");
    }

    #[test]
    fn metadata_changes_list_what_is_set_and_removed() {
        let patch = MetadataPatch {
            labels: BTreeMap::from([("a".into(), Some("1".into())), ("b".into(), None)]),
            annotations: BTreeMap::new(),
            add_taints: BTreeSet::from(["gpu:NoSchedule".into()]),
            remove_taints: BTreeSet::new(),
        };
        assert_eq!(describe_metadata_patch(&patch), "set label a; remove label b; add taint gpu:NoSchedule");
    }
}
