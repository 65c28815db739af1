//! The operator runs in pods: as the user of its image, on a read-only root, with the rights that its manifests give it.

use std::process::Command;

use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::place::done;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::secrets;

/// Writes an image as `scripts/operator/Containerfile` describes it. Instead of Debian it has links to the Debian of the
/// lab's hosts, which containers find in /opt/host.
const IMAGE: &str = r#"
mkdir -p layer/etc layer/data layer/tmp layer/nix image
for folder in bin sbin lib lib64; do ln -s "usr/$folder" "layer/$folder"; done
ln -s /opt/host/usr layer/usr
echo 'nix8s:x:65532:65532::/data:/bin/sh' > layer/etc/passwd
cp "$1" layer/nix8s
tar --create --owner=0 --group=0 --directory=layer --file=image/layer.tar .
layer=$(sha256sum image/layer.tar | cut -d' ' -f1)
cat > image/config.json <<CONFIG
{"architecture":"amd64","os":"linux","config":{"Entrypoint":["/nix8s"],"User":"65532:65532","WorkingDir":"/data",
"Env":["PATH=/usr/local/bin:/usr/bin:/bin"]},"rootfs":{"type":"layers","diff_ids":["sha256:$layer"]}}
CONFIG
echo '[{"Config":"config.json","RepoTags":["docker.io/library/nix8s-operator:lab"],"Layers":["layer.tar"]}]' > image/manifest.json
tar --create --directory=image --file=image.tar .
rm -r layer image
"#;

/// Which pod leads.
fn leader(lab: &Lab) -> String {
    let holder = [
        "get",
        "lease/nix8s-operator",
        "--namespace=nix8s-system",
        "--output=jsonpath={.spec.holderIdentity}",
    ];
    kubectl(lab, &holder).split('_').next().unwrap_or_default().to_owned()
}

fn add(lab: &Lab, name: &str) {
    let host = lab.host(name);
    // Installing it gave it another host key.
    let key = host.sh("cat /etc/ssh/ssh_host_ed25519_key.pub");
    let key = key.split(' ').take(2).collect::<Vec<_>>().join(" ");
    let own = std::fs::read_to_string(lab.home().join(".ssh/id_ed25519.pub")).unwrap();
    host.sh(&format!("mkdir -p /root/.ssh; echo '{}' >> /root/.ssh/authorized_keys", own.trim()));
    let machine = format!(
        "{{ apiVersion: nio.homystack.com/v1alpha1, kind: Machine, metadata: {{ name: {name} }}, \
         spec: {{ ipAddress: {}, hostKey: {}, sshKeySecretRef: {{ name: keys }} }} }}",
        host.address(),
        key.trim()
    );
    let file = lab.home().join("machine.yaml");
    std::fs::write(&file, machine).unwrap();
    kubectl(lab, &["apply", "--filename", file.to_str().unwrap()]);
    let answers = "--for=jsonpath={.status.discoverable}=true";
    let waited = format!("kubectl wait {answers} --timeout=100s machines.nio.homystack.com/{name}");
    let state = "for what in 'get machines.nio.homystack.com --output=yaml' 'logs --namespace=nix8s-system --selector=app.kubernetes.io/name=nix8s-operator --tail=40'
        do kubectl $what >&2; done; exit 1";
    done(
        lab,
        &format!(
            "export KUBECONFIG=$HOME/.local/state/nix8s/prod/k8s/kubeconfig; {waited} || {{ {state}; }}"
        ),
    );
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn the_operator_looks_at_machines_from_its_pod_and_another_pod_takes_over() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    lab.cluster(&[]);
    secrets(&lab);
    nix8s(&lab, &["apply", "--yes"], 0);
    let made = lab
        .operator(Command::new("bash").args(["-euc", IMAGE, "image", env!("CARGO_BIN_EXE_nix8s")]))
        .output()
        .unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    for host in lab.hosts() {
        host.put(&lab.home().join("image.tar"), "/opt/disk/image.tar");
        host.sh("ctr=$(ls /opt/kubernetes/[0-9]*/ctr | head -n 1)
            $ctr --address /run/k3s/containerd/containerd.sock --namespace k8s.io images import /opt/disk/image.tar");
    }
    let manifests = "nix8s operator manifests --image docker.io/library/nix8s-operator:lab > operator.yaml";
    done(&lab, manifests);
    let file = lab.home().join("operator.yaml");
    kubectl(&lab, &["apply", "--filename", file.to_str().unwrap()]);
    let rollout =
        ["rollout", "status", "deployment/nix8s-operator", "--namespace=nix8s-system", "--timeout=170s"];
    kubectl(&lab, &rollout);

    let key = format!("--from-file=ssh-privatekey={}", lab.home().join(".ssh/id_ed25519").display());
    kubectl(&lab, &["create", "secret", "generic", "keys", &key]);
    add(&lab, "w1");
    let facts =
        kubectl(&lab, &["get", "machines.nio.homystack.com/w1", "--output=jsonpath={.status.hardwareFacts}"]);
    assert!(facts.contains("/dev/disk/by-id/") && facts.contains("NixOS"), "{facts}");

    let first = leader(&lab);
    kubectl(&lab, &["delete", "pod", &first, "--namespace=nix8s-system", "--grace-period=0", "--force"]);
    add(&lab, "cp1");
    assert_ne!(leader(&lab), first);
    kubectl(&lab, &rollout);
}
