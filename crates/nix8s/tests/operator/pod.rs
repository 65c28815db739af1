//! The operator in pods of a real k3s cluster, with the user, the read-only root and the rights that its manifests give it. It keeps
//! another real cluster, from a repository that it reaches over SSH.

use std::fs;
use std::process::Command;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use nix8s_lab::SETTINGS;
use serde_json::Value;
use serde_json::json;

use crate::git;

/// The control plane and the worker of the operator's own cluster.
const MANAGEMENT: [&str; 2] = ["m1", "m2"];
const MACHINES: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

/// Builds the image as `scripts/operator/Containerfile` describes it. Instead of Debian's files it has links to the same ones of the
/// lab's hosts, and it has the lab's nixos-anywhere.
const IMAGE: &str = r#"
    mkdir -p layer/etc/nix layer/data layer/tmp layer/nix layer/own image
    for folder in bin sbin lib lib64; do ln -s "usr/$folder" "layer/$folder"; done
    ln -s /opt/host/usr layer/usr
    cp -a /etc/alternatives layer/etc
    echo 'nix8s:x:65532:65532::/data:/bin/sh' >layer/etc/passwd
    printf 'sandbox = false\nexperimental-features = nix-command flakes\nsubstituters =\nflake-registry =\n' >layer/etc/nix/nix.conf
    cp "$(command -v nix8s)" "$(command -v nix8s-node)" /usr/local/bin/nixos-anywhere layer/own
    tar --create --owner=0 --group=0 --directory=layer --file=image/layer.tar .
    jq --null-input --arg layer "$(sha256sum image/layer.tar | cut -d' ' -f1)" '{ architecture: "amd64", os: "linux",
      config: { Entrypoint: ["/own/nix8s"], User: "65532:65532", WorkingDir: "/data", Env: ["PATH=/own:/usr/bin", "NIX_REMOTE=local"] },
      rootfs: { type: "layers", diff_ids: ["sha256:" + $layer] } }' >image/config.json
    echo '[{"Config":"config.json","RepoTags":["docker.io/library/nix8s-operator:lab"],"Layers":["layer.tar"]}]' >image/manifest.json
    tar --create --directory=image --file=image.tar .
    rm -r layer image
"#;

/// The configuration of the flake: that of its `cluster.nix`, which the operator writes.
const CONFIGURATION: &str = r#"
      nix8s =
        let
          cluster = import ./cluster.nix;
          member = role: machine: { inherit (machine) name; value = { inherit role; inherit (machine) name ip; install.disk = "/dev/sda"; }; };
          members = map (member "control-plane") cluster.controlPlane ++ map (member "worker") cluster.workers;
        in
        {
          provisioning.nixos-anywhere = { };
          clusters.prod = builtins.fromJSON (builtins.readFile ./settings.json) // { members = builtins.listToAttrs members; };
        };
"#;

/// As on a real installed machine, the keys of its installer are gone.
pub const ONLY_ITS_KEYS: &str =
    "echo AuthorizedKeysFile /etc/ssh/nix8s_authorized_keys >/etc/ssh/sshd_config.d/keys.conf";

/// `waits OBJECT PATH VALUE`, and `events`, which prints the event log of the cluster.
const FUNCTIONS: &str = r#"
    export KUBECONFIG=$HOME/.local/state/nix8s/management/k8s/kubeconfig
    logs() { kubectl logs --namespace=nix8s-system --selector=app.kubernetes.io/name=nix8s-operator --tail=80 --ignore-errors; }
    waits() { kubectl wait --timeout=600s "--for=jsonpath={$2}=$3" $1 >&2 || { kubectl get $1 --output=yaml >&2; logs >&2; exit 1; }; }
    events() {
        number=0
        while kubectl get secret prod-nix8s-log-$((number += 1)) --output=jsonpath='{.data.events\.jsonl}' >part 2>/dev/null; do base64 -d part; done
    }
    own() { kubectl get secret prod-kubeconfig --output=jsonpath='{.data.kubeconfig}' | base64 -d >own; kubectl --kubeconfig=own "$@"; }
"#;

#[track_caller]
fn run(lab: &Lab, script: &str) -> String {
    // A test that fails shows how far it came.
    println!("{} {}", jiff::Timestamp::now(), script.trim());
    let output =
        lab.operator(Command::new("bash").args(["-euc", &[FUNCTIONS, script].concat()])).output().unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{stdout}{stderr}");
    stdout.trim().to_owned()
}

fn role(host: &str) -> &'static str {
    if host.starts_with("cp") || host == MANAGEMENT[0] { "control-plane" } else { "worker" }
}

/// The settings of a cluster of the lab.
fn settings() -> Value {
    let mut settings = serde_json::from_str::<Value>(SETTINGS).unwrap()["k3s"].take();
    (settings["version"], settings["provisioner"]) =
        (Distribution::K3s.version(FIRST).into(), "nixos-anywhere".into());
    (settings["gates"], settings["upgrade"]) = (json!({ "soak": "2s" }), json!({ "pause": "0s" }));
    settings
}

