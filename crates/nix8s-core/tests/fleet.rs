//! The meaning of documents: defaults, sharing between machines, digests of systems, features of later
//! versions.

use std::sync::Arc;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::config::input::load_resolved_document;
use nix8s_core::config::input::schema::keys;
use nix8s_core::model::Cluster;
use nix8s_core::model::Fleet;
use nix8s_core::model::HaMode;
use nix8s_core::model::Machine;
use nix8s_core::model::ObjectSource;
use nix8s_core::model::Parts;
use nix8s_core::model::Provisioner;
use nix8s_core::model::StorePath;
use nix8s_core::tool::Connection;
use nix8s_core::tool::nix;
use nix8s_core::tool::nixos_anywhere;
use nix8s_core::tool::nixos_anywhere::System;
use nix8s_core::tool::ssh;
use nix8s_core::tool::ssh::Prompting;
use nix8s_core::tool::ssh::SshFiles;
use serde_json::json;

fn source(text: &str) -> Vec<Source> {
    vec![Source { name: "x.yaml".to_owned(), at: DocumentPart::Document, bytes: text.as_bytes().to_vec() }]
}

fn fleet(text: &str) -> Fleet {
    let loaded = load(&source(text));
    loaded.fleet.unwrap_or_else(|| panic!("{:#?}\n{text}", loaded.diagnostics))
}

fn cluster(text: &str) -> Arc<Cluster> {
    fleet(text).clusters.into_values().next().expect("the document has a cluster")
}

const PRELUDE: &str = "
nodes:
  cp: { role: control-plane, install: { disk: /dev/disk/by-id/a } }
  w: { role: worker, install: { disk: /dev/disk/by-id/a }, kubernetes: { labels: { a: b } } }
provisioning: { nixos-anywhere: { ssh: { user: ops, sudo: passwordless, port: 2222 } } }
clusters:
  prod:
    version: \"1.34\"
";

fn with(cluster_keys: &str, worker_keys: &str) -> String {
    let keys: String = cluster_keys.lines().map(|line| format!("    {line}\n")).collect();
    format!(
        "{PRELUDE}{keys}    members:\n      cp: {{ node: cp, ip: 10.0.0.1 }}\n      w1: {{ node: w, ip: 10.0.0.2{worker_keys} }}\n      w2: {{ node: w, ip: 10.0.0.3 }}\n"
    )
}

fn machine(cluster: &Cluster, name: &str) -> Arc<Machine> {
    Arc::clone(&cluster.machines[&name.parse().expect("a name")])
}

#[test]
fn the_chart_of_the_pod_network_suits_the_cluster() {
    let values = |keys: &str| {
        let cluster = cluster(&with(keys, ""));
        let set = cluster.objects.iter().find(|set| Some(&set.name) == cluster.network.cni_set.as_ref());
        let ObjectSource::Chart(chart) = &set.unwrap_or_else(|| panic!("{keys}")).source else {
            panic!("{keys}")
        };
        chart.clone()
    };
    let cilium = values("network: { cni: cilium }\nk3s: { config: { disable-kube-proxy: true } }");
    let usual = cilium.usual.expect("it has values");
    assert_eq!((&usual["k8sServiceHost"], &usual["k8sServicePort"]), (&json!("127.0.0.1"), &json!(6444)));
    assert_eq!(usual["kubeProxyReplacement"], true);
    assert_eq!(cilium.repository.as_deref(), Some("https://helm.cilium.io/"));

    let kubeadm = "distribution: kubeadm\nha: { vip: 10.0.0.9 }\nkubeadm: { disable: [kube-proxy] }";
    let calico = values(&format!("{kubeadm}\nnetwork: {{ cni: calico, podCidr: 10.9.0.0/16 }}"));
    let usual = calico.usual.expect("it has values");
    assert_eq!(usual["kubernetesServiceEndpoint"], json!({ "host": "10.0.0.9", "port": "6443" }));
    assert_eq!(usual["installation"]["calicoNetwork"]["ipPools"][0]["cidr"], "10.9.0.0/16");

    // The user's version and values override the defaults, and the others stay. A user's own chart has no default version.
    let own = values(
        "network: { cni: kube-ovn }\nhelm: { charts: { kube-ovn: { version: v1.16.1, values: { a: null } } } }",
    );
    assert_eq!((own.version.as_deref(), own.values), (Some("v1.16.1"), Some(json!({ "a": null }))));
    assert_eq!(own.usual.expect("it has values")["masterNodes"], json!(["10.0.0.1"]));
    let moved = values("network: { cni: cilium }\nhelm: { charts: { cilium: { chart: ./cilium } } }");
    assert_eq!((moved.chart.as_str(), moved.version, moved.repository), ("./cilium", None, None));

    // flannel is part of k3s.
    let k3s = cluster(&with("network: { cni: flannel }", ""));
    assert!(k3s.network.connects_pods && k3s.objects.is_empty());
}

