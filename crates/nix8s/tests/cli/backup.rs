//! The `backup` commands with destinations that fail, wrong clocks, and keys that need an age plugin.

use std::io::Write;

use nix8s_lab::Bucket;
use sha2::Digest;

use crate::desk::Desk;
use crate::project::Ran;
use crate::project::SMALL;

const NAME: &str = "prod-20261220T233400Z-1f3a9c2e.tar.gz.age";

/// A project whose backups go to the directory `here` and to a bucket, and a backup in the documented format.
fn project(endpoint: &str) -> (Desk, Vec<u8>) {
    let desk = Desk::new("provider: age");
    let backup = format!(
        "    backup: {{ to: [./here, 's3://{}'], endpoint: '{endpoint}' }}\n    members:\n",
        Bucket::NAME
    );
    desk.project.write("nix8s.yaml", SMALL.replace("    members:\n", &backup).as_bytes());
    let manifest = r#"{ "version": 1, "cluster": "prod", "distribution": "k3s", "kubernetes": "v1.34.3+k3s1",
        "etcd": "3.6.4", "at": "2026-12-20T23:34:00Z", "machine": "prod-cp1" }"#;
    let etcd = [b"data".as_slice(), sha2::Sha256::digest(b"data").as_slice()].concat();
    let mut tar = tar::Builder::new(Vec::new());
    for (name, bytes) in [("backup.json", manifest.as_bytes()), ("etcd.db", &etcd)] {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        tar.append_data(&mut header, name, bytes).unwrap();
    }
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&tar.into_inner().unwrap()).unwrap();
    let recipient: age::x25519::Recipient = desk.recipient().parse().unwrap();
    let plain = gzip.finish().unwrap();
    desk.project.write("plain.tar.gz", &plain);
    let file = age::encrypt(&recipient, &plain).unwrap();
    (desk, file)
}

#[test]
fn a_bucket_without_credentials_does_not_hide_the_backups_in_a_directory() {
    let (desk, file) = project("http://127.0.0.1:1");
    desk.project.write(&format!("here/{NAME}"), &file);
    let listed = desk.run(&["backup", "list"]);
    assert!(listed.code != 0 && listed.stdout.contains(NAME), "{}", listed.all());
    assert!(listed.stderr.contains("Set AWS_ACCESS_KEY_ID"), "{}", listed.all());
    let shown = desk.well(&["backup", "show"]);
    assert!(shown.stdout.contains("Kubernetes  v1.34.3+k3s1"), "{}", shown.all());
    assert!(shown.stderr.contains("there may be a newer backup"), "{}", shown.all());
}

#[test]
fn the_copy_in_a_bucket_is_used_if_the_one_in_a_directory_is_damaged() {
    let Some(bucket) = Bucket::start_or_skip() else { return };
    let (desk, file) = project(&bucket.endpoint);
    let show = || {
        let mut command = desk.command(&["backup", "show"]);
        command.env("AWS_ACCESS_KEY_ID", Bucket::KEY).env("AWS_SECRET_ACCESS_KEY", Bucket::SECRET);
        Ran::from(command.output().unwrap())
    };
    desk.project.write(&format!("here/{NAME}"), &file[..file.len() - 1]);
    assert_ne!(show().code, 0);
    std::fs::write(bucket.file(NAME), &file).unwrap();
    let shown = show();
    assert!(shown.code == 0 && shown.stderr.contains("from s3://backups"), "{}", shown.all());
    assert!(shown.stdout.contains("from prod-cp1"), "{}", shown.all());
}

/// Replaces ssh and the control plane: the real age encrypts the archive for the first recipient in the request.
const CONTROL_PLANE: &str = r#"#!/bin/sh
case " $* " in *" -O "*) exit 0 ;; esac
recipient=$(timeout 1 cat | grep -o '"recipients":\["age1[a-z0-9]*' | head -n 1 | cut -d'"' -f4)
PATH=/usr/bin age -r "$recipient" plain.tar.gz | tee sent
printf 'uid:1f3a9c2e-0\nsha256:%s\n\nnix8s: ended with 0\n' "$(sha256sum sent | cut -c1-64)" >&2
"#;

