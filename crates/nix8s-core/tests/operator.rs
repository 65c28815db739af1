//! The operator's resources become the configuration that the command line plans with, or are refused by field.

//!
//! None of these tests needs an API server or a kubeconfig.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::config::input;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::model::Fleet;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Machine;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::annotation;
use nix8s_core::operator::claim::assign_machines;
use nix8s_core::operator::convert;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::describe;
use nix8s_core::operator::describe::Destination;
use nix8s_core::operator::describe::NotConvertible;
use nix8s_core::operator::standalone;
use nix8s_core::state::history::History;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::json;

const NICO: &str = include_str!("operator/nico.yaml");
const NIO: &str = include_str!("operator/nio.yaml");

fn objects<T: DeserializeOwned>(text: &str, kind: &str) -> Vec<T> {
    let all = text.split("\n---\n").map(|one| serde_saphyr::from_str::<Value>(one).unwrap());
    all.filter(|one| one["kind"] == kind).map(|one| serde_json::from_value(one).unwrap()).collect()
}

fn machine(name: &str, number: u8, role: &str) -> (String, Machine) {
    let value = json!({
        "metadata": { "name": name, "labels": { "role": role } },
        "spec": { "hostname": format!("{name}.local"), "ipAddress": format!("192.168.1.{number}"), "sshKeySecretRef": { "name": "key" } },
        "status": { "discoverable": true, "hardwareFacts": { "systemDisk": "/dev/disk/by-id/nvme-1" } },
    });
    (name.to_owned(), serde_json::from_value(value).unwrap())
}

fn machines() -> BTreeMap<String, Machine> {
    let control = (1..=3).map(|n| machine(&format!("cp-0{n}"), 100 + n, "control-plane"));
    let workers = (1..=5).map(|n| machine(&format!("worker-0{n}"), 200 + n, "worker"));
    control.chain(workers).collect()
}

fn converted(
    cluster: &KubernetesCluster,
    machines: &BTreeMap<String, Machine>,
) -> Result<Value, Vec<Refusal>> {
    let claim = &assign_machines(&[cluster], machines, &BTreeSet::new())[&cluster.metadata.name];
    convert::build_cluster_document(cluster, claim, machines, None)
}

fn fleet(document: &Value) -> Fleet {
    let bytes = document.to_string().into_bytes();
    let loaded = input::load(&[Source { name: "x".to_owned(), at: DocumentPart::Document, bytes }]);
    loaded.fleet.unwrap_or_else(|| panic!("{:#?}", loaded.diagnostics))
}

#[test]
fn clusters_of_the_nico_operator_are_configurations() {
    let clusters: Vec<KubernetesCluster> = objects(NICO, "KubernetesCluster");
    assert_eq!(clusters.len(), 3);
    for (cluster, control, data) in clusters.iter().zip([3, 3, 1]).zip([2, 5, 0]).map(|((c, m), w)| (c, m, w))
    {
        let fleet = fleet(&converted(cluster, &machines()).unwrap());
        let made = fleet.clusters.values().next().unwrap();
        assert_eq!(made.name.as_str(), cluster.metadata.name);
        let count = |role| made.machines.values().filter(|machine| machine.role == role).count();
        assert_eq!((count(Role::ControlPlane), count(Role::Worker)), (control, data), "{}", made.name);
        let first = &made.machines[&"cp-01".parse().unwrap()];
        assert_eq!(first.ssh.host.as_deref(), Some("192.168.1.101"));
        assert_eq!(first.ssh.key_file.as_deref(), Some("./nix8s.keys/cp-01"));
        assert_eq!(first.disks.main.as_deref(), Some("/dev/disk/by-id/nvme-1"));
    }
}

#[test]
fn machines_of_the_nio_operator_are_looked_at() {
    let machines: Vec<Machine> = objects(NIO, "Machine");
    let all = machines.into_iter().map(|machine| (machine.metadata.name.clone(), machine)).collect();
    let (document, left_out) = convert::build_inventory(&all);
    assert_eq!(left_out, BTreeMap::new());
    let fleet = fleet(&document);
    let seen = &fleet.clusters.values().next().unwrap().machines;
    assert_eq!(seen[&"test".parse().unwrap()].ssh.user, "admin");
    let configurations: Vec<NixosConfiguration> = objects(NIO, "NixosConfiguration");
    assert_eq!(configurations[0].spec.additional_files.len(), 3);
}

