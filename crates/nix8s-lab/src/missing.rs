//! Finds out whether this computer can run a lab, and what is missing if not.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;
use std::process::Stdio;
use std::sync::Mutex;
use std::sync::PoisonError;

/// Programs that a lab needs, and the Debian packages that contain them.
const PROGRAMS: &[(&str, &str)] = &[
    ("curl", "curl"),
    ("ip", "iproute2"),
    ("nsenter", "util-linux"),
    ("ssh-keygen", "openssh-client"),
    ("systemd-nspawn", "systemd-container"),
    ("unshare", "util-linux"),
];

const SWITCHED_OFF: &str =
    "the lab is switched off (NIX8S_LAB=off): make test-hosts and test-clusters run this";

/// What is missing on this computer, as a sentence.
pub fn find_missing_prerequisite() -> Option<String> {
    if std::env::var_os("NIX8S_LAB").is_some_and(|value| value == "off") {
        return Some(SWITCHED_OFF.to_owned());
    }
    append_to_skip_log("ran", None);
    if !rustix::process::getuid().is_root() {
        return Some("only root can make namespaces and mounts".to_owned());
    }
    let (programs, packages): (Vec<&str>, BTreeSet<&str>) =
        PROGRAMS.iter().copied().filter(|(program, _)| !is_on_path(program)).unzip();
    if !programs.is_empty() {
        let packages: Vec<&str> = packages.into_iter().collect();
        return Some(format!("there is no {} (Debian: {})", programs.join(", no "), packages.join(" ")));
    }
    // Tries the kernel features that a lab needs: an overlay in memory, a bridge with an interface in another network namespace,
    // and control groups.
    const TRY: &str = "mount -t tmpfs tmpfs /run && mkdir /run/a /run/b /run/c /run/netns && \
        mount -t overlay overlay -o lowerdir=/run/a,upperdir=/run/b,workdir=/run/c /run/a && \
        ip netns add x && ip link add lab type bridge && ip link add y type veth peer name eth0 netns x && \
        mount -t cgroup2 cgroup2 /sys/fs/cgroup";
    let tried = Command::new("unshare")
        .args(["--mount", "--net", "--pid", "--fork", "sh", "-c", TRY])
        .stdin(Stdio::null())
        .output();
    match tried {
        Ok(output) if output.status.success() => None,
        Ok(output) => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            Some(format!(
                "the kernel or its security policy does not allow overlay mounts and network namespaces: {}",
                stderr.trim()
            ))
        }
        Err(why) => Some(format!("unshare does not run: {why}")),
    }
}

/// Reports why a test is skipped. Each reason is printed once, directly to stderr, because the test runner hides the output of
/// passing tests.
pub fn report_skipped(why: &str) {
    match why {
        SWITCHED_OFF => append_to_skip_log("deferred", None),
        _ => append_to_skip_log("skipped", Some(why)),
    }
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if REPORTED.lock().unwrap_or_else(PoisonError::into_inner).insert(why.to_owned()) {
        let _ = writeln!(std::io::stderr(), "SKIPPED: {why}");
    }
}

/// Records the outcome of the current test in `$NIX8S_SKIP_LOG`, which `cargo xtask skips` checks at the end of a CI run.
fn append_to_skip_log(outcome: &str, reason: Option<&str>) {
    let Some(log) = std::env::var_os("NIX8S_SKIP_LOG") else { return };
    // The test runner names each thread after its test.
    let thread = std::thread::current();
    let reason = reason.map(|reason| format!("\t{}", reason.replace('\n', " "))).unwrap_or_default();
    let line = format!("{outcome}\t{}{reason}\n", thread.name().unwrap_or("a thread of a test"));
    let file = std::fs::File::options().append(true).create(true).open(log);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("NIX8S_SKIP_LOG names a writable file");
}

/// Whether a program is in the PATH.
pub fn is_on_path(name: &str) -> bool {
    find_program(name).is_some()
}

/// Where a program is in the PATH.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain([Path::new("/usr/sbin").to_owned()]);
    directories.map(|directory| directory.join(name)).find(|path| path.exists())
}
