//! The facts that a machine reports about itself, from an installer to a member of a cluster.

use std::path::Path;

use nix8s_core::model::distribution::known_flags;
use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use crate::place::NIX8S;
use crate::place::done;
use crate::real::k3s;
use crate::real::runs_k3s;

/// The output of `nix8s on-node probe` on the host.
fn probe(host: &Host<'_>) -> Value {
    let ran = host.run(&["/usr/local/sbin/nix8s", "on-node", "probe"]);
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    serde_json::from_str(&ran.stdout).unwrap()
}

#[test]
fn a_host_reports_its_facts_at_every_stage() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    let cp1 = lab.host("cp1");
    cp1.copy_executable(Path::new(NIX8S), "/usr/local/sbin/nix8s");
    let is = probe(&cp1);
    assert_eq!(is["os"], "installer");
    assert_eq!(is["hardware"]["macs"], json!(["02:00:00:80:00:0b"]));
    let disk = json!([{ "paths": ["/dev/sda", "/dev/disk/by-id/ata-LAB-cp1"], "serial": "LAB-cp1", "size": 64_000_000_000u64,
        "content": "empty" }]);
    assert_eq!(is["hardware"]["disks"], disk);
    assert_eq!((&is["mark"], &is["running"], &is["kubelet"]), (&Value::Null, &Value::Null, &json!(false)));

    let (version, runs) = (k3s(), runs_k3s(&cp1));
    lab.write_flake(&format!(
        r#"{{ "prod": {{ "versions": ["{version}"], "machines": {{ "cp1": {{ {runs} }} }} }} }}"#
    ));
    let mark = r#"{"cluster":"prod","machine":"cp1","installation":"i1","booted":false}"#;
    done(
        &lab,
        &format!(
            "mkdir -p extra/var/lib/nix8s; echo '{mark}' > extra/var/lib/nix8s/identity.json
             nixos-anywhere --flake ./flake#cp1 --target-host root@cp1 --copy-host-keys --extra-files extra"
        ),
    );
    cp1.wait_for_boot();
    let is = probe(&cp1);
    assert_eq!(is["os"], json!({ "nix-os": { "release": "26.05" } }));
    assert_eq!((&is["mark"]["installation"], &is["mark"]["booted"]), (&json!("i1"), &json!(true)));
    assert_eq!(is["hardware"]["disks"][0]["content"], "ours");
    let wanted = done(&lab, &format!("nix eval --json './flake#nix8sSystems.prod.\"{version}\".cp1'"));
    assert_eq!(is["running"], serde_json::from_str::<Value>(&wanted).unwrap());
    assert_eq!(
        (&is["kubelet"], &is["datastore"], &is["components"]),
        (&json!(false), &json!(false), &json!(version))
    );

    cp1.sh("cd /var/lib/nix8s/secrets; echo secret > token; echo other > agent-token");
    done(&lab, "echo 'cluster-init: true' | ssh cp1 'cat > /var/lib/nix8s/k3s.yaml'");
    let runs = format!(".status.nodeInfo.kubeletVersion == \"{version}\"");
    lab.kubernetes().wait_until("/api/v1/nodes/cp1", &runs);
    let is = probe(&cp1);
    assert_eq!((&is["kubelet"], &is["datastore"]), (&json!(true), &json!(true)));
    // Its etcd, which reports that it is healthy.
    let member = &is["etcd"][0];
    assert_eq!((&member["name"], &member["healthy"]), (&json!("cp1"), &json!(true)), "{is}");
}

#[test]
fn nix8s_knows_the_flags_of_the_programs_of_kubernetes() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[nix8s_lab::FIRST], &[]) else { return };
    let of_kubernetes = [
        known_flags::API_SERVER,
        known_flags::CONTROLLER_MANAGER,
        known_flags::SCHEDULER,
        known_flags::PROXY,
        known_flags::KUBELET,
    ];
    let commands = of_kubernetes.map(|program| (program, format!("{}/{}", nix8s_lab::FIRST, program.name)));
    let others = [(known_flags::K3S, "k3s/k3s server"), (known_flags::ETCD, "etcd/etcd")];
    for (program, command) in
        commands.into_iter().chain(others.map(|(program, text)| (program, text.to_owned())))
    {
        let list = r"sed -nE 's/^ +(-[a-z], )?--([a-z0-9_-]+).*/\2/p' | grep -vx 'help'";
        let flags =
            crate::place::done(&lab, &format!("/opt/kubernetes/programs/{command} --help 2>&1 | {list}"));
        let unknown: Vec<&str> =
            flags.lines().filter(|flag| program.list_flags().all(|known| known != *flag)).collect();
        assert!(unknown.is_empty(), "{}: {unknown:?}", program.name);
    }
}
