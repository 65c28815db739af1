//! The documents that `-o json` prints, and the commands that print them. The fields are a stable interface: a field may be added,
//! but an existing field keeps its name and its type.

pub mod backups;
pub mod clusters;
pub mod machines;
pub mod project;
pub mod secrets;

use nix8s_core::state::observed::KubeconfigSeen;
use nix8s_core::tool;

use crate::output::Document;
use crate::report::drill::DrillReport;
use crate::report::json::Message;
use crate::report::json::RequestOutput;

/// The commands that pass on the output of another program, or print a log. They refuse `-o json`.
const WITHOUT_JSON: [&str; 5] = ["ssh", "logs", "hive build", "hive deploy", "operator run"];

/// The commands that print JSON whose format another project defines, or that run another command of nix8s.
#[cfg(test)]
const WITH_FOREIGN_JSON: [&str; 4] = ["config schema", "monitoring", "operator manifests", "operator exec"];

/// Whether a command refuses `-o json`.
pub fn refuses_json(command: &str) -> bool {
    WITHOUT_JSON.contains(&command)
}

/// Whether a command, perhaps with one of its flags, has no result but its success and its text.
pub fn may_print_done(command: &str) -> bool {
    <project::DoneOutput<'_>>::COMMANDS.iter().any(|declared| strip_flag(declared) == command)
}

fn strip_flag(declared: &str) -> &str {
    declared.split_once(" --").map_or(declared, |(command, _)| command)
}

/// Makes each type printable and adds it to the schema, so that neither can be forgotten.
macro_rules! documents {
    ($(sorted_keys = $sorted:literal { $($type:ty: [$($command:literal),+],)+ })+) => {
        $($(impl Document for $type {
            const HAS_SORTED_KEYS: bool = $sorted;
            const COMMANDS: &'static [&'static str] = &[$($command),+];
        })+)+

        /// Each command that prints a document, with the flag that selects the document, if any.
        #[cfg(test)]
        const DECLARED: &[&str] = &[$($($($command,)+)+)+];

        /// Adds all documents to a schema. Returns each command with a reference to its document.
        #[cfg(test)]
        pub fn add_documents(generator: &mut schemars::SchemaGenerator) -> Vec<(&'static str, schemars::Schema)> {
            vec![$($($(($command, generator.subschema_for::<$type>()),)+)+)+]
        }
    };
}

documents! {
    sorted_keys = true {
        Message<'_>: [
            "apply", "run", "destroy", "restore", "recover", "certs rotate", "secrets deliver --cancel",
            "lima up", "pxe serve", "status --watch", "reboot", "shutdown", "start", "rollback",
            "node rebuild --now"
        ],
        RequestOutput<'_>: [
            "node delete", "node undelete", "node drain", "node undrain", "node out-of-service", "node accept", "node replace",
            "node rebuild", "node reinstall", "node retry", "certs renew", "reboot --later",
            "reboot --cancel", "node rebuild --now"
        ],
        project::DoneOutput<'_>: [
            "secrets set", "secrets remove", "secrets edit", "rollback --cancel", "operator chart", "update",
            "state push", "state clean", "pxe settings", "pxe images", "completions", "man", "run --unit",
            "pxe serve --unit"
        ],
        backups::BackupListOutput<'_>: ["backup list"],
        backups::BackupShowOutput<'_>: ["backup show"],
        backups::BackupCheckOutput<'_>: ["backup check"],
        clusters::RehearseOutput<'_>: ["rehearse"],
        clusters::PlanOutput: ["plan"],
        clusters::StatusOutput<'_>: ["status"],
        clusters::ProbeOutput<'_>: ["status --probe"],
        clusters::ReportOutput<'_>: ["report"],
        clusters::GraphOutput<'_>: ["graph"],
        clusters::DoctorOutput<'_>: ["doctor"],
        clusters::KubeconfigOutput<'_>: ["kubeconfig"],
        clusters::ImagesOutput<'_>: ["images"],
        clusters::BundleOutput<'_>: ["bundle create", "bundle load"],
        clusters::RollbackListOutput<'_>: ["rollback --list"],
        clusters::ResetOutput<'_>: ["reset"],
        clusters::MigrateOutput<'_>: ["state migrate"],
        clusters::SupportOutput<'_>: ["support"],
        clusters::OperatorPlanOutput<'_>: ["operator plan"],
        machines::NodeAddOutput<'_>: ["node add"],
        machines::NodeApproveOutput<'_>: ["node approve"],
        machines::IsoOutput<'_>: ["iso build"],
        machines::NodeListOutput<'_>: ["node list"],
        machines::NodeShowOutput<'_>: ["node show"],
        machines::HardwareOutput<'_>: ["node hardware"],
        machines::ExecOutput<'_>: ["exec"],
        machines::DiscoverOutput<'_>: ["discover"],
        machines::LimaDownOutput: ["lima down"],
        machines::LimaStatusOutput<'_>: ["lima status"],
        machines::SimulateOutput<'_>: ["simulate"],
        machines::NewMachineOutput: ["simulate new-machine"],
        project::InitOutput<'_>: ["init"],
        project::ValidateOutput<'_>: ["validate"],
        project::ConfigShowOutput<'_>: ["config show"],
        project::ConfigExportOutput<'_>: ["config export"],
        project::ConfigImportOutput<'_>: ["config import"],
        project::ExplainOutput<'_>: ["explain"],
        project::VersionOutput<'_>: ["version"],
        secrets::SecretsGenerateOutput<'_>: ["secrets generate"],
        secrets::SecretsRotateOutput<'_>: ["secrets rotate"],
        secrets::SecretsShowOutput<'_>: ["secrets show"],
        secrets::DeliveryOutput<'_>: ["secrets deliver"],
        secrets::DeliveryPlanOutput<'_>: ["secrets deliver --plan"],
        secrets::CertsCheckOutput<'_>: ["certs check"],
    }
    sorted_keys = false {
        clusters::EventLine<'_>: ["events"],
        DrillReport: ["rehearse --lose"],
        KubeconfigSeen: ["kubeconfig --check"],
        backups::BackupNowOutput<'_>: ["backup now"],
        tool::objects::Printed: ["objects"],
        tool::secrets::Checked: ["secrets check"],
    }
}

/// Only nix8s itself reads the output of `doctor --knock`, so the schema leaves it out.
impl Document for tool::reachability::Reachability {
    const HAS_SORTED_KEYS: bool = false;
    const COMMANDS: &'static [&'static str] = &[];
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;

    use super::*;

    fn list_commands(command: &clap::Command, above: &str) -> Vec<String> {
        let visible = command.get_subcommands().filter(|below| !below.is_hide_set());
        visible
            .flat_map(|below| match format!("{above}{}", below.get_name()) {
                name if below.has_subcommands() => list_commands(below, &format!("{name} ")),
                name => vec![name],
            })
            .collect()
    }

    #[test]
    fn every_command_declares_what_it_prints_as_json() {
        let declared = DECLARED.iter().chain(&WITHOUT_JSON).chain(&WITH_FOREIGN_JSON);
        let declared: BTreeSet<&str> = declared.map(|declared| strip_flag(declared)).collect();
        let commands = list_commands(&crate::cli::arguments::Cli::command(), "");
        // A group of commands may have one row.
        let find_row = |command: &String| {
            let group = command.split(' ').next();
            declared.get(command.as_str()).or_else(|| declared.get(group?)).copied()
        };
        assert_eq!(commands.iter().find(|command| find_row(command).is_none()), None);
        assert_eq!(commands.iter().filter_map(find_row).collect::<BTreeSet<_>>(), declared);
    }
}
