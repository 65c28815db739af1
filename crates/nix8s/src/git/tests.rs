//! Tests with real Git repositories.

use super::*;

/// A repository with a branch, a tag with a message, and a later commit.
fn repository(directory: &Path) -> Repository {
    let git = |arguments: &[&str]| {
        let names = ["-c", "user.name=a", "-c", "user.email=a@example.com"];
        let run = Command::new("git").args(names).args(arguments).current_dir(directory).output().unwrap();
        assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
    };
    git(&["init", "--quiet", "--initial-branch=main"]);
    for (file, more) in [("one", Some("v1")), ("two", None)] {
        fs::write(directory.join(file), file).unwrap();
        git(&["add", "."]);
        git(&["commit", "--quiet", "-m", file]);
        more.iter().for_each(|tag| git(&["tag", "-a", tag, "-m", tag]));
    }
    let url = format!("file://{}", directory.display());
    Repository { url, reference: None, credentials: Some(BTreeMap::new()) }
}

#[test]
fn only_a_path_in_a_nix_file_imports_a_secret() {
    let directory = tempfile::tempdir().unwrap();
    let (repository, root) = (repository(directory.path()), directory.path());
    fs::write(root.join("a.nix"), "[ ../token /etc/key ./key.pub ] # ./key").unwrap();
    fs::write(root.join("README.md"), "./key").unwrap();
    repository.run(root, &["add", "."], COMMAND_TIMEOUT).unwrap();
    repository
        .run(
            root,
            &["-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "-m", "a"],
            COMMAND_TIMEOUT,
        )
        .unwrap();
    assert_eq!(["token", "key"].map(|name| repository.is_imported(root, name)), [true, false]);
}

#[test]
fn exactly_the_reference_is_checked_out() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let head = repository(from.path());
    let tag = Repository { reference: Some("v1".to_owned()), ..head.clone() };
    let (newest, tagged) =
        (head.resolve_commit(from.path()).unwrap(), tag.resolve_commit(from.path()).unwrap());
    assert_ne!(newest, tagged);
    assert!(head.check_out(&newest, to.path()).unwrap());
    assert!(to.path().join("two").exists());
    assert!(!head.check_out(&newest, to.path()).unwrap(), "nothing has changed");
    assert!(tag.check_out(&tagged, to.path()).unwrap());
    assert!(to.path().join("one").exists());
    let named = Repository { reference: Some(newest.clone()), ..head };
    assert_eq!(named.resolve_commit(from.path()).unwrap(), newest);
    let fresh = tempfile::tempdir().unwrap();
    let older = Repository { reference: Some(tagged.clone()), ..named.clone() };
    assert!(older.check_out(&tagged, fresh.path()).unwrap());
    assert!(!fresh.path().join("two").exists());
    let missing = Repository { reference: Some("no".to_owned()), ..named };
    assert!(missing.resolve_commit(from.path()).unwrap_err().to_string().contains("has no branch or tag no"));
    let url = "https://name:t0ken@example.com/a.git".to_owned();
    assert_eq!(Repository { url, ..missing }.redact_url(), "https://(removed)@example.com/a.git");
}

#[test]
fn a_repository_that_does_not_answer_stays_at_the_last_commit_of_its_reference() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (head, project) = (repository(from.path()), to.path().join("project"));
    fs::create_dir(&project).unwrap();
    let (commit, _) = head.resolve_commit_or_last(&project).unwrap();
    drop(from);
    assert!(matches!(head.resolve_commit_or_last(&project), Ok((last, Some(_))) if last == commit));
    assert!(
        Repository { reference: Some("v1".to_owned()), ..head }.resolve_commit_or_last(&project).is_err()
    );
}

#[test]
fn files_that_were_written_over_those_of_a_repository_are_restored() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let repository = repository(from.path());
    repository.check_out(&repository.resolve_commit(from.path()).unwrap(), to.path()).unwrap();
    for name in ["one", "new"] {
        fs::write(to.path().join(name), "other").unwrap();
    }
    repository.track_files(to.path(), &["new"]).unwrap();
    repository.restore_files(to.path(), &["one".to_owned(), "new".to_owned()]).unwrap();
    assert_eq!(fs::read_to_string(to.path().join("one")).unwrap(), "one");
    assert!(!to.path().join("new").exists());
}

#[test]
fn a_link_that_leads_out_of_a_repository_is_refused() {
    for (target, is_accepted) in
        [("one", true), ("later", true), ("/etc/passwd", false), ("..", false), ("../identity", false)]
    {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        std::os::unix::fs::symlink(target, from.path().join("link")).unwrap();
        let repository = repository(from.path());
        let commit = repository.resolve_commit(from.path()).unwrap();
        for _ in 0..2 {
            assert_eq!(repository.check_out(&commit, to.path()).is_ok(), is_accepted, "{target}");
        }
        assert_eq!(to.path().join("link").is_symlink(), is_accepted, "{target}");
    }
}

#[test]
fn a_token_is_in_no_message() {
    let directory = tempfile::tempdir().unwrap();
    let credentials = BTreeMap::from([("token".to_owned(), Redacted::from("s3cret"))]);
    let repository =
        Repository { url: "file:///nowhere".to_owned(), reference: None, credentials: Some(credentials) };
    let error = repository.resolve_commit(directory.path()).unwrap_err();
    assert!(!format!("{error} {:?} {repository:?}", error.output).contains("s3cret"));
}

#[test]
fn a_server_that_hangs_is_given_up() {
    let mut sleep = Command::new("sleep");
    let child = sleep.arg("1000").process_group(0).spawn().unwrap();
    assert_eq!(
        wait_with_timeout(child, Duration::from_millis(50), &trace::TracedProgram::begin(&sleep)).unwrap(),
        None
    );
}

#[test]
fn an_unsigned_commit_leaves_the_last_signed_commit_checked_out() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut repository = repository(from.path());
    let unsigned = repository.resolve_commit(from.path()).unwrap();
    let sign = "ssh-keygen -q -t ed25519 -N '' -f key; echo a@example.com $(cat key.pub)
    git -c user.name=a -c user.email=a@example.com -c gpg.format=ssh commit -q --allow-empty -m signed -S$PWD/key";
    let signers = Command::new("sh").args(["-ec", sign]).current_dir(from.path()).output().unwrap().stdout;
    repository.credentials =
        Some([("signers".to_owned(), String::from_utf8(signers).unwrap().into())].into());
    let signed = repository.resolve_commit(from.path()).unwrap();
    assert!(repository.check_out(&signed, to.path()).unwrap());
    assert!(repository.check_out(&unsigned, to.path()).unwrap_err().message.contains("is not signed"));
    assert_eq!(repository.find_last_signed(to.path()), Some(signed));
}
