//! Every key of a cluster or a machine either takes effect on a running cluster, or is blocked. A new key fails these tests
//! until `ROWS` says how the key takes effect.

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::config::input::load_systems_document;
use nix8s_core::config::input::schema::keys;
use nix8s_core::model::Cluster;
use nix8s_core::state::observed::Foundation;
use nix8s_core::value::digest::short_sha256;
use serde_json::Value;
use serde_json::json;

/// How a change of a key reaches a running cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    /// Machines get a new system.
    Rollout,
    /// The plan is blocked, or waits until the user reinstalls the machine.
    Blocked,
    /// kubeadm cannot change the setting, and other distributions roll it out.
    BlockedWithKubeadm,
    /// nix8s changes Kubernetes objects, files on the machines, or the members.
    Reconciled,
    /// The key configures only nix8s itself, or how a new machine gets its first system.
    Nix8sOnly,
}

use Way::Blocked;
use Way::BlockedWithKubeadm;
use Way::Nix8sOnly;
use Way::Reconciled;
use Way::Rollout;

/// A row covers its key and all keys below it. `machine` is a template or a member. The last column is a value for the key.
#[rustfmt::skip]
const ROWS: &[(&str, Way, &str)] = &[
    ("distribution", Blocked, ""),
    ("version", Rollout, r#""1.35""#),
    ("defaults", Rollout, r#""2026-12""#),
    ("domain", Rollout, r#""example.com""#),
    ("clusterDomain", Blocked, r#""other.local""#),
    ("network.podCidr", Blocked, r#""10.9.0.0/16""#),
    ("network.serviceCidr", Blocked, r#""10.9.0.0/16""#),
    ("network.cni", Blocked, r#""cilium""#),
    ("network.clusterDns", Blocked, r#""10.43.0.9""#),
    ("network.mesh", BlockedWithKubeadm, r#""wireguard""#),
    ("k3s", Rollout, r#"{ "config": { "debug": true } }"#),
    ("kubeadm", Rollout, r#"{ "apiServerAddresses": ["api.example.com"] }"#),
    ("kubeadm.config.encryptionAlgorithm", Blocked, r#""ECDSA-P256""#),
    ("kubeadm.config.JoinConfiguration.nodeRegistration.kubeletExtraArgs", Blocked, r#"[{ "name": "v", "value": "2" }]"#),
    ("k0s", Rollout, r#"{ "disable": ["metrics-server"] }"#),
    // With kubeadm, the plan compares the endpoint with the ConfigMap of the running cluster.
    ("ha.vip", Rollout, r#""10.0.0.8""#),
    ("ha.publicIp", Rollout, r#""198.51.100.8""#),
    ("ha.mode", Rollout, r#""haproxy""#),
    ("ha.interface", Rollout, r#""eno2""#),
    ("ha.port", Rollout, "6443"),
    ("ha.vrrpId", Rollout, "7"),
    ("ha.firstServer", Nix8sOnly, ""),
    ("secrets.file", Nix8sOnly, ""),
    ("secrets.provider", Nix8sOnly, ""),
    ("secrets.recipients", Nix8sOnly, ""),
    ("secrets.token", Nix8sOnly, ""),
    ("secrets.agentToken", Nix8sOnly, ""),
    ("secrets.sshPubKey", Rollout, r#""ssh-ed25519 AAAA""#),
    ("maintenance", Nix8sOnly, ""),
    ("notify", Nix8sOnly, ""),
    ("secrets.encryptionAtRest", Rollout, "true"),
    ("secrets.files", Reconciled, r#"{ "a": { "content": "${secret:a}" } }"#),
    ("pki", Blocked, r#"{ "caCert": "./ca.crt", "caKey": "./ca.key" }"#),
    ("provisioner", Nix8sOnly, ""),
    ("systemsFrom", Nix8sOnly, ""),
    ("build", Nix8sOnly, ""),
    ("upgrade", Nix8sOnly, ""),
    ("gates", Nix8sOnly, ""),
    ("backup", Nix8sOnly, ""),
    ("extraImages", Nix8sOnly, ""),
    ("scripts", Nix8sOnly, ""),
    ("etcd", Rollout, r#"{ "snapshot": { "interval": "6h" } }"#),
    ("registries", Rollout, r#"{ "docker.io": { "mirror": "https://mirror.example.com" } }"#),
    ("proxy", Rollout, r#"{ "url": "http://proxy.example.com:3128" }"#),
    ("oidc", Rollout, r#"{ "issuer": "https://id.example.com", "clientId": "kube" }"#),
    ("audit", Rollout, r#"{ "enable": true }"#),
    // Cozystack brings its own pod network.
    ("cozystack", Blocked, r#"{ "enable": true }"#),
    ("linstor", Rollout, r#"{ "enable": true }"#),
    ("metallb", Rollout, r#"{ "addresses": ["10.0.9.0/24"] }"#),
    ("monitoring", Rollout, r#"{ "enable": true }"#),
    ("localStorage", Reconciled, r#"{ "path": "/srv/volumes" }"#),
    ("helm", Reconciled, r#"{ "charts": { "web": { "chart": "./web" } } }"#),
    ("manifests", Reconciled, r#"{ "resources": { "web": { "file": "./web.yaml" } } }"#),
    ("members.*.node.extends", Nix8sOnly, ""),
    ("members.*.node.role", Reconciled, ""),
    ("members.*.role", Reconciled, ""),
    ("members.*.ip", Reconciled, ""),
    ("members.*.name", Reconciled, ""),
    ("members.*.provisioner", Nix8sOnly, ""),
    ("members.*.skip", Nix8sOnly, ""),
    ("machine.system", Rollout, r#""aarch64-linux""#),
    ("machine.network", Rollout, r#"{ "publicIp": "198.51.100.7" }"#),
    ("machine.install.enable", Nix8sOnly, ""),
    ("machine.install.disk", Nix8sOnly, ""),
    ("machine.install.disks", Blocked, r#"{ "etcd": "/dev/disk/by-id/b" }"#),
    ("machine.install.profile", Blocked, r#""lvm""#),
    ("machine.install.bootSize", Nix8sOnly, ""),
    ("machine.install.swapSize", Blocked, r#""8G""#),
    ("machine.install.rootSize", Blocked, r#""100G""#),
    ("machine.install.filesystem.type", Blocked, r#""xfs""#),
    ("machine.install.filesystem.options", Rollout, r#"["noatime"]"#),
    ("machine.install.encryption", Blocked, r#"{ "keyFile": "./key" }"#),
    ("machine.disko", Blocked, ""),
    ("machine.extensions", Rollout, r#"{ "storage": { "enable": true } }"#),
    ("machine.boot", Rollout, r#"{ "kernelParams": ["quiet"] }"#),
    ("machine.hardware", Rollout, r#"{ "cpu": { "vendor": "amd" } }"#),
    ("machine.profiles", Rollout, r#"["minimal"]"#),
    ("machine.kubernetes", Reconciled, r#"{ "labels": { "rack": "1" } }"#),
    ("machine.k3s", Rollout, r#"{ "extraArgs": ["--debug"] }"#),
    ("machine.kubeadm", Rollout, r#"{ "extraArgs": ["--v=2"] }"#),
    ("machine.k0s", Rollout, r#"{ "extraArgs": ["--debug"] }"#),
    ("machine.nixos", Rollout, r#"{ "services": { "fstrim": { "enable": true } } }"#),
    ("machine.packages", Rollout, r#"["htop"]"#),
    ("machine.nixosModules", Rollout, r#"["./a.nix"]"#),
    ("machine.stateVersion", Rollout, r#""26.05""#),
    ("machine.power", Nix8sOnly, ""),
    ("machine.skipHardwareChecks", Nix8sOnly, ""),
    ("machine.terraform", Reconciled, ""),
    ("machine.lima", Nix8sOnly, ""),
    ("machine.external", Nix8sOnly, ""),
    ("machine.ssh", Rollout, r#"{ "authorizedKeys": ["ssh-ed25519 AAAA"] }"#),
];

const DISTRIBUTIONS: [&str; 3] = ["k3s", "kubeadm", "k0s"];

fn is_at_or_below(path: &str, above: &str) -> bool {
    path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

#[test]
fn every_key_of_a_cluster_or_machine_has_a_row() {
    let current = keys::list_keys().into_iter().filter(|known| known.about.is_some());
    let paths = current.filter_map(|known| {
        let of_machine = ["clusters.*.members.*.node.", "clusters.*.members.*."]
            .iter()
            .find_map(|above| known.path.strip_prefix(above));
        let own = known.path.strip_prefix("clusters.*.")?;
        let names =
            [own.to_owned(), of_machine.map_or_else(|| own.to_owned(), |key| format!("machine.{key}"))];
        (!is_at_or_below(own, "members.*.scripts")).then_some(names)
    });
    let has_row =
        |path: &String| ROWS.iter().any(|(row, ..)| is_at_or_below(path, row) || is_at_or_below(row, path));
    let missing: Vec<_> = paths.filter(|names| !names.iter().any(has_row)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

/// A cluster with one key set; `None` if nix8s refuses the configuration.
fn load_cluster(distribution: &str, setting: Option<(&str, &str)>) -> Option<Cluster> {
    let member =
        json!({ "role": "control-plane", "ip": "10.0.0.1", "install": { "disk": "/dev/disk/by-id/a" } });
    let mut cluster = json!({ "distribution": distribution, "version": "1.34", "ha": { "vip": "10.0.0.9" }, "members": { "m": member } });
    if let Some((key, value)) = setting {
        let place =
            key.replace("machine.", "members.m.").split('.').fold(&mut cluster, |table, key| &mut table[key]);
        *place = serde_json::from_str::<Value>(value).expect("the value is JSON");
    }
    let bytes = json!({ "clusters": { "c": cluster } }).to_string().into_bytes();
    let fleet = load(&[Source { name: "nix8s.json".to_owned(), at: DocumentPart::Document, bytes }]).fleet?;
    fleet.clusters.into_values().next().map(|cluster| (*cluster).clone())
}

fn observe_way(before: &Cluster, after: &Cluster) -> Way {
    let [old, new] =
        [before, after].map(|cluster| cluster.machines.values().next().expect("there is a machine"));
    let is_other_cluster =
        Foundation::from_cluster(after).find_difference(&Foundation::from_cluster(before)).is_some();
    if is_other_cluster
        || before.network.cni != after.network.cni
        || before.watched.fixed != after.watched.fixed
        || old.disks.layout != new.disks.layout
    {
        Blocked
    } else if old.parts != new.parts {
        Rollout
    } else if json!(before) != json!(after) {
        Reconciled
    } else {
        Nix8sOnly
    }
}

#[test]
fn a_changed_key_takes_the_way_of_its_row_or_is_refused() {
    for &(key, way, value) in ROWS.iter().filter(|(.., value)| !value.is_empty()) {
        let owner =
            DISTRIBUTIONS.into_iter().find(|name| is_at_or_below(key.trim_start_matches("machine."), name));
        let mut accepted = 0;
        for distribution in DISTRIBUTIONS.into_iter().filter(|name| owner.is_none_or(|owner| owner == *name))
        {
            let before = load_cluster(distribution, None).expect("the cluster is valid");
            let Some(after) = load_cluster(distribution, Some((key, value))) else { continue };
            let expected = match way {
                BlockedWithKubeadm if distribution == "kubeadm" => Blocked,
                BlockedWithKubeadm => Rollout,
                other => other,
            };
            assert_eq!(observe_way(&before, &after), expected, "{key} with {distribution}");
            accepted += 1;
        }
        assert!(accepted > 0, "no distribution accepts the value of {key}");
    }
}

/// A changed digest gives machines a new system, so only a change of an example may change this snapshot.
#[test]
#[expect(clippy::disallowed_methods, reason = "the test reads the examples")]
fn the_inputs_of_the_examples_systems_stay_the_same() {
    let examples = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples")).unwrap();
    let mut lines = Vec::new();
    for path in examples.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()) {
        let name = path.file_name().unwrap().display().to_string();
        let sources =
            [Source { name: name.clone(), at: DocumentPart::Document, bytes: std::fs::read(path).unwrap() }];
        for cluster in load(&sources).fleet.unwrap().clusters.values() {
            let parts = json!(Vec::from_iter(cluster.machines.values().map(|machine| &machine.parts)));
            let document = load_systems_document(&sources, cluster.name.as_str()).unwrap();
            let [parts, document] = [parts, document].map(|it| short_sha256(it.to_string().as_bytes()));
            lines.push(format!("{name} {}: parts {parts}, document for Nix {document}", cluster.name));
        }
    }
    lines.sort();
    insta::assert_snapshot!(lines.join("\n"));
}
