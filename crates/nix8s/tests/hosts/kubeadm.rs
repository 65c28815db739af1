//! kubeadm on a host: it runs to its end, only once at a time, and its secrets are in no process list.

use std::path::Path;
use std::process::Child;
use std::process::Command;

use nix8s_lab::Host;
use nix8s_lab::Lab;

use crate::place::NIX8S;
use crate::place::Ran;
use crate::place::operator;

const UNIT: &str = "nix8s-runs-kubeadm";

/// A slow kubeadm that dies when it cannot write its output, like programs in Go.
const KUBEADM: &str = r#"#!/bin/sh
say() { echo "$1" || exit 141; }
say "[$1] begins"
case $1 in
  init) until [ -e /run/go-on ]; do say "[init] waits"; sleep 0.1; done ;;
  join)
    { ps axww -o args; systemctl show nix8s-runs-kubeadm.service; } > /run/seen
    cp "$3" /run/joins-with
    until [ -e /run/go-on ]; do sleep 0.1; done ;;
  upgrade) say "[ERROR Swap]: running with swap on is not supported" >&2; exit 1 ;;
  reset) command -v crictl > /run/crictl ;;
esac
touch "/run/$1.done"
"#;

/// Runs nix8s on the host over SSH, as nix8s does.
fn on_node(lab: &Lab, arguments: &str) -> Ran {
    operator(lab, Command::new("bash").args(["-c", &format!("ssh -n cp1 nix8s on-node {arguments}")]))
}

fn begin(lab: &Lab, command: &str) -> Child {
    lab.operator(Command::new("bash").args(["-c", command])).spawn().unwrap()
}

/// Ends our side of a connection, as when it breaks or the user presses Ctrl-C twice.
fn break_off(host: &Host<'_>, mut child: Child) {
    host.sh(
        "pkill -TERM -f '[o]n-node kubeadm'; while pgrep -f '[o]n-node kubeadm' > /dev/null; do sleep 0.1; done
        if pkill -TERM -x systemd-run; then while pgrep -x systemd-run > /dev/null; do sleep 0.1; done; fi",
    );
    child.kill().unwrap();
    child.wait().unwrap();
}

fn wait_for(host: &Host<'_>, condition: &str) {
    host.sh(&format!("until {condition}; do sleep 0.1; done"));
}

#[test]
fn kubeadm_completes_even_if_the_connection_breaks() {
    let Some(lab) = Lab::start_or_skip(&["cp1"]) else { return };
    let cp1 = lab.host("cp1");
    cp1.copy_executable(Path::new(NIX8S), "/usr/local/sbin/nix8s");
    cp1.sh(&format!(
        "cat > /usr/local/bin/kubeadm <<'END'\n{KUBEADM}END\nchmod 755 /usr/local/bin/kubeadm
        printf '#!/bin/sh\n' > /usr/local/bin/crictl; chmod 755 /usr/local/bin/crictl"
    ));
    let init = "kubeadm init --config /etc/kubernetes/kubeadm.yaml --skip-token-print";
    let is_active = format!("systemctl is-active --quiet {UNIT}");
    let has_ended = format!("[ \"$(systemctl show --property=ActiveState --value {UNIT})\" = inactive ]");

    let first = begin(&lab, &format!("ssh -n cp1 nix8s on-node {init}"));
    wait_for(&cp1, &is_active);
    for second in [init, "clean kubeadm", "kubeadm upgrade node"] {
        let ran = on_node(&lab, second);
        assert_eq!(ran.code, 1, "{}", ran.stderr);
        assert!(ran.stderr.contains("another kubeadm still runs on this machine"), "{}", ran.stderr);
    }
    // If two start at the same moment, systemd refuses one, with the message that core recognises.
    let ran = cp1.run(&["systemd-run", "--wait", "--unit", UNIT, "true"]);
    assert!(ran.stderr.contains(&format!("Unit {UNIT}.service was already loaded")), "{}", ran.stderr);
    break_off(&cp1, first);
    cp1.sh("touch /run/go-on");
    wait_for(&cp1, &has_ended);
    assert!(cp1.read("/run/init.done").is_some(), "it died with the connection");
    let output = cp1.sh(&format!("journalctl --unit {UNIT} --output cat"));
    assert!(output.contains("[init] begins") && output.contains("[init] waits"), "{output}");

    // The output has the error of this run, and not those of earlier ones.
    let ran = on_node(&lab, "kubeadm upgrade node");
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("[ERROR Swap]") && !ran.stderr.contains("[init]"), "{}", ran.stderr);
    let advice = format!("kubeadm upgrade node exited with status 1; `journalctl -u {UNIT}` on the machine");
    assert!(ran.stderr.contains(&advice), "{}", ran.stderr);

    let ran = on_node(&lab, "clean kubeadm");
    assert!(cp1.read("/run/crictl").is_some_and(|found| !found.is_empty()), "{}", ran.stderr);

    // The join token is in a file that only root can read, and that is removed when kubeadm ends.
    cp1.sh("rm /run/go-on");
    let join = "10.0.0.1:6443\n--token\nabcdef.0123456789abcdef\n--certificate-key\nc0ffee";
    let joins = begin(&lab, &format!("printf '{join}' | ssh cp1 nix8s on-node kubeadm-join"));
    wait_for(&cp1, "[ -s /run/joins-with ]");
    let read = cp1.read("/run/joins-with").unwrap();
    let seen = cp1.read("/run/seen").unwrap();
    assert!(seen.contains("kubeadm join --config") && seen.contains(&format!("Id={UNIT}.service")), "{seen}");
    assert!(read.contains("abcdef.0123456789abcdef") && !seen.contains("0123456789abcdef"));
    let file = "/run/nix8s/kubeadm-join.json";
    assert_eq!(cp1.sh(&format!("stat -c '%a %U' {file}")), "600 root");
    break_off(&cp1, joins);
    cp1.sh(&format!("systemctl kill --kill-whom=main --signal=KILL {UNIT}"));
    wait_for(&cp1, &has_ended);
    assert_eq!(cp1.read(file), None);
}
