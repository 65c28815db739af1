//! This computer's records of virtual machines: the addresses that they got, and the digest of their Terraform files.

use std::io;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Fleet;
use nix8s_core::model::Provisioner;
use nix8s_core::model::TerraformFiles;
use nix8s_core::model::Vm;
use nix8s_core::value::digest;
use nix8s_engine::state::created;

use crate::context::Cx;
use crate::context::sources;
use crate::context::state_dir;

/// The fleet with machines at the addresses that Terraform or Lima gave them.
pub fn add_vm_addresses(cx: &Cx<'_>, mut fleet: Fleet) -> Fleet {
    for cluster in fleet.clusters.values_mut().filter(|cluster| has_vm(cluster)) {
        let project = sources::find_project_directory(cx).unwrap_or_default();
        if let Some(terraform) = &mut Arc::make_mut(cluster).terraform
            && let TerraformFiles::Own { dir, digest } = &mut terraform.files
        {
            *digest = hash_terraform_files(&project.join(dir)).ok();
        }
        let state = state_dir::find_state_base(cx.global).ok();
        let state = state
            .map(|base| base.join(state_dir::choose_state_kind(cx.global).directory_name(&cluster.name)));
        let record = state.and_then(|state| created::read_from_directory(&state).ok()).unwrap_or_default();
        if cx.global.simulate {
            assign_simulated_addresses(Arc::make_mut(cluster));
        }
        if let Some(located) = record.apply_addresses(cluster) {
            *cluster = Arc::new(located);
        }
    }
    fleet
}

/// Gives simulated machines that boot over the network an address in the benchmarking range (RFC 2544).
fn assign_simulated_addresses(cluster: &mut Cluster) {
    for (number, machine) in (1..).zip(cluster.machines.values_mut()) {
        let is_unknown = machine.vm.as_ref().is_some_and(|vm| vm.ip.is_none());
        if machine.provisioner == Provisioner::Pxe && is_unknown {
            let ip = IpAddr::from((u32::from(Ipv4Addr::new(198, 18, 0, 0)) + number).to_be_bytes());
            let vm = machine.vm.as_deref().cloned().map(|vm| Arc::new(Vm { ip: Some(ip), ..vm }));
            Arc::make_mut(machine).vm = vm;
        }
    }
}

fn has_vm(cluster: &Cluster) -> bool {
    cluster.machines.values().any(|machine| machine.vm.is_some())
}

/// Hashes the files that Terraform reads in a directory and in its subdirectories, which contain modules.
fn hash_terraform_files(root: &Path) -> io::Result<String> {
    let mut all = String::new();
    let mut left = vec![root.to_owned()];
    while let Some(dir) = left.pop() {
        let mut entries: Vec<_> = std::fs::read_dir(&dir)?.collect::<Result<_, _>>()?;
        entries.sort_by_key(std::fs::DirEntry::file_name);
        for entry in entries {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_read =
                [".tf", ".tofu", ".tf.json", ".tofu.json", ".tfvars", ".tfvars.json", ".tpl", ".tftpl"]
                    .iter()
                    .any(|end| name.ends_with(end));
            // `.terraform` has copies of providers and modules.
            if entry.file_type()?.is_dir() && !name.starts_with('.') {
                left.push(entry.path());
            } else if is_read {
                let path = entry.path();
                all.push_str(&format!(
                    "{} {}\n",
                    path.strip_prefix(root).unwrap_or(&path).display(),
                    digest::sha256_from_reader(std::fs::File::open(&path)?)?
                ));
            }
        }
    }
    Ok(digest::short_sha256(all.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_terraform_are_told_apart_by_what_is_in_them() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        std::fs::create_dir_all(at("modules/vm")).unwrap();
        std::fs::create_dir(at(".terraform")).unwrap();
        std::fs::write(at("modules/vm/main.tf"), "a").unwrap();
        let before = hash_terraform_files(directory.path()).unwrap();
        std::fs::write(at("terraform.tfstate"), "state").unwrap();
        std::fs::write(at(".terraform/copy.tf"), "copy").unwrap();
        assert_eq!(
            hash_terraform_files(directory.path()).unwrap(),
            before,
            "nix8s does not ask again for that"
        );
        std::fs::write(at("modules/vm/main.tf"), "b").unwrap();
        assert_ne!(hash_terraform_files(directory.path()).unwrap(), before);
        let before = hash_terraform_files(directory.path()).unwrap();
        std::fs::rename(at("modules/vm"), at("modules/server")).unwrap();
        assert_ne!(hash_terraform_files(directory.path()).unwrap(), before);
        assert!(hash_terraform_files(&at("nowhere")).is_err());
    }
}