#[test]
fn hostile_values_are_refused_with_their_field() {
    let hostile =
        ["$(id)", "a;reboot", "a b", "-oProxyCommand=x", "a\nb", "`id`", "${x}", "\"; x = 1", "../../etc"];
    let fields = [
        ("hostname", "spec.hostname"),
        ("ipAddress", "spec.ipAddress"),
        ("macAddress", "spec.macAddress"),
        ("sshUser", "spec.sshUser"),
        ("hostKey", "spec.hostKey"),
    ];
    let clusters: Vec<KubernetesCluster> = objects(NICO, "KubernetesCluster");
    for value in hostile {
        for (field, path) in fields {
            let (name, machine) = machine("cp-01", 101, "control-plane");
            let mut object = serde_json::to_value(&machine).unwrap();
            object["spec"][field] = value.into();
            let mut machines = machines();
            machines.insert(name, serde_json::from_value(object).unwrap());
            let refusals = converted(&clusters[2], &machines).unwrap_err();
            assert!(refusals.iter().all(|refusal| refusal.path == path), "{field} {value:?}: {refusals:?}");
            assert_eq!(refusals[0].object.as_deref(), Some("Machine cp-01"));
            let (document, left_out) = convert::build_inventory(&machines);
            assert_eq!(left_out.keys().collect::<Vec<_>>(), ["cp-01"]);
            fleet(&document);
        }
    }
}

#[test]
fn problems_of_settings_name_the_field_of_the_object() {
    let mut cluster = objects::<KubernetesCluster>(NICO, "KubernetesCluster").remove(2);
    let mut refusals = |configuration: Value| -> Vec<String> {
        cluster.spec.configuration = serde_json::from_value(configuration).unwrap();
        let refusals = converted(&cluster, &machines()).unwrap_err();
        refusals.into_iter().map(|refusal| refusal.path).collect()
    };
    assert_eq!(
        refusals(json!({ "cluster": { "version": "latest" } })),
        ["spec.configuration.cluster.version"]
    );
    assert_eq!(refusals(json!({ "polcy": {} })), ["spec.configuration.polcy"]);
    assert_eq!(refusals(json!({ "clusters": {} })), ["spec.configuration.clusters"]);
}

