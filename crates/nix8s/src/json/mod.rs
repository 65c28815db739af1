//! The documents that `-o json` prints, and the commands that print them. The fields are a stable interface: a field may be added,
//! but an existing field keeps its name and its type.

pub mod backups;
pub mod clusters;
pub mod machines;
pub mod project;
pub mod secrets;

use nix8s_core::backup::LastBackup;
use nix8s_core::observed::KubeconfigSeen;
use nix8s_core::tool;

use crate::output::Document;
use crate::report::drill::DrillReport;
use crate::report::json::Message;
use crate::report::json::RequestOutput;

/// Makes each type printable and adds it to the schema, so that neither can be forgotten.
macro_rules! documents {
    ($(sorted_keys = $sorted:literal { $($type:ty: [$($command:literal),+],)+ })+) => {
        $($(impl Document for $type {
            const HAS_SORTED_KEYS: bool = $sorted;
        })+)+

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
            "lima up", "pxe serve", "status --watch", "reboot", "shutdown", "start", "rollback"
        ],
        RequestOutput<'_>: [
            "node delete", "node undelete", "node drain", "node undrain", "node replace",
            "node rebuild", "node reinstall", "node retry", "certs renew", "reboot --later"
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
        LastBackup: ["backup now"],
        tool::objects::Printed: ["objects"],
        tool::secrets::Checked: ["secrets check"],
    }
}

/// Only nix8s itself reads the output of `doctor --knock`, so the schema leaves it out.
impl Document for tool::reachability::Reachability {
    const HAS_SORTED_KEYS: bool = false;
}
