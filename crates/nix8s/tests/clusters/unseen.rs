//! Secrets stay secret: they are not in a run's output, its files or the arguments of programs, and on machines only
//! root can read them.

use std::process::Command;

use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::place;

/// The arguments and the environment of every program that nix8s started, directly or indirectly.
fn traced(lab: &Lab, args: &[&str]) -> (std::process::Output, String) {
    let inside = lab.operator(
        Command::new(place::NIX8S).args(args).current_dir(lab.home().join("flake")).env("NO_COLOR", "1"),
    );
    let record = tempfile::NamedTempFile::new().unwrap();
    let mut strace = Command::new("strace");
    strace.args(["--follow-forks", "--quiet=all", "--trace=execve", "--no-abbrev", "--string-limit=1000000"]);
    strace.arg("--output").arg(record.path()).arg(inside.get_program()).args(inside.get_args());
    let output = strace.output().unwrap();
    (output, String::from_utf8_lossy(&std::fs::read(record.path()).unwrap()).into_owned())
}

/// From the first observation to a Ready cluster, with real programs and machines.
#[test]
#[ignore = "takes minutes: make test-features"]
fn no_secret_of_a_run_is_in_arguments_environments_outputs_or_files_of_others() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    if Command::new("strace").arg("--version").output().is_err() {
        nix8s_lab::report_skipped("strace is not installed (Debian: strace)");
        return;
    }
    let kubernetes = lab.kubernetes();
    lab.write_k3s_cluster(&[]);
    let directory = format!("cd {}/flake", lab.home().display());
    let text = place::done(
        &lab,
        &format!(
            "{directory}; nix8s init ../other >&2; nix8s secrets generate >&2; EDITOR=cat nix8s secrets edit"
        ),
    );
    // Tokens, and the lines of keys except the first ones, which contain the public key in the same form for every key.
    let secrets: Vec<&str> = text
        .split('\n')
        .map(|line| line.rsplit_once(": ").map_or(line, |(_, value)| value).trim().trim_matches('"'))
        .filter(|value| {
            value.len() >= 20 && value.bytes().all(|b| b.is_ascii_alphanumeric() || b"+/=_-".contains(&b))
        })
        .filter(|value| {
            !value.starts_with("b3BlbnNzaC1rZXktdjE")
                && !value.starts_with("AAAA")
                && !value.starts_with("age1")
        })
        .collect();
    assert!(secrets.len() >= 6, "{} in {} lines", secrets.len(), text.lines().count());
    let seen = |what: &str, text: &str| {
        for secret in &secrets {
            assert!(!text.contains(secret), "{what} has a secret in it");
        }
    };

    let (output, started) = traced(&lab, &["apply", "--yes", "-v"]);
    let transcript = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{transcript}");
    kubernetes.wait_until("/api/v1/nodes", ".items | length == 2");
    assert!(
        started.contains("nixos-anywhere") && started.contains("ssh-agent")
            || started.contains("SSH_AUTH_SOCK")
    );
    seen("what it prints", &transcript);
    seen("what a program was started with", &started);

    // On the operator's computer, every file but the encrypted one is searched; on machines, those that other users can
    // read.
    let patterns = lab.home().join("patterns");
    std::fs::write(&patterns, secrets.join("\n") + "\n").unwrap();
    let found =
        place::done(&lab, "cd; grep -rlFf patterns . /tmp /run --exclude=patterns 2> /dev/null || true");
    assert_eq!(found, "", "files of the operator");
    for host in lab.hosts() {
        host.copy_executable(&patterns, "/root/patterns");
        let found = host.sh(
            "chmod 600 /root/patterns
            grep -rlFf /root/patterns /etc /var /run /root /tmp /usr/local --exclude=patterns 2> /dev/null |
              while read -r file; do find \"$file\" -perm /077 2> /dev/null; done
            grep -rlFf /root/patterns /nix/store /boot 2> /dev/null || true
            cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2> /dev/null | tr '\\0' '\\n' | grep -Ff /root/patterns || true
            journalctl --quiet --all | grep -Ff /root/patterns || true",
        );
        assert_eq!(found, "", "{}", host.name());
    }
}
