//! `nix8s run --branch` with real Git and real signatures, on simulated machines.

use std::process::Command;

use crate::project::Project;
use crate::project::SMALL;
use crate::recover::run;
use crate::run::Loop;

/// Runs a script in the project's clone. The author works in `.author`, and pushes to `.origin`.
fn run_script(project: &Project, script: &str) -> String {
    const PUSH: &str = r#"push() { git -C .author -c user.name=a -c user.email=a@example.com -c gpg.format=ssh commit -qam change --allow-empty "$@"
        git -C .author push -qf origin HEAD:main; }"#;
    let mut shell = Command::new("sh");
    shell
        .args(["-ec", &format!("{PUSH}\n{script}")])
        .current_dir(project.path())
        .env("HOME", project.path().join(".keys"));
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn clone_project() -> Project {
    let project = Project::new(SMALL);
    run_script(
        &project,
        r#"mkdir .keys; for key in good other; do ssh-keygen -q -t ed25519 -N '' -f .keys/$key; done
        echo "a@example.com $(cat .keys/good.pub)" > .keys/signers
        git init -q --bare -b main .origin; git clone -q .origin .author; mv nix8s.yaml .author; git -C .author add .; push -S$HOME/good
        git init -q -b main; git remote add origin $PWD/.origin; git pull -q origin main"#,
    );
    project.write(".author/nix8s.yaml", format!("{SMALL}reconciler: {{ interval: 1s }}\n").as_bytes());
    run_script(&project, "push -S$HOME/good; git pull -q origin main");
    project
}

#[test]
fn only_valid_signed_descendants_are_checked_out() {
    let project = clone_project();
    let first = run_script(&project, "rm .git/FETCH_HEAD; git rev-parse HEAD");
    let mut service = Loop::begin_with(&project, &["--branch", "main", "--signers", ".keys/signers"]);
    for (script, expected) in [
        ("push", "is not signed by an allowed signer"),
        ("push -S$HOME/other", "is not signed by an allowed signer"),
        (
            "sed -i s/worker/wroker/ .author/nix8s.yaml; push -S$HOME/good",
            "cannot be used: the configuration has",
        ),
        ("git push -qf origin HEAD~:refs/heads/main", "force-pushed"),
    ] {
        run_script(&project, script);
        service.wait_for_message(expected);
        assert_eq!(run_script(&project, "git rev-parse HEAD"), first);
    }
    let newest = run_script(
        &project,
        "sed -i s/wroker/worker/ .author/nix8s.yaml; push -S$HOME/good; git -C .author rev-parse HEAD",
    );
    service.wait_for_message("Checked out the commit");
    while !service.get("/metrics").1.contains(&newest) {
        service.line();
    }
    assert!(run(&project, "status --simulate").stdout.contains(&format!("Git: commit {newest:.12} of main")));
    assert_eq!(service.end().0, Some(0));
    assert!(!project.path().join(".git/FETCH_HEAD").exists(), "that file belongs to the user's `git pull`");
}

#[test]
fn the_service_does_not_start_outside_a_clone_or_on_an_unsigned_commit() {
    const RUN: &str = "run --simulate --pace 1 --branch main --signers .keys/signers";
    assert!(run(&Project::new(SMALL), RUN).stderr.contains("needs a project in a Git clone"));
    let project = clone_project();
    run_script(&project, "push; git pull -q origin main");
    assert!(run(&project, RUN).stderr.contains("is not signed by an allowed signer"));
}

#[test]
fn openpgp_signatures_count_only_with_a_key_in_the_file() {
    const RUN: &str = "run other --simulate --pace 1 --branch main --signers .keys/signers";
    if Command::new("gpg").arg("--version").output().is_err() {
        return nix8s_lab::report_skipped("gpg is not installed");
    }
    let project = clone_project();
    run_script(
        &project,
        "for name in good other; do gpg --batch --passphrase '' --quick-generate-key $name@example.com ed25519; done
        git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m signed -Sgood@example.com; gpgconf --kill all",
    );
    // The signature is checked before the name of the cluster.
    for (name, expected) in [("other", "is not signed by an allowed signer"), ("good", "no cluster")] {
        run_script(
            &project,
            &format!("gpg --no-autostart --export --armor {name}@example.com > .keys/signers"),
        );
        let stderr = run(&project, RUN).stderr;
        assert!(stderr.contains(expected), "{stderr}");
    }
}