/// A project with these lines in its cluster, and a backup. Returns `None` if age is not installed.
fn prepare_backups(settings: &str) -> Option<(Desk, Vec<u8>)> {
    if !std::path::Path::new("/usr/bin/age").exists() {
        nix8s_lab::report_skipped("Debian's age is not installed");
        return None;
    }
    let (desk, file) = project("http://127.0.0.1:1");
    desk.project.write(
        "nix8s.yaml",
        SMALL.replace("    members:\n", &format!("    {settings}\n    members:\n")).as_bytes(),
    );
    desk.program("ssh", CONTROL_PLANE);
    Some((desk, file))
}

fn count_backups(desk: &Desk) -> usize {
    desk.run(&["backup", "list"]).stdout.matches(".tar.gz.age").count()
}

#[test]
fn backups_from_the_future_replace_neither_the_new_backup_nor_newest() {
    let Some((desk, file)) = prepare_backups("backup: { to: ./here, keep: 1 }") else { return };
    for year in ["2020", "2999"] {
        desk.project.write(&format!("here/{}", NAME.replace("2026", year)), &file);
    }
    let made = desk.well(&["backup", "now"]);
    assert!(made.stderr.contains("dated in the future"), "{}", made.all());
    assert_eq!(count_backups(&desk), 2);
    let shown = desk.well(&["backup", "show"]);
    assert!(shown.stdout.contains(made.stdout.split(' ').next().unwrap()), "{}", shown.all());
}

#[test]
fn a_backup_that_misses_a_destination_replaces_no_complete_backup() {
    let Some((desk, file)) = prepare_backups("backup: { to: [./here, /nonexistent/nas], keep: 1 }") else {
        return;
    };
    let listed = desk.run(&["backup", "list"]);
    assert!(listed.code == 1 && !listed.stderr.contains("There is no backup"), "{}", listed.all());
    desk.project.write(&format!("here/{}", NAME.replace("2026", "2020")), &file);
    for _ in 0..2 {
        let failed = desk.run(&["backup", "now"]);
        assert!(failed.stderr.contains("/nonexistent/nas does not exist"), "{}", failed.all());
        assert_eq!(count_backups(&desk), 2);
    }
}

#[test]
fn an_age_plugin_opens_the_secrets_and_the_backups() {
    let Some((desk, _)) = prepare_backups("backup: { to: ./here }") else { return };
    let path = std::env::var_os("PATH").unwrap();
    let Some(plugin) = std::env::split_paths(&path)
        .map(|directory| directory.join("age-plugin-pq"))
        .find(|file| file.exists())
    else {
        return nix8s_lab::report_skipped("age-plugin-pq is not on the PATH");
    };
    std::fs::write(desk.identity(), include_str!("plugin-identity.txt")).unwrap();
    let refused = desk.run(&["secrets", "generate"]);
    assert!(refused.stderr.contains("age-plugin-pq, which is not installed"), "{}", refused.all());

    std::os::unix::fs::symlink(plugin, desk.home.path().join("bin/age-plugin-pq")).unwrap();
    desk.well(&["secrets", "generate"]);
    desk.well(&["secrets", "check", "--detailed-exitcode"]);
    desk.well(&["backup", "now"]);
    assert!(desk.well(&["backup", "show"]).stdout.contains("from prod-cp1"));
}

#[test]
fn no_cluster_is_started_while_its_backups_cannot_be_listed() {
    let (desk, _) = project("http://127.0.0.1:1");
    for name in ["ssh", "curl", "nix"] {
        desk.program(name, "#!/bin/sh\n[ \"$1\" = --version ] && echo 'nix (Nix) 2.26.3'");
    }
    desk.well(&["secrets", "generate"]);
    let refused = desk.run(&["apply", "--yes"]);
    assert!(
        refused.code != 0 && refused.stderr.contains("could not check for backups of prod"),
        "{}",
        refused.all()
    );
}

#[test]
fn a_backup_in_the_place_of_the_cluster_leads_to_the_flag() {
    let ran = crate::project::Project::new(SMALL).run(&["backup", "show", "newest", "--simulate"]);
    assert!(ran.code != 0 && ran.stderr.contains("`--from`"), "{}", ran.all());
}