/// Writes the systems of a cluster to ~/flake.
fn systems(lab: &Lab, cluster: &str, hosts: &[&str], kernel: &str) {
    let system = |host: &&str| {
        let kubernetes =
            json!({ "distribution": "k3s", "role": role(host), "address": lab.host(host).address() });
        (
            (*host).to_owned(),
            json!({ "kubernetes": kubernetes, "kernel": kernel, "activation": ONLY_ITS_KEYS }),
        )
    };
    let machines: serde_json::Map<_, _> = hosts.iter().map(system).collect();
    lab.write_flake(
        &json!({ cluster: { "versions": [Distribution::K3s.version(FIRST)], "machines": machines } })
            .to_string(),
    );
}

/// Installs the operator's cluster with the command line, and the operator in it: its leader is on the worker.
fn install(lab: &Lab) {
    systems(lab, "management", &MANAGEMENT, "6.12");
    let mut cluster = settings();
    for host in MANAGEMENT {
        cluster["members"][host] = json!({ "name": host, "role": role(host), "ip": lab.host(host).address(), "install": { "disk": "/dev/sda" } });
    }
    let document = json!({ "provisioning": { "nixos-anywhere": {} }, "clusters": { "management": cluster } });
    fs::write(lab.home().join("flake/nix8s.yaml"), document.to_string()).unwrap();
    run(lab, "mv flake management; cd management; nix8s secrets generate; nix8s apply --yes");
    run(lab, IMAGE);
    for host in MANAGEMENT.map(|name| lab.host(name)) {
        host.copy_executable(&lab.home().join("image.tar"), "/opt/disk/image.tar");
        host.sh(&format!(
            "/opt/kubernetes/{FIRST}/ctr --address /run/k3s/containerd/containerd.sock --namespace k8s.io images import /opt/disk/image.tar
            rm /opt/disk/image.tar"
        ));
    }
    run(
        lab,
        r#"ready() { kubectl rollout status deployment/nix8s-operator --namespace=nix8s-system --timeout=300s; }
        kubectl cordon m1
        nix8s operator manifests --replicas 1 --image docker.io/library/nix8s-operator:lab | sed s/garbage=24h/garbage=1m/ | kubectl apply --filename -
        ready
        kubectl uncordon m1; kubectl cordon m2
        kubectl scale deployment/nix8s-operator --namespace=nix8s-system --replicas=2
        ready
        kubectl create secret generic keys --from-file=ssh-privatekey=$HOME/.ssh/id_ed25519"#,
    );
}

/// Commits the systems with this kernel, tagged with its version.
fn release(lab: &Lab, kernel: &str) {
    systems(lab, "prod", &MACHINES, kernel);
    let flake = lab.home().join("flake");
    let text = fs::read_to_string(flake.join("flake.nix")).unwrap();
    fs::write(
        flake.join("flake.nix"),
        text.replacen("      nix8sSystems = ", &format!("{CONFIGURATION}      nix8sSystems = "), 1),
    )
    .unwrap();
    fs::write(flake.join("settings.json"), settings().to_string()).unwrap();
    git::tag(lab, kernel);
}

fn create(lab: &Lab) {
    let object = |group: &str, kind: &str, metadata: Value, spec: Value| {
        json!({ "apiVersion": format!("{group}.homystack.com/v1alpha1"), "kind": kind, "metadata": metadata, "spec": spec }).to_string()
    };
    let machine = |name: &str| {
        let host = lab.host(name);
        let spec = json!({ "ipAddress": host.address(), "hostKey": host.public_key(), "sshKeySecretRef": { "name": "keys" } });
        object("nio", "Machine", json!({ "name": name, "labels": { "role": role(name) } }), spec)
    };
    let chosen = |role: &str, count: u32| json!({ "count": count, "machineSelector": { "matchLabels": { "role": role } } });
    let spec = json!({
        "gitRepo": git::ssh(lab), "ref": "6.12", "credentialsRef": { "name": "git-ssh" },
        "controlPlane": chosen("control-plane", 3), "dataPlane": chosen("worker", 1),
    });
    let cluster = object("nico", "KubernetesCluster", json!({ "name": "prod" }), spec);
    fs::write(lab.home().join("prod.json"), MACHINES.map(machine).concat() + &cluster).unwrap();
    run(lab, &format!("{}kubectl apply --filename prod.json", git::CREDENTIALS));
}

/// The machines on which one of these effects was begun, in order.
fn begun(lab: &Lab, effects: &[&str]) -> Vec<String> {
    let events = run(lab, "events");
    let events = events.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let machine = |event: &Value, effect: &str| {
        Some(event["what"]["started"]["effect"][effect]["machine"].as_str()?.to_owned())
    };
    events.filter_map(|event| effects.iter().find_map(|effect| machine(&event, effect))).collect()
}