#[test]
fn the_smallest_document_has_every_default() {
    let cluster = cluster(&with("", ""));
    let mut shown = serde_json::to_value(&*cluster).expect("a cluster is JSON");
    shown["machines"] = "…".into();
    insta::assert_snapshot!(serde_json::to_string_pretty(&shown).expect("it is JSON"));
    let w1 = machine(&cluster, "prod-w1");
    assert_eq!((w1.ssh.user.as_str(), w1.ssh.port, w1.ssh.host.as_deref()), ("ops", 2222, Some("10.0.0.2")));
    assert_eq!(w1.provisioner, Provisioner::NixosAnywhere);
}

/// The documented default of a key is the value that the code uses.
#[test]
fn writing_a_default_changes_nothing() {
    // Writing one of these keys switches a feature on.
    const SWITCHES: [&str; 9] =
        ["audit", "backup", "cozystack", "etcd", "linstor", "localStorage", "maintenance", "metallb", "oidc"];
    let meaning = |document: &serde_json::Value| {
        let mut fleet = serde_json::to_value(fleet(&document.to_string())).expect("a fleet is JSON");
        fleet["clusters"]["a"]["machines"] = "…".into();
        fleet
    };
    let silent = serde_json::json!({ "clusters": { "a": { "members": {} } } });
    let mut tried = 0;
    for known in keys::list_keys().into_iter().filter(|known| known.key.default.is_some()) {
        let path = known.path.replacen("clusters.*", "clusters/a", 1).replace('.', "/");
        let is_switch = SWITCHES.iter().any(|table| path.starts_with(&format!("clusters/a/{table}/")));
        if path.contains(['*', '[']) || is_switch || path.starts_with("provisioning") {
            continue;
        }
        let written = path.rsplit('/').fold(
            known.key.default_value().expect("it has one"),
            |below, key| serde_json::json!({ key: below }),
        );
        let mut document = silent.clone();
        merge(&mut document, written);
        assert_eq!(meaning(&document), meaning(&silent), "{path}");
        tried += 1;
    }
    assert!(tried > 25, "{tried} defaults were tried");
}

fn merge(into: &mut serde_json::Value, from: serde_json::Value) {
    match (into, from) {
        (serde_json::Value::Object(into), serde_json::Value::Object(from)) => {
            for (key, value) in from {
                merge(into.entry(key).or_insert(serde_json::Value::Null), value);
            }
        }
        (into, from) => *into = from,
    }
}

#[test]
fn machines_without_overrides_share_everything() {
    let cluster = cluster(&with("", ""));
    let (w1, w2) = (machine(&cluster, "prod-w1"), machine(&cluster, "prod-w2"));
    assert!(Arc::ptr_eq(&w1.parts, &w2.parts));
    assert!(Arc::ptr_eq(&w1.node, &w2.node));
    assert!(Arc::ptr_eq(&w1.disks, &w2.disks));
}

#[test]
fn a_machine_with_one_override_shares_its_other_settings() {
    let cluster = cluster(&with("", ", network: { mac: \"02:00:00:00:00:01\" }"));
    let (w1, w2) = (machine(&cluster, "prod-w1"), machine(&cluster, "prod-w2"));
    assert!(Arc::ptr_eq(&w1.node, &w2.node) && Arc::ptr_eq(&w1.disks, &w2.disks));
    assert_eq!(w1.mac.expect("it is set").to_string(), "02:00:00:00:00:01");
}