#[test]
fn neither_a_local_change_nor_a_commit_that_was_pulled_by_hand_is_deployed() {
    let project = clone_project();
    let mut service = Loop::begin_with(&project, &["--branch", "main", "--signers", ".keys/signers"]);
    service.rests("converged");
    run_script(&project, "echo '# local' >> nix8s.yaml");
    service.wait_for_message("has uncommitted changes");
    run_script(&project, "grep local nix8s.yaml; echo '# remote' >> .author/nix8s.yaml; push");
    run_script(&project, "git checkout -q nix8s.yaml; git pull -q $PWD/.origin main");
    service.wait_for_message("it has no signature");
    run_script(&project, "push -S$HOME/good");
    service.wait_for_message("Checked out the commit");
}

#[test]
fn the_service_starts_on_a_signed_descendant_after_the_signing_key_has_changed() {
    let project = clone_project();
    let script = r#"echo "a@example.com $(cat .keys/other.pub)" > .keys/signers; push -S$HOME/other; git -C .author rev-parse HEAD"#;
    let newest = run_script(&project, script);
    Loop::begin_with(&project, &["--branch", "main", "--signers", ".keys/signers"]).end();
    assert_eq!(run_script(&project, "git rev-parse HEAD"), newest);
}

#[test]
fn the_service_starts_on_the_commit_that_corrects_an_invalid_commit() {
    let project = clone_project();
    run_script(&project, "sed -i s/worker/wroker/ .author/nix8s.yaml; push; git pull -q origin main");
    run_script(&project, "sed -i s/wroker/worker/ .author/nix8s.yaml; push");
    Loop::begin_with(&project, &["--branch", "main"]).rests("converged");
}

#[test]
fn a_refused_working_tree_is_used_as_soon_as_it_is_clean() {
    let project = clone_project();
    run_script(&project, "touch .author/README; git -C .author add .; push; git pull -q origin main");
    let mut service = Loop::begin_with(&project, &["--branch", "main"]);
    service.rests("converged");
    run_script(
        &project,
        "echo local > README; echo '# new' >> .author/nix8s.yaml; push; git pull -q origin main",
    );
    service.wait_for_message("The previous configuration stays in use");
    run_script(&project, "git restore README");
    service.wait_for_message("The new configuration is now in use");
}

#[test]
fn a_shallow_clone_follows_the_branch_with_its_submodules() {
    let project = clone_project();
    run_script(
        &project,
        "git fetch -q --depth 1 file://$PWD/.origin main; test -s .git/shallow; git config --global protocol.file.allow always
        git clone -q .origin .library; git -C .author submodule --quiet add $PWD/.library lib; push",
    );
    let mut service = Loop::begin_in(&project, &["--branch", "main"], &[("GIT_ALLOW_PROTOCOL", "file")]);
    service.wait_for_message("Checked out the commit");
    assert!(project.path().join("lib/nix8s.yaml").exists());
}

#[test]
fn mistakes_in_the_arguments_are_not_blamed_on_a_commit_and_no_token_is_printed() {
    let project = clone_project();
    let stderr = |arguments: &str| run(&project, &format!("run --simulate --pace 1 {arguments}")).stderr;
    assert!(stderr("--branch master").contains("has no branch master"));
    assert!(stderr("--branch main --signers .keys/good.pub").contains("contains no key"));
    run_script(&project, "git remote set-url origin 'http://127.0.0.1:9/x.git?private_token=SECRETtoken123'");
    let mut service = Loop::begin_with(&project, &["--branch", "main"]);
    service.wait_for_message("The previous commit stays in use");
    assert!(!service.end().1.contains("SECRETtoken123"));
}
