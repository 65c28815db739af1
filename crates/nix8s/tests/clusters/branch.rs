//! A service deploys the signed commits of a branch, whatever happens in a second clone that shares its state directory.

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::real::*;

const COMMIT: &str = "git add --all; git -c user.name=a -c user.email=a@example.com -c gpg.format=ssh -c user.signingkey=$HOME/signer commit -q -S -m change";

/// Writes a system and a manifest that show this release.
fn write_release(lab: &Lab, release: &str) {
    lab.write_k3s_cluster(&[("cp1", &format!(r#""release": "{release}""#))]);
    write(
        lab,
        "app/note.yaml",
        &format!(
            "{{ apiVersion: v1, kind: ConfigMap, metadata: {{ name: note }}, data: {{ release: '{release}' }} }}"
        ),
    );
}

fn read_deployed(lab: &Lab) -> [String; 2] {
    [
        lab.host("cp1").sh("cat /run/current-system/nixos-version"),
        kubectl(lab, &["get", "configmap", "note", "-o", "jsonpath={.data.release}"]),
    ]
}

/// Makes a backup due, and waits until the service has made it.
fn await_backup(lab: &Lab) {
    let before = sh(lab, "ls ~/backups/* | wc -l");
    // The service may still be finishing the previous backup, and then writes its record again.
    eventually(
        lab,
        &format!(
            "tail ~/service.log; [ $(ls ~/backups/* | wc -l) -gt {before} ] || {{ rm -f ~/.local/state/nix8s/prod/backup.json; false; }}"
        ),
    );
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_service_deploys_only_signed_commits_next_to_drafts() {
    let Some(lab) = &Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    write_release(lab, "25.05");
    set(lab, "manifests", "{ resources: { app: { dir: app, namespace: default } } }");
    set(lab, "backup", &format!("{{ schedule: 24h, to: {}/backups }}", lab.home().display()));
    edit(lab, |text| format!("{text}reconciler: {{ interval: 5s }}\n"));
    install(lab, Distribution::K3s);
    sh(
        lab,
        &format!(
            "ssh-keygen -q -t ed25519 -N '' -f ~/signer; echo a@example.com $(cat ~/signer.pub) > ~/signers
        git init -qb main; {COMMIT}; git clone -q . ~/service"
        ),
    );
    let _service = Server::start(
        lab,
        &format!(
            "{} run --config ~/service --branch main --signers ~/signers > ~/service.log 2>&1",
            env!("CARGO_BIN_EXE_nix8s")
        ),
    );
    await_backup(lab);

    sh(lab, "sed s/note/untracked/ app/note.yaml > ~/service/app/untracked.yaml");
    write_release(lab, "99.99");
    for mistake in ["", "typo: 1\n"] {
        edit(lab, |text| text + mistake);
        for line in include_str!("../cli/read-only.txt").lines() {
            let output = command(lab, &Vec::from_iter(line.split(' '))).output().unwrap();
            assert!(line != "plan" || output.status.success() == mistake.is_empty(), "{}", text(&output));
        }
        await_backup(lab);
        assert_eq!(read_deployed(lab), ["25.05"; 2]);
    }

    // Not even a mistake in the service's own clone reaches its subprocesses.
    sh(lab, "cp nix8s.yaml ~/service; cp app/note.yaml ~/service/app");
    await_backup(lab);
    assert_eq!(read_deployed(lab), ["25.05"; 2]);

    sh(lab, "git restore .; git -C ~/service restore .");
    write_release(lab, "25.11");
    sh(lab, COMMIT);
    eventually(
        lab,
        "tail ~/service.log; nix8s plan --detailed-exitcode && nix8s status -o json | grep $(git rev-parse HEAD)",
    );
    assert_eq!(read_deployed(lab), ["25.11"; 2]);
    assert!(!kubectl(lab, &["get", "configmaps"]).contains("untracked"));
    assert_eq!(lab.host("cp1").sh("cat /nix/store/*/nixos-version | grep -c 99.99 || true"), "0");
}
