//! Reads `provisioning.terraform` and the settings of virtual machines into the model.

use super::super::get;
use crate::model::Provisioner;
use crate::model::Terraform;
use crate::model::TerraformFiles;
use crate::model::TerraformProgram;
use crate::model::VmSettings;
use crate::value::syntax::json;
use crate::value::syntax::tree::Tree;

/// Reads how Terraform creates machines.
pub fn read_settings(document: &Tree) -> Option<Terraform> {
    let terraform = document.get_path(&["provisioning", "terraform"])?;
    let programs = [("terraform", TerraformProgram::Terraform), ("tofu", TerraformProgram::Tofu)];
    let files = match (get::text(terraform, &["dir"]), get::text(terraform, &["provider"])) {
        (Some(dir), _) => TerraformFiles::Own { dir, digest: None },
        (None, provider) => {
            let backend = terraform.get("backend").map(json::convert_without_nulls);
            TerraformFiles::Written { provider: provider?, backend }
        }
    };
    Some(Terraform { program: get::word(terraform, &["binary"], &programs).unwrap_or_default(), files })
}

/// Reads the settings for the program that creates a machine. The machine's own settings override the shared settings.
pub fn read_vm_settings(document: &Tree, provisioner: Provisioner, machine: &Tree) -> Option<VmSettings> {
    let (shared, own) = match provisioner {
        Provisioner::Terraform => {
            (document.get_path(&["provisioning", "terraform", "defaults"]), "terraform")
        }
        Provisioner::Lima => (document.get_path(&["provisioning", "lima"]), "lima"),
        // A machine whose address is learned at run time is recorded like a virtual machine without settings.
        other => return other.row().learns_address.then(VmSettings::new),
    };
    let entries = shared.into_iter().chain(machine.get(own)).flat_map(Tree::entries);
    let value = |tree| json::convert_without_nulls(tree);
    // The keys that all provisioners share are not settings of the virtual machine.
    let configured =
        entries.filter(|entry| !matches!(&*entry.key, "ssh" | "hardwareConfig") || own == "terraform");
    let configured = configured.filter(|entry| entry.tree.value != crate::value::syntax::tree::Value::Null);
    let mut settings: VmSettings =
        configured.map(|entry| (entry.key.to_string(), value(&entry.tree))).collect();
    if provisioner == Provisioner::Lima {
        let system = get::text(machine, &["system"]);
        settings.extend(system.map(|system| ("system".to_owned(), system.into())));
    }
    Some(settings)
}
