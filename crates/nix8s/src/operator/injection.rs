//! The files that the NICO operator gave to a cluster's flake: `cluster.nix`, the join token and the machines' SSH key.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::claim::Claim;
use nix8s_core::operator::convert;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::tool::nix;

use super::order::Order;
use super::workspace::Workspace;
use crate::context::systems;
use crate::error::CliError;
use crate::git::Repository;

const TOKEN: &str = "join-token";

/// NICO's documentation and its code had different names for the key.
const KEYS: [&str; 2] = ["machine-ssh-private-key", "machine-ssh-key"];

/// A checkout of a cluster's repository.
pub struct Checkout<'a> {
    pub repository: &'a Repository,
    /// The directory with the flake.
    pub place: &'a Path,
}

impl Checkout<'_> {
    /// Renders `cluster.nix`, with the virtual address of the committed file if the resource has no such address.
    pub fn render_cluster_nix(
        &self,
        cluster: &KubernetesCluster,
        claim: &Claim,
        order: &Order,
    ) -> Result<Vec<u8>, CliError> {
        let is_set =
            cluster.spec.configuration.get("cluster").is_some_and(|it| it.pointer("/ha/vip").is_some());
        let committed = self.repository.read_committed_file(self.place, "cluster.nix").unwrap_or_default();
        let vip = if is_set || !committed.contains("vip") {
            None
        } else {
            let doing =
                "could not read the vip in cluster.nix (set spec.configuration.cluster.ha.vip instead)";
            systems::run_nix(&nix::read_vip(&committed), doing)?.parse::<Ipv4Addr>().ok()
        };
        Ok(convert::render_cluster_nix(cluster, claim, &order.machines, vip).into_bytes())
    }

    /// Returns the secret files that a Nix file in the flake's directory refers to. Other secrets are withheld, because Nix copies
    /// these files to its store.
    pub fn list_secret_files(
        &self,
        workspace: &Workspace,
        order: &Order,
    ) -> Result<BTreeMap<String, Vec<u8>>, Refusal> {
        let mut files = BTreeMap::new();
        let is_named = |name: &&str| self.repository.is_imported(self.place, name);
        if let Ok(token) = fs::read(workspace.locate_join_token())
            && is_named(&TOKEN)
        {
            files.insert(TOKEN.to_owned(), token);
        }
        for name in KEYS.into_iter().filter(is_named) {
            let mut keys = order.machines.keys().map(|machine| order.keys.get(machine));
            let shared = keys.next().flatten().filter(|first| keys.all(|key| key == Some(first)));
            let message = format!(
                "the flake reads {name}, so all Machines of the cluster need the same key in sshKeySecretRef"
            );
            let key = shared.ok_or_else(|| Refusal::new("spec.gitRepo", message))?;
            files.insert(name.to_owned(), format!("{}\n", key.expose().trim_end()).into_bytes());
        }
        Ok(files)
    }
}
