//! An empty virtual machine is switched on, discovered, approved and installed, and then boots from its disk.
//!
//! Firmware, iPXE, the kernel, sshd, Nix, the disk and GRUB are real. The system is the lab's toy, without Kubernetes.

use std::fs;
use std::process::Child;
use std::process::Command;

use nix8s_lab::Console;
use nix8s_lab::Lab;

use crate::browser::Browser;

const CARD: &str = "52:54:00:00:00:09";

const CONFIGURATION: &str = r#"
nodes:
  server: { role: control-plane, boot: { loader: grub } }
clusters:
  prod: { version: v1.35.12+k3s1 }
provisioning:
  pxe:
    server: { interface: lan }
    dhcp: DHCP
    discovery: { rules: [{ match: { disks: 1 }, assign: server }] }
"#;

/// A project whose boot server runs, and a browser that shows its page.
struct Rack {
    browser: Browser,
    server: Child,
    lab: Lab,
}

impl Rack {
    /// `others` starts other programs of the network.
    fn new(dhcp: &str, others: &str) -> Option<Self> {
        let lab = Lab::with_bare_machines_or_skip()?;
        let project = lab
            .write_flake(r#"{ "prod": { "versions": ["v1.35.12+k3s1"], "machines": { "prod-cp1": {} } } }"#);
        fs::write(project.join("nix8s.yaml"), CONFIGURATION.replace("DHCP", dhcp)).unwrap();
        run(
            &lab,
            &format!("{}\n{others} >/dev/null 2>&1\nnix8s secrets generate", include_str!("network.sh")),
        );
        let Some(browser) = Browser::open_with(lab.command_in_operator_network("sh")) else {
            nix8s_lab::report_skipped("Chromium is not installed");
            return None;
        };
        let server = shell(&lab, "exec nix8s pxe serve --files /srv >../served 2>&1").spawn().unwrap();
        let mut rack = Self { browser, server, lab };
        until_served(&rack.lab, "Page:");
        rack.browser.go("http://127.0.0.1:8090/");
        Some(rack)
    }

    /// Switches the machine on, and waits until it is listed.
    fn discover(&mut self, firmware: &str) -> Console {
        let mut machine = self.lab.start_with_console(Command::new("power-on").args([firmware, CARD]));
        machine.read_until("boots the discovery image");
        machine.read_until("the installer has reported");
        self.browser.wait_for("1 thread, 1 GB of memory, 42 GB");
        let found: serde_json::Value =
            serde_json::from_str(&run(&self.lab, "nix8s discover -o json")).unwrap();
        assert_eq!(found["machines"][0]["hardware"]["firmware"], firmware, "{found}");
        machine
    }

    /// Installs the approved machine, until nix8s has logged in to the new system and would start Kubernetes.
    fn install(&mut self, machine: &mut Console) {
        let mut apply = shell(&self.lab, "exec nix8s apply --yes >../applied 2>&1").spawn().unwrap();
        let installed = "until grep -qs write-membership ../state/prod/events.jsonl; do sleep 0.5; pgrep -f 'nix8s [a]pply' >/dev/null; done";
        run(&self.lab, &format!("trap 'cat ../applied' EXIT; {installed}; pkill -KILL -f 'nix8s [a]pply'"));
        apply.wait().unwrap();
        machine.read_until("prod-cp1 runs from its disk");
        self.browser.wait_for_state("prod-cp1", "it is installed");
    }
}

impl Drop for Rack {
    fn drop(&mut self) {
        let _ = self.server.kill();
        // A test that fails shows it.
        println!("{}", fs::read_to_string(self.lab.home().join("served")).unwrap_or_default());
    }
}

fn shell(lab: &Lab, script: &str) -> Command {
    let mut shell = Command::new("bash");
    shell.args(["-euc", script]).current_dir(lab.home().join("flake"));
    lab.operator(shell.env("NIX8S_STATE_DIR", lab.home().join("state")).env("XDG_RUNTIME_DIR", lab.home()))
}

#[track_caller]
fn run(lab: &Lab, script: &str) -> String {
    let output = shell(lab, script).output().unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{script}\n{stdout}{stderr}");
    stdout.into_owned()
}

#[track_caller]
fn until_served(lab: &Lab, text: &str) {
    run(lab, &format!("timeout 60 sh -c 'until grep -qs \"$0\" ../served; do sleep 0.1; done' '{text}'"));
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_bios_machine_is_approved_in_the_terminal_and_keeps_its_system_when_the_state_is_lost() {
    let Some(mut rack) = Rack::new("{ range: 10.77.0.100-10.77.0.120 }", ":") else { return };
    let mut machine = rack.discover("bios");
    run(&rack.lab, &format!("nix8s node approve {CARD} --name cp1 --yes"));
    rack.install(&mut machine);
    drop(machine);

    // An installed machine must neither be erased nor stay in its installer.
    run(&rack.lab, "rm -r ../state/prod/*");
    rack.browser.wait_for_state("prod-cp1", "it was never installed");
    let mut machine = rack.lab.start_with_console(Command::new("power-on").args(["bios", CARD]));
    machine.read_until("it is already installed, and a reinstallation is not approved");
    machine.read_until("prod-cp1 runs from its disk");
    rack.browser.wait_for_state("prod-cp1", "its disk has a nix8s installation");
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_uefi_machine_next_to_dnsmasq_is_approved_on_the_page() {
    let Some(mut rack) = Rack::new("{ mode: proxy }", "dnsmasq") else { return };
    let mut machine = rack.discover("uefi");
    let browser = &mut rack.browser;
    browser.click("a.button");
    browser.write("#password", run(&rack.lab, "cat ../state/page.password").trim());
    browser.click("main button");
    browser.ask("document.querySelector('#name').value = ''");
    browser.write("#name", "cp1");
    browser.click("form[method=get] button");
    browser.click("#approve");
    rack.install(&mut machine);
    until_served(&rack.lab, "UEFI x86-64 firmware gets its own disk");
}
