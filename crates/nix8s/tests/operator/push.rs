//! `nix8s state push`: a real cluster that was installed with the command line goes on in the operator, unchanged.
//! `nix8s operator exec` then restores it.

use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::Management;
use crate::git;
use crate::pod::ONLY_ITS_KEYS;

#[test]
fn a_running_cluster_is_handed_over_unchanged_and_can_be_restored() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    lab.write_k3s_cluster(&[]);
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
    restore(&management);
}

fn restore(management: &Management<'_>) {
    management.script(
        "kubectl --kubeconfig=own create configmap precious
        nix8s operator exec prod -- node show prod-cp1
        nix8s operator exec prod -- backup now
        kubectl --kubeconfig=own delete configmap precious",
    );
    // While one has the state, no other gets it: also after it was killed.
    let refused = management.script(
        r#"mkfifo input; setsid nix8s operator exec prod -- --config - validate <>input >held 2>&1 &
        until [ -L .local/state/nix8s/exec.d/prod/*/newest ]; do kill -0 $!; sleep 0.1; done
        ! nix8s operator exec prod -- plan 2>&1
        kill -KILL -$!
        ! NIX8S_STATE_DIR=other nix8s operator exec prod -- plan 2>&1"#,
    );
    assert!(
        refused.contains("on this computer is working on") && refused.contains("on another computer"),
        "{refused}"
    );
    assert_eq!(
        management.field("kcluster/prod", r#".status.conditions[?(@.type=="Paused")].status"#),
        "True"
    );
    let ended =
        management.script("nix8s operator exec prod -- restore prod --from newest </dev/null || echo $?");
    assert!(ended.ends_with("4\n"), "the exit code is that of the command: {ended}");

    management.script("nix8s operator exec prod -- restore prod --from newest --confirm prod");
    let is_ready = r#"[.status.conditions[] | select(.status == "True").type] | index("Ready") and (index("Paused") | not)"#;
    management.wait_until("kubernetesclusters/prod", is_ready);
    management.script("kubectl --kubeconfig=own get configmap precious");
    let log = management
        .script(r"kubectl get secret prod-nix8s-log-1 --output=jsonpath='{.data.events\.jsonl}' | base64 -d");
    assert_eq!(log.matches(r#""command":"apply""#).count(), 1, "a restore deploys nothing: {log}");
    assert!(log.contains(r#""command":"rejoin""#), "{log}");

    // Approvals that were used do not count again for an empty cluster.
    management.script(
        r#"kubectl patch kcluster/prod --type=merge --patch '{"spec":{"paused":true}}'
        kubectl annotate kcluster/prod nix8s.io/approve=erase-all/prod-cp1
        nix8s operator exec prod -- destroy prod --confirm prod"#,
    );
    assert_eq!(management.field("kcluster/prod", ".metadata.annotations"), "");
    assert_eq!(management.field("secret/prod-nix8s-log-1", ".data"), "");
    assert_eq!(
        management
            .script("grep -rlE 'AGE-SECRET|PRIVATE KEY|client-key-data' .local/state/nix8s/exec.d || true"),
        ""
    );
}