#[test]
fn a_mac_address_that_several_machines_have_identifies_none() {
    let shared = with("", "").replace("kubernetes:", "network: { mac: \"02:00:00:00:00:01\" }, kubernetes:");
    let cluster = cluster(&shared);
    assert_eq!(machine(&cluster, "prod-w1").mac, None);
}

/// The parts of w1's system that differ between two documents.
fn differs(one: &str, other: &str) -> Vec<&'static str> {
    let parts = |text: &str| (*machine(&cluster(text), "prod-w1").parts).clone();
    let (Parts { kernel, initrd, kubernetes, disks, network, rest }, other) = (parts(one), parts(other));
    [
        ("kernel", kernel != other.kernel),
        ("initrd", initrd != other.initrd),
        ("kubernetes", kubernetes != other.kubernetes),
        ("disks", disks != other.disks),
        ("network", network != other.network),
        ("rest", rest != other.rest),
    ]
    .into_iter()
    .filter(|(_, differs)| *differs)
    .map(|(part, _)| part)
    .collect()
}

#[test]
fn a_setting_changes_only_the_digests_of_its_parts() {
    for (keys, parts) in [
        (", boot: { kernelParams: [quiet] }", vec!["kernel"]),
        (", hardware: { cpu: { vendor: amd } }", vec!["kernel"]),
        (", extensions: { drbd: { enable: true } }", vec!["kernel"]),
        (", extensions: { gpu: { enable: true, containerRuntime: true } }", vec!["kernel", "kubernetes"]),
        (", extensions: { monitoring: { enable: true } }", vec!["rest"]),
        (", install: { swapSize: 8G }", vec!["disks"]),
        (", install: { encryption: { enable: true, keyFile: k } }", vec!["initrd", "disks"]),
        (", network: { interface: eno2 }", vec!["network"]),
        (", network: { interface: eno1, dhcp: false }", vec!["network"]),
        (", profiles: [minimal]", vec!["rest"]),
        (", nixosModules: [./x.nix]", vec!["rest"]),
        (", nixos: { services: { x: { enable: true } } }", vec!["rest"]),
        (", nixos: { boot: { x: 1 } }", vec!["kernel"]),
        (", stateVersion: \"26.05\"", vec!["rest"]),
        (", x-mine: 1", vec!["rest"]),
        (", ssh: { authorizedKeys: [ssh-ed25519 AAAA] }", vec!["rest"]),
        (", ssh: { user: root, port: 22, keyFile: k, jump: j }", vec![]),
        (", kubernetes: { labels: { x: y }, taints: [\"a=b:NoSchedule\"] }", vec![]),
        (", skip: true", vec![]),
    ] {
        assert_eq!(differs(&with("", ""), &with("", keys)), parts, "{keys}");
    }
    for (keys, parts) in [
        ("k3s: { extraArgs: { worker: [--x] } }", vec!["kubernetes"]),
        ("k3s: { extraArgs: { control-plane: [--x] } }", vec![]),
        ("network: { podCidr: 10.99.0.0/16 }", vec!["kubernetes"]),
        ("domain: example.com", vec!["kubernetes", "network"]),
        ("ha: { vip: 10.0.0.9 }", vec![]),
        ("upgrade: { pause: 1m }", vec![]),
        ("gates: { soak: 1m }", vec![]),
    ] {
        assert_eq!(differs(&with("", ""), &with(keys, "")), parts, "{keys}");
    }
    let newer = with("", "").replace("\"1.34\"", "\"1.35\"");
    assert_eq!(differs(&with("", ""), &newer), ["kubernetes"]);
}

#[test]
fn a_new_member_does_not_change_the_systems_of_others() {
    let more = format!("{}      w3: {{ node: w, ip: 10.0.0.4 }}\n", with("", ""));
    assert_eq!(differs(&with("", ""), &more), Vec::<&str>::new());
}

