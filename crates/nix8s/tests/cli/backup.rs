//! `backup list` and `backup show` with several places, of which one fails.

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
    let file = age::encrypt(&recipient, &gzip.finish().unwrap()).unwrap();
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
