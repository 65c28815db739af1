//! `nix8s state push`: a real cluster that was installed with the command line goes on in the operator, unchanged.

use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::Management;
use crate::git;
use crate::pod::ONLY_ITS_KEYS;

#[test]
fn a_running_cluster_is_handed_over_and_nothing_is_done_to_it() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    lab.cluster(&[]);
    management.script("cd flake; unset KUBECONFIG; nix8s secrets generate; nix8s apply --yes");
    lab.host("cp1").sh(&format!("{ONLY_ITS_KEYS}; systemctl restart ssh"));
    // The repository has the secrets too, for the user's key.
    let _git = git::serve(&lab);
    git::tag(&lab, "v1");
    management.script(git::CREDENTIALS);
    let unchanged =
        || lab.host("cp1").sh("cat /var/lib/nix8s/identity.json; systemctl show --property=MainPID k3s");
    let before = unchanged();

    let refused = management.script("cd flake; ! nix8s state push 2>&1");
    assert!(refused.contains("--git-repo"), "{refused}");
    let push = format!("cd flake; nix8s state push --git-repo {} --credentials git-http", git::HTTP);
    // The first attempt fails halfway.
    let failed = management.script(&format!(
        "is_allowed() {{ kubectl create secret generic probe --dry-run=server >/dev/null 2>&1; }}
        kubectl create quota none --hard=secrets=0; while is_allowed; do sleep 0.1; done
        ({push} 2>&1) && exit 1
        kubectl delete quota none; until is_allowed; do sleep 0.1; done"
    ));
    assert!(failed.contains("did not accept the cluster"), "{failed}");
    assert_eq!(management.field("kcluster/prod", ".spec.paused"), "true");
    management.script(&push);
    management.script("rm -r .config/nix8s .ssh/id_ed25519");

    let _operator = management.operator_with("real", &[]);
    management.wait_until(
        "kubernetesclusters/prod",
        r#".status | .phase == "Ready" and .appliedMachines["prod-cp1"] != null"#,
    );
    management.wait_until(
        "machines/prod-cp1",
        r#".status | .discoverable and .hasConfiguration and .claimedBy == "prod""#,
    );
    assert_eq!(unchanged(), before);
    let nodes = "kubectl get secret prod-kubeconfig --output=jsonpath='{.data.kubeconfig}' | base64 -d >own; kubectl --kubeconfig=own get nodes";
    assert!(management.script(nodes).contains("prod-cp1"));
}