#[test]
fn the_vip_decides_the_mode_unless_one_is_given() {
    let mode = |keys: &str| (cluster(&with(keys, "")).ha.mode, cluster(&with(keys, "")).ha.port);
    assert_eq!(mode(""), (HaMode::None, 6443));
    assert_eq!(mode("ha: { vip: 10.0.0.9 }"), (HaMode::Keepalived, 6443));
    assert_eq!(mode("distribution: kubeadm\nha: { vip: 10.0.0.9 }"), (HaMode::KubeVip, 6443));
    assert_eq!(mode("ha: { vip: 10.0.0.9, mode: haproxy }"), (HaMode::Haproxy, 8443));
    assert_eq!(mode("ha: { haproxy: { enable: true, vip: 10.0.0.9 } }"), (HaMode::Haproxy, 8443));
    assert_eq!(mode("ha: { enable: false }"), (HaMode::None, 6443));
}

#[test]
fn the_configured_first_server_is_used() {
    let three = with("ha: { vip: 10.0.0.9, firstServer: w1 }", ", role: control-plane");
    assert_eq!(cluster(&three).ha.first_server.as_str(), "prod-w1");
    let older = with("ha: { vip: 10.0.0.9 }\nfirstServer: w1", ", role: control-plane");
    assert_eq!(cluster(&older).ha.first_server.as_str(), "prod-w1");
    let unset = with("ha: { vip: 10.0.0.9 }", ", role: control-plane");
    assert_eq!(cluster(&unset).ha.first_server.as_str(), "prod-cp");
}

#[test]
fn deprecated_keys_mean_the_same_as_the_current_ones() {
    for (older, today) in [
        ("k3s: { version: v1.33.1+k3s1 }", "version: v1.33.1+k3s1"),
        ("kubernetes: { version: \"1.33\" }", "version: \"1.33\""),
        (
            "k3s: { network: { clusterCidr: 10.99.0.0/16, clusterDns: 10.43.0.9 } }",
            "network: { podCidr: 10.99.0.0/16, clusterDns: 10.43.0.9 }",
        ),
        (
            "k3s: { extraArgs: { server: [--a], agent: [--b] } }",
            "k3s: { extraArgs: { control-plane: [--a], worker: [--b] } }",
        ),
        (
            "upgrade: { maxParallel: 3, serversFirst: true, pauseBetweenNodes: 5s }",
            "upgrade: { maxUnavailable: 3, controlPlanesFirst: true, pause: 5s }",
        ),
        ("helmPackages: { repos: { x: \"https://x\" } }", "helm: { repos: { x: \"https://x\" } }"),
    ] {
        let bare = |keys: &str| {
            with(keys, "").replacen(
                "    version: \"1.34\"\n",
                if keys.contains("version") { "" } else { "    version: \"1.34\"\n" },
                1,
            )
        };
        let json = |keys: &str| serde_json::to_value(&*cluster(&bare(keys))).expect("a cluster is JSON");
        assert_eq!(json(older), json(today), "{older}");
    }
}

#[test]
fn the_resolved_document_has_everything_but_secrets() {
    let keys = "secrets: { token: hunter2, agentToken: hunter3 }\netcd: { snapshot: { s3: { bucket: b, secretKey: hunter4, accessKey: hunter5 } } }\nk3s: { version: v1.33.1+k3s1 }";
    let text =
        with(keys, ", network: { mac: \"02:00:00:00:00:01\" }").replacen("    version: \"1.34\"\n", "", 1);
    let (document, _) = load_resolved_document(&source(&text));
    let shown =
        serde_json::to_string_pretty(&document.expect("the document is in order")).expect("it is JSON");
    assert!(!shown.contains("hunter"), "{shown}");
    insta::assert_snapshot!(shown);
}

