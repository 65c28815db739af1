//! Recovery: all control planes from a backup, and a cluster that has lost the majority of etcd.

use std::io::Read;
use std::path::Path;

use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use nix8s_lab::VERSIONS;

use crate::interrupted::kill_procedure_at;
use crate::interrupted::move_to_another_computer;
use crate::interrupted::read_finishing_command;
use crate::real::apply;
use crate::real::ask_etcd;
use crate::real::assert_plan_waits;
use crate::real::edit;
use crate::real::install;
use crate::real::is_well;
use crate::real::json;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::text;

const WEB: &str = r#"{ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" }, "spec": { "replicas": 2,
    "selector": { "matchLabels": { "app": "web" } }, "template": { "metadata": { "labels": { "app": "web" } }, "spec": {
      "terminationGracePeriodSeconds": 1, "containers": [{ "name": "web", "image": "lab/web:1" }] } } } }"#;

const HOSTS: [&str; 4] = ["cp1", "cp2", "cp3", "w1"];
const NODES: [&str; 4] = ["prod-cp1", "prod-cp2", "prod-cp3", "prod-w1"];

/// Creates a Deployment and a Secret.
pub fn deploy(lab: &Lab) {
    apply(lab, "web", WEB);
    kubectl(lab, &["create", "secret", "generic", "word", "--from-literal=word=hunter2"]);
    runs(lab);
}

pub fn runs(lab: &Lab) {
    kubectl(lab, &["rollout", "status", "deployment/web", "--timeout=180s"]);
    let secret = kubectl(lab, &["get", "secret", "word", "--output=jsonpath={.data.word}"]);
    assert_eq!(secret, "aHVudGVyMg==");
}

