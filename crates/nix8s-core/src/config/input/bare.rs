//! Clusters and machines with default settings, for tests and simulated fleets.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;

use super::DocumentPart;
use super::Source;
use super::load;
use crate::model::Action;
use crate::model::Architecture;
use crate::model::ByHand;
use crate::model::Cluster;
use crate::model::Ha;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::MemberName;
use crate::model::Parts;
use crate::model::Provisioner;
use crate::model::Role;
use crate::model::Ssh;

impl Cluster {
    /// A cluster of these machines; every other setting has its default.
    pub fn with_defaults(name: &str, machines: BTreeMap<MachineName, Arc<Machine>>) -> Self {
        let document = json!({ "clusters": { name: { "version": "1.34", "members": {} } } });
        let bytes = document.to_string().into_bytes();
        let loaded = load(&[Source { name: "nothing".to_owned(), at: DocumentPart::Document, bytes }]);
        let mut clusters = loaded.fleet.expect("a label is the name of a cluster").clusters;
        let cluster = clusters.pop_first().expect("the document has one").1;
        let first = machines.values().find(|machine| machine.role == Role::ControlPlane);
        let first_server = first.map_or_else(|| cluster.ha.first_server.clone(), |first| first.name.clone());
        Self { ha: Ha { first_server, ..cluster.ha.clone() }, machines, ..(*cluster).clone() }
    }
}

impl Machine {
    /// A machine that nixos-anywhere installs, without an address; every other setting has its default.
    pub fn with_defaults(name: MachineName, member: MemberName, role: Role) -> Self {
        Self {
            name,
            member,
            templates: Vec::new(),
            role,
            architecture: Architecture::default(),
            ip: None,
            public_ip: None,
            provisioner: Provisioner::NixosAnywhere,
            skip: false,
            ssh: Ssh::for_root(None),
            mac: None,
            node: Arc::default(),
            disks: Arc::default(),
            install: true,
            disk_key: None,
            encryption: None,
            power: None,
            by_hand: ByHand::default(),
            vm: None,
            hardware: None,
            requirements: Arc::default(),
            action: Action::Switch,
            parts: Arc::default(),
        }
    }
}

impl Parts {
    /// Builds the digests by calling `digest` with the name of each part.
    pub fn from_fn(digest: impl Fn(&str) -> String) -> Self {
        Self {
            kernel: digest("kernel"),
            initrd: digest("initrd"),
            kubernetes: digest("kubernetes"),
            disks: digest("disks"),
            network: digest("network"),
            rest: digest("rest"),
        }
    }
}