#[test]
fn cluster_nix_is_a_set_in_which_nothing_is_code() {
    let mut cluster = objects::<KubernetesCluster>(NICO, "KubernetesCluster").remove(2);
    cluster.spec.configuration =
        serde_json::from_value(json!({ "cluster": { "ha": { "vip": "192.168.1.100" } } })).unwrap();
    let mut machines = machines();
    let claim = assign_machines(&[&cluster], &machines, &BTreeSet::new()).remove("home-prod").unwrap();
    let text = convert::render_cluster_nix(&cluster, &claim, &machines, None);
    insta::assert_snapshot!(text);
    machines.get_mut("cp-01").unwrap().spec.ip_address = Some("\"; x = ${builtins.abort \"y\"}".to_owned());
    let text = convert::render_cluster_nix(&cluster, &claim, &machines, None);
    assert!(text.contains(r#""\"; x = \${builtins.abort \"y\"}""#), "{text}");
}

#[test]
fn two_machines_with_one_address_are_reported() {
    let mut machines = machines();
    machines.get_mut("cp-02").unwrap().spec.ip_address = Some("192.168.1.101".to_owned());
    let (document, left_out) = convert::build_inventory(&machines);
    assert_eq!(
        left_out["cp-02"][0].to_string(),
        "spec.ipAddress: the Machine cp-01 already has the address 192.168.1.101"
    );
    fleet(&document);
}

#[test]
fn a_cluster_that_is_moved_into_the_operator_stays_the_same() {
    let text = "nodes: { metal: { install: { disk: /dev/sda } } }
provisioning: { nixos-anywhere: {} }
policy: { remove: true }
clusters:
  prod:
    version: '1.34'
    ha: { vip: 10.0.0.9, interface: eth0 }
    secrets: { file: ../secrets.yaml, encryptionAtRest: true }
    members:
      cp1: { node: metal, role: control-plane, ip: 10.0.0.11, network: { interface: eno1 } }
      w1: { node: metal, role: worker, ip: 10.0.0.21, kubernetes: { labels: { a: b } }, ssh: { user: ops, sudo: passwordless, port: 2222, keyFile: ./key } }
";
    let sources = [Source { name: "x".to_owned(), at: DocumentPart::Document, bytes: text.into() }];
    let before = input::load(&sources).fleet.unwrap();
    let cluster = before.clusters.values().next().unwrap();
    let document = input::load_written_document(&sources).0.unwrap().document;
    let host_keys =
        BTreeMap::from([("prod-w1".parse().unwrap(), "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA".to_owned())]);
    let to = Destination { namespace: "default", repository: None, host_keys: &host_keys };
    let described = describe::build_resources(&document, cluster, &to).unwrap();
    let expected = json!({
        "ipAddress": "10.0.0.21", "sshUser": "ops", "sshKeySecretRef": { "name": "prod-ssh-key" },
        "hostKey": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA", "configuration": { "ssh": { "port": 2222 } },
    });
    assert_eq!(described.machines[1]["spec"], expected);
    assert_eq!(
        described.cluster["spec"]["configuration"]["cluster"]["secrets"],
        json!({ "encryptionAtRest": true })
    );

    let with = |key: &str, value: Value| {
        let mut document = document.clone();
        document["clusters"]["prod"]["members"]["w1"][key] = value;
        let cluster = fleet(&document).clusters.into_values().next().unwrap();
        let repository = json!({ "gitRepo": "https://example.com/a.git" });
        [None, Some(&repository)].map(|repository| {
            describe::build_resources(&document, &cluster, &Destination { repository, ..to }).err()
        })
    };
    let files = NotConvertible::Files(vec!["clusters.prod.members.w1.nixosModules".to_owned()]);
    assert_eq!(with("nixosModules", json!(["./a.nix"])), [Some(files), None]);
    let left_out = NotConvertible::Differs(vec![
        "prod-w1 would be left out: it is neither a control plane nor a worker".to_owned(),
    ]);
    assert_eq!(with("role", json!("none")), [Some(left_out.clone()), Some(left_out)]);
}

#[test]
fn machines_and_clusters_that_only_the_repository_describes_are_left_out() {
    let cluster =
        json!({ "metadata": { "name": "cp" }, "spec": { "controlPlane": { "machines": ["cp-01"] } } });
    let (cluster, machines) = (serde_json::from_value(cluster).unwrap(), machines());
    let member = |ip| json!({ "role": "control-plane", "ip": ip, "provisioner": "manual" });
    let base = json!({ "clusters": { "cp": { "members": { "01": member("10.0.0.1"), "02": member("10.0.0.2") } }, "other": {} } });
    let claim = &assign_machines(&[&cluster], &machines, &BTreeSet::new())["cp"];
    let document = convert::build_cluster_document(&cluster, claim, &machines, Some(base)).unwrap();
    let members = document["clusters"]["cp"]["members"].as_object().unwrap();
    assert_eq!(members.keys().collect::<Vec<_>>(), ["01"]);
    assert_eq!(members["01"]["ip"], "192.168.1.101");
    assert_eq!(document["clusters"].get("other"), None);
}

#[test]
fn machines_are_looked_at_with_their_own_ssh_settings_and_a_wrong_one_is_left_out() {
    let mut machines = machines();
    for (name, ssh) in [
        ("cp-01", json!({ "port": 2222 })),
        ("cp-02", json!({ "port": "x" })),
        ("cp-03", json!({ "passwordFile": "/data/a" })),
    ] {
        machines.get_mut(name).unwrap().spec.configuration.insert("ssh".to_owned(), ssh);
    }
    let (document, left_out) = convert::build_inventory(&machines);
    assert_eq!(left_out.keys().collect::<Vec<_>>(), ["cp-02", "cp-03"]);
    assert_eq!(
        fleet(&document).clusters.into_values().next().unwrap().machines.values().next().unwrap().ssh.port,
        2222
    );
}

#[test]
fn nothing_runs_in_the_operators_pod_or_uses_its_files() {
    let mut cluster = objects::<KubernetesCluster>(NICO, "KubernetesCluster").remove(2);
    let own = |settings: Value| json!({ "cluster": settings });
    let (runs, outside) = ("would run a command", "is not in the project directory");
    for (configuration, why) in [
        (own(json!({ "gates": { "script": [{ "run": ["id"] }] } })), runs),
        (
            json!({ "provisioning": { "nixos-anywhere": { "extraFlags": ["--option", "post-build-hook", "id"] } } }),
            runs,
        ),
        (own(json!({ "manifests": { "resources": { "a": { "dir": "../../other/state" } } } })), outside),
        (
            own(json!({ "helm": { "charts": { "a": { "chart": "./a", "valuesFile": "/data/other" } } } })),
            outside,
        ),
        (
            json!({ "provisioning": { "nixos-rebuild": { "flakeRef": "path:/data" } }, "cluster": { "provisioner": "nixos-rebuild" } }),
            outside,
        ),
        (own(json!({ "backup": { "schedule": "24h" } })), "lost with the operator's pod"),
        (own(json!({ "backup": { "to": "s3://backups/prod" } })), "add your own age key"),
    ] {
        cluster.spec.configuration = serde_json::from_value(configuration.clone()).unwrap();
        let refusals = converted(&cluster, &machines()).unwrap_err();
        assert!(
            refusals.iter().all(|refusal| refusal.message.contains(why)),
            "{configuration}: {refusals:?}"
        );
    }
    let elsewhere = own(json!({ "secrets": { "file": "../other/secrets.yaml" } }));
    cluster.spec.configuration = serde_json::from_value(elsewhere).unwrap();
    assert!(!converted(&cluster, &machines()).unwrap().to_string().contains("../other"));
}

#[test]
fn the_file_with_facts_has_those_of_the_machines_status() {
    let file = serde_json::from_value(json!({ "path": "facts.json", "valueType": "NixosFacter" })).unwrap();
    let mut machine = Machine::default();
    assert!(standalone::read_file_content(&file, Some(&machine), None).is_err());
    machine.status.hardware_facts = serde_json::from_value(json!({ "cores": 8 })).unwrap();
    let facts = standalone::read_file_content(&file, Some(&machine), None).unwrap();
    assert_eq!(serde_json::from_str::<Value>(facts.expose()).unwrap(), json!({ "cores": 8 }));
}

#[test]
fn interruptions_wait_for_approval_unless_policy_allows_them() {
    let mut cluster = objects::<KubernetesCluster>(NICO, "KubernetesCluster").remove(2);
    assert!(!fleet(&converted(&cluster, &machines()).unwrap()).policy.interrupt);
    cluster.spec.configuration.insert("policy".to_owned(), json!({ "interrupt": true }));
    assert!(fleet(&converted(&cluster, &machines()).unwrap()).policy.interrupt);
}

#[test]
fn an_unattended_operator_keeps_the_blast_radius_and_erases_only_unused_machines() {
    let text = r#"
nodes: { metal: { install: { disk: /dev/sda } } }
policy: { maxAffected: 1 }
clusters:
  a:
    version: "1.34"
    provisioner: nixos-anywhere
    members:
      cp: { node: metal, role: control-plane, ip: 10.0.0.1 }
      w1: { node: metal, role: worker, ip: 10.0.0.2 }
"#;
    let fleet =
        input::load(&[Source { name: "a.yaml".to_owned(), at: DocumentPart::Document, bytes: text.into() }])
            .fleet
            .unwrap();
    let cluster = fleet.clusters.values().next().unwrap();
    let (used, unused) = ("a-cp".parse().unwrap(), ["a-w1".parse().unwrap()].into());
    let mut approval =
        Approval { denied: [Risk::Interrupts, Risk::Removes, Risk::Erases].into(), ..Approval::default() };
    annotation::grant_unattended(&mut approval, cluster, &History::default(), &unused);
    assert_eq!(approval.affected_max(cluster), 1);
    assert!(approval.allows_on(&used, Risk::Removes) && !approval.allows_on(&used, Risk::Erases));
    assert!(!approval.allows_role_change(&used));
    assert!(approval.erase.keys().eq(&unused));
}