/// The newest revision of the cluster's objects.
fn revision(lab: &Lab) -> u64 {
    let list: serde_json::Value =
        serde_json::from_str(&kubectl(lab, &["get", "--raw", "/api/v1/namespaces"])).unwrap();
    list["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

/// Removes all files of Kubernetes from a control plane.
pub const WIPE: &str = "systemctl stop k0s k3s kubelet; /run/current-system/sw/bin/k3s-killall.sh >/dev/null 2>&1; pkill -x etcd; pkill kube-
    rm -rf /var/lib/rancher/k3s/server /var/lib/k0s/etcd /var/lib/k0s/pki /var/lib/etcd/member /etc/kubernetes/pki /etc/kubernetes/*.conf /etc/kubernetes/manifests/*";

/// Writes the backup in `bytes` with another value in its manifest, as another cluster or release would have made it.
fn described(lab: &Lab, bytes: &[u8], key: &str, value: &str) -> String {
    let keys = std::fs::read_to_string(lab.home().join(".config/nix8s/age/keys.txt")).unwrap();
    let identity: age::x25519::Identity = keys.lines().find_map(|line| line.parse().ok()).unwrap();
    let plain = age::decrypt(&identity, bytes).unwrap();
    let mut changed = tar::Builder::new(GzEncoder::new(Vec::new(), flate2::Compression::none()));
    for entry in tar::Archive::new(GzDecoder::new(plain.as_slice())).entries().unwrap() {
        let (mut entry, mut content) = (entry.unwrap(), Vec::new());
        entry.read_to_end(&mut content).unwrap();
        let (path, mut header) = (entry.path().unwrap().into_owned(), entry.header().clone());
        if path.ends_with("backup.json") {
            let mut manifest: serde_json::Value = serde_json::from_slice(&content).unwrap();
            manifest[key] = value.into();
            content = manifest.to_string().into_bytes();
        }
        header.set_size(content.len() as u64);
        changed.append_data(&mut header, path, content.as_slice()).unwrap();
    }
    let changed = changed.into_inner().unwrap().finish().unwrap();
    let file = lab.home().join("described.tar.gz.age");
    std::fs::write(&file, age::encrypt(&identity.to_public(), &changed).unwrap()).unwrap();
    file.to_str().unwrap().to_owned()
}

/// All control planes are lost, and the user has a backup.
pub fn comes_back_from_a_backup(lab: &Lab, nodes: &[&str], distribution: Distribution) {
    let version = distribution.node_version(FIRST);
    deploy(lab);
    let made = nix8s(lab, &["backup", "now"], 0);
    assert!(made.contains("prod-") && made.contains(".backups"), "{made}");
    let status = json(lab, &["status", "-o", "json"]);
    assert!(status["clusters"][0]["backup"]["at"].is_string(), "{status}");
    nix8s(lab, &["backup", "check"], 0);
    let drill = nix8s(lab, &["rehearse", "--lose", "cp1,cp2,cp3"], 0);
    assert!(drill.contains("nix8s restore prod --from prod-"), "{drill}");
    let listed = json(lab, &["backup", "list", "-o", "json"]);
    let name = listed["backups"][0]["name"].as_str().unwrap().to_owned();
    let at = format!(".local/state/nix8s/prod.backups/{name}");
    let bytes = std::fs::read(lab.home().join(&at)).unwrap();
    assert!(!bytes.windows(7).any(|window| window == b"hunter2"));

    // Another cluster with this name has a newer backup in the same place.
    let uid = kubectl(lab, &["get", "namespace", "kube-system", "--output=jsonpath={.metadata.uid}"])[..8]
        .to_owned();
    assert!(name.ends_with(&format!("-{uid}.tar.gz.age")), "{name}");
    let other = lab.home().join(".local/state/nix8s/prod.backups/prod-20991231T000000Z-00000000.tar.gz.age");
    std::fs::write(&other, &bytes).unwrap();
    assert!(nix8s(lab, &["backup", "check"], 0).contains(&name));
    let output = nix8s(lab, &["restore", "prod", "--from", "newest", "--confirm", "prod"], 64);
    assert!(output.contains("several clusters") && output.contains(&name), "{output}");
    std::fs::remove_file(&other).unwrap();

    // An unusable backup is refused before anything is touched.
    let cut = lab.home().join("cut.tar.gz.age");
    std::fs::write(&cut, &bytes[..bytes.len() / 2]).unwrap();
    let output = nix8s(lab, &["restore", "prod", "--from", cut.to_str().unwrap(), "--confirm", "prod"], 1);
    assert!(output.contains("damaged or incomplete"), "{output}");
    for (key, value, reason) in [
        ("cluster", "other", "the backup is from the cluster other, not from prod"),
        ("uid", "00000000-0000-0000-0000-000000000000", "a backup of another cluster with this name"),
        ("kubernetes", "v1.99.0", "the backup is from Kubernetes v1.99.0"),
    ] {
        let other = described(lab, &bytes, key, value);
        let output = nix8s(lab, &["restore", "prod", "--from", &other, "--confirm", "prod"], 4);
        assert!(output.contains(reason), "{output}");
        std::fs::remove_file(other).unwrap();
    }

    kubectl(lab, &["create", "deployment", "later", "--image=lab/web:1"]);
    if distribution == Distribution::K3s {
        nix8s(lab, &["secrets", "rotate", "--only", "token"], 0);
        nix8s(lab, &["secrets", "deliver", "--yes"], 0);
    }
    // A machine that answers cannot be left behind.
    nix8s(lab, &["restore", "prod", "--from", "newest", "--lost", "cp3", "--confirm", "prod"], 4);
    let plan = nix8s(lab, &["restore", "prod", "--from", "newest"], 4);
    assert!(plan.contains("Deployment later in default") && plan.contains("--confirm prod"), "{plan}");
    let seen = revision(lab);
    for host in lab.hosts().filter(|host| host.name().contains("cp")) {
        host.run(&["sh", "-c", WIPE]);
    }
    let output = restore_with_interruptions(lab);
    is_well(lab, nodes, &version);
    runs(lab);
    assert!(revision(lab) > seen + 1_000_000, "no client knows a revision of the restored cluster");
    let deployments = kubectl(lab, &["get", "deployments", "--output=name"]);
    assert_eq!(deployments.trim(), "deployment.apps/web", "{output}");
}

/// Kills a restore three times, and finishes it on a computer without state. Returns the output of the last run.
fn restore_with_interruptions(lab: &Lab) -> String {
    let restore = ["restore", "prod", "--from", "newest", "--confirm", "prod"];
    kill_procedure_at(lab, &restore, "record that a restore has begun");
    assert_plan_waits(lab, "procedure-is-unfinished");
    kill_procedure_at(lab, &restore, "restore the cluster from the backup");
    kill_procedure_at(lab, &restore, "record that the cluster has restarted");
    move_to_another_computer(lab);
    let finish = read_finishing_command(lab);
    let output = nix8s(lab, &finish.iter().map(String::as_str).collect::<Vec<_>>(), 0);
    println!("{output}");
    output
}

const LIST_RAFT_SNAPSHOTS: &str =
    "cd /var/lib; find etcd k0s/etcd rancher/k3s/server/db/etcd -name '*.snap' | sort";

/// Two of three control planes are permanently lost: the third one continues with all data.
pub fn comes_back_from_one_member(lab: &Lab, nodes: &[&str], distribution: Distribution) {
    kubectl(lab, &["create", "configmap", "written-last"]);
    lab.host("cp1").power_off();
    lab.host("cp2").power_off();
    let snapshots = lab.host("cp3").sh(LIST_RAFT_SNAPSHOTS);
    let transcript = nix8s(lab, &["recover", "prod", "--confirm", "prod"], 1);
    assert!(transcript.contains("nix8s recover prod --lost prod-cp1 --lost prod-cp2"), "{transcript}");
    let recover = ["recover", "prod", "--lost", "cp1", "--lost", "cp2", "--confirm", "prod"];
    for words in [
        "record that a recovery has begun",
        "restart etcd as a single-member cluster",
        "done    prod-cp3: restart etcd",
    ] {
        kill_procedure_at(lab, &recover, words);
    }
    move_to_another_computer(lab);
    let finish = read_finishing_command(lab);
    let finish: Vec<&str> = finish.iter().map(String::as_str).collect();
    let output = crate::real::command(lab, &finish).output().unwrap();
    let transcript = text(&output);
    println!("{transcript}");
    let cp3 = lab.host("cp3");
    let seen = cp3.sh("export PATH=$PATH:/run/current-system/sw/bin; for k in /etc/kubernetes/admin.conf /etc/rancher/k3s/k3s.yaml /var/lib/k0s/pki/admin.conf; do [ ! -e $k ] || break; done
        kubectl --kubeconfig $k get configmap written-last --output=name");
    assert_eq!(seen, "configmap/written-last", "{transcript}");
    assert_eq!(output.status.code(), Some(0), "{transcript}");
    // An etcd before 3.5.22 gives the others all data only through a Raft snapshot.
    assert_ne!(cp3.sh(LIST_RAFT_SNAPSHOTS), snapshots);
    cp3.sh("! grep -rsE 'snapshot-count(=|: )1\\b' /etc/kubernetes/manifests /var/lib/rancher/k3s/server/db/etcd/config | grep .");
    // The others return with their old data, one at a time, and join.
    for name in ["cp1", "cp2"] {
        lab.host(name).power_on();
        // nix8s does not wait for a machine that was declared lost.
        crate::real::eventually(lab, &format!("ssh-keyscan {name} | grep ed25519"));
        nix8s(lab, &["apply", "--yes", "--node", name], 0);
    }
    nix8s(lab, &["apply", "--yes"], 0);
    is_well(lab, nodes, &distribution.node_version(FIRST));
    runs(lab);
    // k0s's members serve clients only on their loopback addresses.
    if distribution != Distribution::K0s {
        assert_members_agree(lab);
    }
}

/// Healthy members have had different data after `--force-new-cluster` (etcd, issue 14009).
fn assert_members_agree(lab: &Lab) {
    let revision = revision(lab);
    let members = ask_etcd(lab, &format!("endpoint hashkv --cluster --rev={revision}"));
    let hashes: Vec<u64> =
        members.as_array().unwrap().iter().map(|member| member["HashKV"]["hash"].as_u64().unwrap()).collect();
    assert_eq!(hashes, [hashes[0]; 3], "{members:#}");
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn k3s_comes_back_from_a_backup_and_from_one_member() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &HOSTS) else { return };
    lab.write_k3s_cluster(&[]);
    install(&lab, Distribution::K3s);
    comes_back_from_a_backup(&lab, &NODES, Distribution::K3s);
    comes_back_from_one_member(&lab, &NODES, Distribution::K3s);
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn kubeadm_comes_back_from_one_member() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &HOSTS) else { return };
    lab.write_cluster(Distribution::Kubeadm, FIRST, &[]);
    install(&lab, Distribution::Kubeadm);
    deploy(&lab);
    comes_back_from_one_member(&lab, &NODES, Distribution::Kubeadm);
}

/// Starts two members of etcd on the host, and prints what `recover` learns of the second one: as a learner, and once it has a vote.
const LEARNER: &str = r#"set -eu
    PATH=/opt/kubernetes/programs/etcd:$PATH
    member() {
      etcd --name=$1 --data-dir=/tmp/$1/var/lib/etcd --initial-cluster=$3 --initial-cluster-state=$4 --log-outputs=/tmp/$1.log \
        --listen-client-urls=http://127.0.0.1:${2}79 --advertise-client-urls=http://127.0.0.1:${2}79 \
        --listen-peer-urls=http://127.0.0.1:${2}80 --initial-advertise-peer-urls=http://127.0.0.1:${2}80 >/dev/null 2>&1 &
    }
    # A write that the second member has applied is in its log, with what was committed before.
    end() {
      etcdctl put key $1 >/dev/null
      until [ "$(etcdctl --endpoints=127.0.0.1:2479 get key --consistency=s --print-value-only 2>/dev/null)" = $1 ]; do sleep 0.2; done
      etcdctl put key next >/dev/null
      /usr/local/sbin/nix8s on-node --root /tmp/b etcd-end
    }
    member a 23 a=http://127.0.0.1:2380 new
    until etcdctl member add b --learner --peer-urls=http://127.0.0.1:2480 >/dev/null 2>&1; do sleep 0.2; done
    member b 24 a=http://127.0.0.1:2380,b=http://127.0.0.1:2480 existing
    end learner
    until etcdctl member promote $(etcdctl member list | sed -n 's/,.*, true$//p') >/dev/null 2>&1; do sleep 0.2; done
    end voter
    pkill -KILL -x etcd"#;

#[test]
fn a_learner_of_etcd_is_no_member_to_continue_with() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    let host = lab.host("cp1");
    host.copy_executable(Path::new(env!("CARGO_BIN_EXE_nix8s")), "/usr/local/sbin/nix8s");
    let ran = host.run(&["timeout", "300", "sh", "-c", LEARNER]);
    let ends: Vec<&str> = ran.stdout.lines().collect();
    assert!(matches!(ends[..], ["null", voter] if voter.contains("index")), "{ends:?}: {}", ran.stderr);
}

/// An upgrade is taken back: the machines return to the release before it, and the cluster to its state of that time.
fn returns_from_an_upgrade(distribution: Distribution, hosts: &[&str]) {
    let Some(lab) = Lab::with_kubernetes_or_skip(&VERSIONS[..2], hosts) else { return };
    let nodes: Vec<String> = hosts.iter().map(|host| format!("prod-{host}")).collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    let [before, after] = [VERSIONS[0], VERSIONS[1]].map(|version| distribution.version(version));
    lab.write_cluster(distribution, VERSIONS[0], &[]);
    install(&lab, distribution);
    deploy(&lab);
    nix8s(&lab, &["backup", "now"], 0);

    edit(&lab, |configuration| configuration.replace(before.as_str(), &after));
    nix8s(&lab, &["apply", "--yes"], 0);
    is_well(&lab, &nodes, &after);
    kubectl(&lab, &["create", "deployment", "later", "--image=lab/web:1"]);

    edit(&lab, |configuration| configuration.replace(after.as_str(), &before));
    assert_plan_waits(&lab, "cluster-goes-back");
    nix8s(&lab, &["restore", "prod", "--from", "newest"], 4);
    let output = nix8s(&lab, &["restore", "prod", "--from", "newest", "--confirm", "prod"], 0);
    println!("{output}");
    is_well(&lab, &nodes, &before);
    runs(&lab);
    let deployments = kubectl(&lab, &["get", "deployments", "--output=name"]);
    assert_eq!(deployments.trim(), "deployment.apps/web", "{output}");
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn an_upgrade_of_k3s_is_taken_back() {
    returns_from_an_upgrade(Distribution::K3s, &["cp1", "cp2", "cp3", "w1"]);
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn an_upgrade_of_kubeadm_is_taken_back() {
    returns_from_an_upgrade(Distribution::Kubeadm, &["cp1", "w1"]);
}

/// The machine of the only control plane is gone, and another one takes its place. The worker keeps its pods meanwhile.
#[test]
#[ignore = "takes minutes: make test-features"]
fn a_cluster_returns_on_a_new_machine() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "cp2", "w1"]) else { return };
    lab.write_k3s_cluster(&[]);
    let new = lab.host("cp2").address().to_owned();
    edit(&lab, |configuration| {
        let members = configuration.lines().filter(|line| !line.contains(" cp2: "));
        members.map(|line| format!("{line}\n")).collect()
    });
    install(&lab, Distribution::K3s);
    deploy(&lab);
    nix8s(&lab, &["backup", "now"], 0);

    lab.host("cp1").power_off();
    // The systems know their addresses, too.
    for file in ["flake/nix8s.yaml", "flake/fleet.json"] {
        let path = lab.home().join(file);
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(path, text.replace(lab.host("cp1").address(), &new)).unwrap();
    }
    nix8s(&lab, &["node", "replace", "cp1"], 0);
    let applied = text(&crate::real::command(&lab, &["apply", "--yes"]).output().unwrap());
    assert!(applied.contains("nix8s restore prod"), "{applied}");
    let output = nix8s(&lab, &["restore", "prod", "--from", "newest", "--confirm", "prod"], 0);
    println!("{output}");
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::K3s.version(FIRST));
    runs(&lab);
}