/// Changes the cluster's spec, and waits for a field of its status.
fn change(lab: &Lab, spec: &Value, field: &str, value: &str) {
    let patch = json!({ "spec": spec });
    run(
        lab,
        &format!(
            "kubectl patch kcluster/prod --type=merge --patch '{patch}'; waits kcluster/prod '.status.{field}' {value}"
        ),
    );
}

/// Rolls out another kernel: one machine after the other, the workers first. Old systems leave the pod afterwards.
fn update(lab: &Lab) {
    release(lab, "6.18");
    change(lab, &json!({ "ref": "6.18" }), r#"conditions[?(@.type=="Ready")].reason"#, "WaitingForApproval");
    assert_eq!(begun(lab, &["drain", "switch", "reboot"]), [""; 0]);
    let all = MACHINES.map(|name| format!("interrupt/{name}")).join(",");
    run(lab, &format!("kubectl annotate kcluster/prod nix8s.io/approve={all}"));
    run(lab, r#"waits "nixconf --all" .status.appliedCommit $(git -C flake rev-parse HEAD)"#);
    let mut order = begun(lab, &["drain", "switch", "reboot", "uncordon"]);
    order.dedup();
    assert_eq!(order.len(), MACHINES.len(), "{order:?}");
    order[..2].sort();
    order[2..].sort();
    assert_eq!(order, ["w1", "w2", "cp1", "cp2", "cp3"]);
    let collected = "kubectl logs --namespace=nix8s-system --selector=app.kubernetes.io/name=nix8s-operator --tail=-1 --ignore-errors";
    run(
        lab,
        &format!(
            "timeout 120 sh -c 'until {collected} | grep \"Collected garbage.* [1-9][0-9]* store paths\"; do sleep 2; done'"
        ),
    );
}

/// Checks that the image's user can use Nix, that installed machines accept the key of their Machine, that machines are updated one
/// at a time, that the kubeconfig works, and that deletion leaves no objects behind.
#[test]
#[ignore = "takes minutes: make test-operator"]
fn a_cluster_is_installed_scaled_updated_and_released_while_a_node_of_the_operator_dies() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &[&MANAGEMENT[..], &MACHINES].concat()) else {
        return;
    };
    let lab = &lab;
    install(lab);
    lab.write_flake("{}");
    let _git = git::serve(lab);
    release(lab, "6.12");
    create(lab);

    // Midway: the machines are installed, and the cluster has begun.
    run(
        lab,
        r#"timeout 600 bash -c "$(declare -f events); until events | grep -q '\"done\":{\"effect\":{\"init'; do sleep 2; done" || { logs; exit 1; }"#,
    );
    lab.host("m2").power_off();
    run(lab, "waits kcluster/prod .status.phase Ready");
    change(lab, &json!({ "dataPlane": { "count": 2 } }), "dataPlaneReady", "2/2");
    assert_eq!(
        run(lab, "own wait --for=condition=Ready --timeout=120s node --all | grep -c 'condition met'"),
        "5"
    );
    let mut installed = begun(lab, &["install"]);
    installed.sort();
    assert_eq!((installed, begun(lab, &["init"]).len()), (MACHINES.map(str::to_owned).to_vec(), 1));

    update(lab);

    let last =
        run(lab, "kubectl get kcluster/prod --output=jsonpath='{.status.selectedDataPlaneMachines[1]}'");
    change(lab, &json!({ "dataPlane": { "count": 1 } }), "plan.approve[0]", &format!("remove/{last}"));
    let plugin = "mkdir plugins; ln -s $(command -v nix8s) plugins/kubectl-nix8s; PATH=$PWD/plugins:$PATH kubectl nix8s plan";
    assert!(run(lab, plugin).ends_with(&format!("interrupt/w2,remove/{last}")));
    run(
        lab,
        &format!(
            "kubectl annotate --overwrite kcluster/prod nix8s.io/approve=remove/{last}; own wait --for=delete --timeout=300s node/{last}"
        ),
    );

    run(
        lab,
        "kubectl annotate --overwrite kcluster/prod nix8s.io/approve=destroy/prod
        kubectl delete kcluster/prod --timeout=600s || { logs; exit 1; }; waits 'mach --all' .status.hasConfiguration false",
    );
    run(
        lab,
        "kubectl wait --for=delete --timeout=120s secret/prod-kubeconfig secret/prod-nix8s-log-1 nixconf/prod-cp1",
    );
    for host in MACHINES.map(|name| lab.host(name)) {
        assert_eq!(
            host.sh(
                "systemctl is-active k3s.service | grep -x active || true; ls -A /var/lib/rancher/k3s/server || true"
            ),
            ""
        );
        run(lab, &format!("ssh -o BatchMode=yes {} true", host.address()));
    }
}