/// Every setting that is not reported as unsupported changes the fleet when it changes.
#[test]
fn no_setting_of_a_machine_or_cluster_is_accepted_and_ignored() {
    let before = with("", "");
    let seen = |text: &str| serde_json::to_string(&fleet(text)).expect("a fleet is JSON");
    for keys in [
        ", network: { interface: eno9 }",
        ", network: { gateway: 10.0.0.254 }",
        ", network: { nameservers: [9.9.9.9] }",
        ", extensions: { storage: { enable: true } }",
        ", extensions: { zfs: { enable: true, hostId: 8425e349 } }",
        ", extensions: { drbd: { enable: true, devices: [/dev/disk/by-id/d] } }",
        ", hardware: { cpu: { updateMicrocode: true } }",
        ", boot: { loader: grub }",
        ", skipHardwareChecks: [memory]",
        ", boot: { kernelModules: [x] }",
        ", install: { rootSize: 100G }",
        ", install: { filesystem: { options: [noatime] } }",
        ", system: aarch64-linux",
        ", ssh: { hostKey: ssh-ed25519 AAAA }",
        ", ssh: { rootLogin: no }",
        ", ssh: { port: 2222 }",
        ", ssh: { user: admin, sudo: passwordless }",
        ", kubernetes: { annotations: { a: b } }",
        ", scripts: [{ name: a, when: pre-join, text: id }]",
    ] {
        assert_ne!(seen(&before), seen(&with("", keys)), "{keys}");
    }
    for keys in [
        "upgrade: { maxUnavailable: 3 }",
        "upgrade: { maxParallel: 3 }",
        "k3s: { disable: [traefik] }",
        "k3s: { config: { a: b } }",
        "k3s: { apiServerAddresses: [a.example.com] }",
        "etcd: { snapshot: { interval: 6h } }",
        "secrets: { encryptionAtRest: true }",
        "secrets: { sshPubKey: ssh-ed25519 AAAA }",
        "network: { mesh: wireguard }",
        "metallb: { enable: true, addresses: [10.9.0.0/24] }",
        "cozystack: { enable: true }",
        "monitoring: { enable: true }",
        "gates: { units: [a.service] }",
        "scripts: [{ name: a, when: pre-join, text: id }]",
    ] {
        assert_ne!(seen(&before), seen(&with(keys, "")), "{keys}");
    }
}

/// Kubernetes rounds the share of `maxUnavailable` in the same way; with zero, no worker would ever be
/// updated.
#[test]
fn a_share_of_workers_is_rounded_down_and_at_least_one() {
    let workers: String =
        (3..11).map(|i| format!("w{i}: {{ node: w, role: worker, ip: 10.0.1.{i} }}\n      ")).collect();
    for (written, of_two, of_ten) in [("25%", 1, 2), ("100%", 2, 10), ("\"4\"", 4, 4), ("4.0", 4, 4)] {
        let text = with(&format!("upgrade: {{ maxUnavailable: {written} }}"), "");
        assert_eq!(cluster(&text).upgrade.max_unavailable, of_two, "{written}");
        let more = text.replacen("      w1:", &format!("      {workers}w1:"), 1);
        assert_eq!(cluster(&more).upgrade.max_unavailable, of_ten, "{written}");
    }
}

/// Probing, copying and installing connect to the same address with the same options.
#[test]
fn every_program_reaches_a_machine_as_the_configuration_says() {
    let text = with("", "").replace(
        "ip: 10.0.0.2 }",
        "ip: 10.0.0.2, ssh: { host: w1.example, port: 2200, user: admin, keyFile: keys/w1, jump: me@gate } }",
    );
    let cluster = cluster(&text);
    let w1 = machine(&cluster, "prod-w1");
    let system = StorePath::new("/nix/store/x");
    let kept = SshFiles { known_hosts: "known_hosts".to_owned(), is_all: false, sockets: None };
    let observations =
        ssh::build_argv(&w1.ssh, "w1.example", &kept, Prompting::Never, Connection::New).join(" ");
    let copies = nix::copy_system(&w1, &system).argv.join(" ");
    let here = System::Here { disko: &system, path: &system };
    let installs = nixos_anywhere::boot_installer(&w1, &cluster, here);
    let wrapper = &installs.files["bin/ssh"];
    let installs = format!("{} {}", installs.argv.join(" "), wrapper.text.expose());
    for (who, line, expected_options) in [
        ("looks", observations, ["-- w1.example", "-p 2200", "-l admin", "-i keys/w1", "-J me@gate"]),
        ("copies", copies, ["@w1.example", "-p 2200", "//admin@", "-i keys/w1", "ProxyJump=me@gate"]),
        ("installs", installs, ["@w1.example", "--ssh-port 2200", " admin@", "keys/w1", "ProxyJump=me@gate"]),
    ] {
        for option in expected_options {
            assert!(line.contains(option), "who {who} does not say {option}: {line}");
        }
    }
}
