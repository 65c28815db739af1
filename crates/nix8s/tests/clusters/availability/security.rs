//! The security of the production defaults on a running cluster. The numbers are those of the CIS benchmark (docs/concepts/security.md).

use nix8s_lab::Distribution;
use nix8s_lab::Lab;

use crate::real::eventually;
use crate::real::sh;

/// Returns the checks that fail.
pub fn list_failed_checks(lab: &Lab, distribution: Distribution) -> Vec<&'static str> {
    let cp1 = lab.host("cp1");
    let address = cp1.address();
    let passes =
        |script: &str| sh(lab, &format!("if ({script}) >/dev/null 2>&1; then echo yes; fi")) == "yes";
    let passes_on_host =
        |script: &str| cp1.sh(&format!("if ({script}) >/dev/null 2>&1; then echo yes; fi")) == "yes";
    let connects = |port: u16| passes(&format!("timeout 2 bash -c '</dev/tcp/{address}/{port}'"));
    let kubelet = eventually(lab, "kubectl get --raw /api/v1/nodes/prod-cp1/proxy/configz");
    let kubelet = &serde_json::from_str::<serde_json::Value>(&kubelet).unwrap()["kubeletconfig"];
    sh(lab, "kubectl create secret generic plain --from-literal=password=correct-horse-battery");
    let privileged = "kubectl run root --image=docker.io/lab/web:1 --privileged --dry-run=server";
    let is_kubeadm = distribution == Distribution::Kubeadm;
    let data = if is_kubeadm { "/var/lib/etcd" } else { "/var/lib/rancher/k3s/server/db/etcd" };
    let checks = [
        ("1.2.15 no profiling", !passes("kubectl get --raw /debug/pprof/cmdline")),
        (
            "1.3.2 and 1.4.1 no profiling",
            !is_kubeadm
                || passes_on_host("[ $(grep -l profiling=false /etc/kubernetes/manifests/* | wc -l) = 3 ]"),
        ),
        ("1.2.16 audit log", passes_on_host("grep -rq /secrets /var/log/kubernetes")),
        ("4.1.9 mode", !is_kubeadm || passes_on_host("[ $(stat -c %a /var/lib/kubelet/config.yaml) = 600 ]")),
        (
            "encrypted Secrets",
            passes_on_host(&format!(
                "grep -rq secrets/default/plain {data} && ! grep -rq correct-horse-battery {data}"
            )),
        ),
        ("seccomp", passes("kubectl exec deployment/web -- sh -c 'grep Seccomp:.2 /proc/1/status'")),
        ("reserved memory", kubelet["systemReserved"]["memory"].is_string()),
        ("Pod Security", sh(lab, &format!("{privileged} 2>&1")).contains("baseline")),
        ("ports for members", connects(6443) && ![2379, 2380, 10250].into_iter().any(connects)),
    ];
    checks.into_iter().filter(|(_, has_passed)| !has_passed).map(|(name, _)| name).collect()
}
