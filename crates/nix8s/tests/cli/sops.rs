//! The real program sops (`NIX8S_SOPS`, or the one on the PATH): nix8s and sops read each other's files, and sops's
//! exit codes mean what nix8s says.

use std::path::PathBuf;
use std::process::Command;
use std::process::Output;

use crate::desk::Desk;
use crate::project::Ran;

/// A desk with the real program on its PATH; `None` if there is none.
fn desk() -> Option<Desk> {
    let named = std::env::var_os("NIX8S_SOPS").map(PathBuf::from);
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let program = named.or_else(|| {
        std::env::split_paths(&paths).map(|directory| directory.join("sops")).find(|path| path.is_file())
    });
    let Some(program) = program else {
        nix8s_lab::report_skipped("there is no sops, on the PATH or in $NIX8S_SOPS");
        return None;
    };
    let desk = Desk::new("provider: sops");
    desk.program("sops", &format!("#!/bin/sh\nexec {} \"$@\"\n", program.display()));
    Some(desk)
}

/// Runs sops in the project, as a user would.
fn sops(desk: &Desk, args: &[&str]) -> Output {
    Command::new(desk.home.path().join("bin/sops"))
        .args(args)
        .current_dir(desk.project.path())
        .env("SOPS_AGE_KEY_FILE", desk.identity())
        .env("SOPS_DISABLE_VERSION_CHECK", "true")
        .output()
        .unwrap()
}

fn well(desk: &Desk, args: &[&str]) -> String {
    let output = sops(desk, args);
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn sops_and_nix8s_read_each_others_files() {
    let Some(desk) = desk() else { return };
    desk.well(&["secrets", "generate"]);
    let (kept, values) = (std::fs::read_to_string(desk.file()).unwrap(), desk.values());
    assert!(kept.contains("\nsops:\n") && kept.contains("ENC[AES256_GCM,"), "{kept}");
    assert!(values.iter().all(|(_, value)| !kept.contains(value.as_str())), "{kept}");
    let file = desk.file();
    let file = file.to_str().unwrap();
    let (_, token) = values.iter().find(|(name, _)| name == "token").unwrap();
    assert_eq!(well(&desk, &["decrypt", "--extract", r#"["token"]["value"]"#, file]), *token);

    well(&desk, &["set", file, r#"["token"]["value"]"#, r#""ours-from-now-on""#]);
    assert!(desk.values().contains(&("token".to_owned(), "ours-from-now-on".to_owned())));
    desk.well(&["secrets", "rotate", "--only", "host-key/prod-w1"]);
    assert!(well(&desk, &["decrypt", file]).contains("ours-from-now-on"));
}

/// A recipient that is added to `.sops.yaml` and with `sops updatekeys` can read the file from then on, and no others
/// can.
#[test]
fn recipients_are_those_of_sops_yaml() {
    let Some(desk) = desk() else { return };
    let other = Desk::new("provider: sops");
    let rule = |keys: &[String]| {
        let text = format!("creation_rules:\n  - path_regex: secrets/.*\n    age: {}\n", keys.join(","));
        desk.project.write(".sops.yaml", text.as_bytes());
    };
    rule(&[desk.recipient()]);
    desk.well(&["secrets", "generate"]);
    let as_other = || {
        let mut command = desk.command(&["secrets", "check"]);
        Ran::from(command.env("SOPS_AGE_KEY_FILE", other.identity()).output().unwrap())
    };
    let ran = as_other();
    assert!(ran.code == 4 && ran.stderr.contains("no available key decrypts the file"), "{}", ran.all());
    rule(&[desk.recipient(), other.recipient()]);
    well(&desk, &["updatekeys", "--yes", desk.file().to_str().unwrap()]);
    assert_eq!(as_other().code, 0);
}

#[test]
fn errors_of_sops_are_printed_with_advice() {
    let Some(desk) = desk() else { return };
    desk.project.write(".sops.yaml", b"creation_rules:\n  - path_regex: other/.*\n    age: age1x\n");
    let ran = desk.run(&["secrets", "generate"]);
    assert!(
        ran.code == 3 && ran.stderr.contains("add a rule for this file to `.sops.yaml`"),
        "{}",
        ran.all()
    );
    assert!(!desk.file().exists());
    std::fs::remove_file(desk.project.path().join(".sops.yaml")).unwrap();
    desk.well(&["secrets", "generate"]);
    let kept = std::fs::read_to_string(desk.file()).unwrap();
    let (_, value) = kept.split_once("value: ").unwrap();
    let (value, _) = value.split_once('\n').unwrap();
    // A value that was replaced by another one, and one that was overwritten with plain text, which sops would print.
    for other in [value.replace("data:", "data:AAAA"), "hunter2hunter2".to_owned()] {
        std::fs::write(desk.file(), kept.replace(value, &other)).unwrap();
        let ran = desk.run(&["secrets", "check"]);
        assert!(ran.code == 4 && ran.stderr.contains("the file was modified without sops"), "{}", ran.all());
        assert!(!ran.all().contains("hunter2hunter2"), "{}", ran.all());
    }
}
