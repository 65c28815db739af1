//! Lima 2.0 and newer: virtual machines on this computer.
//!
//! The VMs run in plain mode: they mount no directory of this computer, and run no Lima guest agent. Whenever Lima starts a VM, it
//! waits until its own user, which cannot be root, can log in, and until a file says that the VM has booted
//! (`nix/nixos/lima.nix`). Versions after 2.0 also expect the VM to keep its first host key.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use serde_json::json;

use super::Command;
use super::FILES;
use super::SHORT_TIMEOUT;
use super::UnexpectedOutput;
use super::error_message::ErrorMessage;
use super::error_message::permanent;
use super::error_message::transient;
use crate::model::API_PORT;
use crate::model::MachineName;
use crate::model::VmSettings;
use crate::model::created::VmState;
use crate::model::provision::lima::MACHINE;
use crate::secret::delivery::File;
use crate::value::digest;
use crate::value::redacted::Redacted;
use crate::value::size::parse_size;

/// Downloading an image and the first start take a while.
const START_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Lima waits three minutes for a machine to shut down.
const STOP_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Lima's built-in networks, each with its address range and name.
pub const NETWORKS: &[(&str, &str)] =
    &[("192.168.104.0/24", "user-v2"), ("192.168.105.0/24", "shared"), ("192.168.106.0/24", "host")];

/// The system that a machine boots before NixOS is installed on it, for each platform.
const IMAGES: &[(&str, &str)] = &[
    ("x86_64", "https://cloud.debian.org/images/cloud/bookworm/latest/debian-12-genericcloud-amd64.qcow2"),
    ("aarch64", "https://cloud.debian.org/images/cloud/bookworm/latest/debian-12-genericcloud-arm64.qcow2"),
];

/// The ports on this computer by which a machine is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ports {
    /// The forwarded SSH port.
    pub ssh: u16,
    /// The forwarded port of the API server.
    pub api: u16,
}

impl Ports {
    /// Chooses free ports. They are derived from the machine's name, so that they rarely change.
    pub fn find_free(name: &MachineName, is_used: impl Fn(u16) -> bool) -> Self {
        const FIRST: u16 = 20_000;
        const COUNT: u16 = 5_000;
        let number = u16::from_str_radix(&digest::short_sha256(name.as_str().as_bytes())[..4], 16);
        let begin = number.expect("digests are hexadecimal") % COUNT;
        let mut all = (begin..COUNT).chain(0..begin).map(|at| FIRST + 2 * at);
        let ssh = all.find(|port| !is_used(*port)).unwrap_or(FIRST);
        Self { ssh, api: ssh + 1 }
    }
}

/// Describes a machine to Lima. `first_boot`: the script from [`render_first_boot_script`].
pub fn render_instance(
    name: &MachineName,
    settings: &VmSettings,
    ports: Ports,
    first_boot: &Redacted,
) -> Redacted {
    let text = |key: &str| settings.get(key).and_then(Value::as_str);
    let arch = text("system").and_then(|system| system.split('-').next()).unwrap_or("x86_64");
    let images: Vec<Value> = match text("image") {
        Some(location) => vec![json!({ "location": location, "arch": arch })],
        None => IMAGES.iter().map(|(arch, location)| json!({ "location": location, "arch": arch })).collect(),
    };
    let network = text("network").unwrap_or(NETWORKS[0].0);
    let mut network = match NETWORKS.iter().find(|(cidr, _)| *cidr == network) {
        Some((_, name)) => json!({ "lima": name }),
        None => json!({ "lima": network }),
    };
    // The machine tells its two network cards apart by this MAC address (nix/nixos/lima.nix).
    if network["lima"] != NETWORKS[0].1 {
        let digest = digest::short_sha256(name.as_str().as_bytes());
        network["macAddress"] =
            format!("52:55:55:{}:{}:{}", &digest[..2], &digest[2..4], &digest[4..6]).into();
    }
    let mut instance = json!({
        "minimumLimaVersion": "2.0.0",
        "arch": arch,
        "images": images,
        "cpus": resolve_size(settings, "cpus"),
        "memory": resolve_size(settings, "memory"),
        "disk": resolve_size(settings, "disk"),
        "plain": true,
        "mounts": [],
        "containerd": { "system": false, "user": false },
        "user": { "name": "lima", "uid": 1000, "home": "/var/lib/lima", "shell": "/bin/bash" },
        "ssh": { "localPort": ports.ssh, "loadDotSSHPubKeys": false },
        "networks": [network],
        "portForwards": [{ "guestPort": API_PORT, "hostPort": ports.api, "static": true }],
        "provision": [{ "mode": "boot", "script": first_boot.expose() }, { "mode": "system", "script": render_host_key_copy_script() }],
    });
    if let Some(kind) = text("vmType") {
        instance["vmType"] = kind.into();
    }
    instance.to_string().into()
}

/// The configured or default value of one of [`SIZES`]. Memory and disk sizes are converted to bytes, because Lima's units differ
/// from those of nix8s.
fn resolve_size(settings: &VmSettings, key: &str) -> Value {
    let usual = || MACHINE.iter().find(|known| known.name == key)?.default_value();
    let size = settings.get(key).cloned().or_else(usual).unwrap_or_default();
    match size.as_str().map(parse_size) {
        Some(Ok(bytes)) => bytes.to_string().into(),
        _ => size,
    }
}

/// The settings that can be changed later, while the machine is switched off.
const SIZES: [&str; 3] = ["cpus", "memory", "disk"];

/// Whether a machine was created with another size than is configured.
pub fn has_other_size(created: &VmSettings, wanted: &VmSettings) -> bool {
    SIZES.iter().any(|key| resolve_size(created, key) != resolve_size(wanted, key))
}

/// Changes the size of a machine that is switched off. Lima only enlarges disks.
pub fn resize_vm(name: &MachineName, settings: &VmSettings) -> Command {
    let sized = render_instance(name, settings, Ports { ssh: 0, api: 0 }, &"".into());
    let sized: Value = serde_json::from_str(sized.expose()).expect("it was written as JSON");
    let set = SIZES.map(|key| format!(".{key} = {}", sized[key])).join(" | ");
    limactl(["edit", "--set", &set, name.as_str()], SHORT_TIMEOUT)
}

/// The path of a new machine's host key. The usual paths cannot be used: cloud-init replaces the keys there, and Lima reads the
/// key as soon as sshd answers.
const FIRST_HOST_KEY: &str = "/etc/ssh/nix8s_host_ed25519_key";

/// The script that copies the host key to the usual path, where installers look for it. The script runs after cloud-init has
/// replaced the key at that path.
fn render_host_key_copy_script() -> String {
    format!(
        "#!/bin/sh\n[ -e {FIRST_HOST_KEY} ] || exit 0\ncp -p {FIRST_HOST_KEY} /etc/ssh/ssh_host_ed25519_key\n\
         cp -p {FIRST_HOST_KEY}.pub /etc/ssh/ssh_host_ed25519_key.pub\n"
    )
}

/// The script that lets nix8s log in to a new machine, and installs the host key that nix8s expects. The script runs before sshd
/// starts.
pub fn render_first_boot_script(keys: &[String], private: &Redacted, public: &str) -> Redacted {
    let keys = keys.join("\n");
    let private = private.expose().trim_end();
    // The script uses a subshell, because Lima's next commands run in the same shell.
    format!(
        "if [ ! -e {FIRST_HOST_KEY} ]; then (\nset -eu\ninstall -d -m 0700 /root/.ssh\n\
         cat >> /root/.ssh/authorized_keys <<'END'\n{keys}\nEND\n\
         sed -i '1i HostKey {FIRST_HOST_KEY}' /etc/ssh/sshd_config\numask 077\n\
         cat > {FIRST_HOST_KEY}.pub <<'END'\n{public}\nEND\n\
         cat > {FIRST_HOST_KEY} <<'END'\n{private}\nEND\n\
         ); fi\n"
    )
    .into()
}

fn limactl<const N: usize>(words: [&str; N], timeout: Duration) -> Command {
    // Without `--tty=false`, limactl would ask questions and open an editor.
    Command::local(["limactl", "--tty=false"].into_iter().chain(words), timeout)
}

/// Lists the virtual machines.
pub fn list_vms() -> Command {
    limactl(["list", "--json"], SHORT_TIMEOUT)
}

/// Creates a machine.
pub fn create_vm(name: &MachineName, instance: Redacted) -> Command {
    let (named, file) = (format!("--name={name}"), format!("{FILES}/{INSTANCE}"));
    let mut command = limactl(["create", &named, &file], START_TIMEOUT);
    command.files.insert(INSTANCE.to_owned(), File::private(instance));
    command
}

/// The file that describes a machine, in [`Command::files`].
pub const INSTANCE: &str = "lima.yaml";

/// Starts a machine, and waits until it answers.
pub fn start_vm(name: &MachineName) -> Command {
    limactl(["start", "--timeout=25m", name.as_str()], START_TIMEOUT)
}

/// Shuts a machine down. Its disks stay.
pub fn stop_vm(name: &MachineName) -> Command {
    limactl(["stop", name.as_str()], STOP_TIMEOUT)
}

/// Destroys a machine, with its disks.
pub fn delete_vm(name: &MachineName) -> Command {
    limactl(["delete", "--force", name.as_str()], STOP_TIMEOUT)
}

/// Forwards a port on this computer to the API server of a running machine. The forwarding ends when the machine restarts.
pub fn forward_api_port(name: &MachineName, port: u16) -> Command {
    // The script uses Lima's SSH configuration and shared connection, which ends when the machine stops.
    let script = "set -eu; config=${LIMA_HOME:-$HOME/.lima}/$1/ssh.config; \
                  ssh -F \"$config\" -O check \"lima-$1\" 2>/dev/null || ssh -F \"$config\" -fN \"lima-$1\"; \
                  ssh -F \"$config\" -O cancel -L \"127.0.0.1:$2:127.0.0.1:6443\" \"lima-$1\" 2>/dev/null || true; \
                  ssh -F \"$config\" -O forward -L \"127.0.0.1:$2:127.0.0.1:6443\" \"lima-$1\"";
    Command::local(["sh", "-c", script, "nix8s-forward", name.as_str(), &port.to_string()], SHORT_TIMEOUT)
}

/// The machines in the output of [`list_vms`]: a JSON object on each line.
///
/// # Errors
/// If the output has an unexpected format.
pub fn parse_vms(stdout: &str) -> Result<BTreeMap<MachineName, VmState>, UnexpectedOutput> {
    #[derive(Deserialize)]
    struct Listed {
        name: String,
        status: String,
    }
    let mut all = BTreeMap::new();
    for line in stdout.lines().filter(|line| !line.trim().is_empty()) {
        let Listed { name, status } = super::parse_json("limactl list", line)?;
        let state = match status.as_str() {
            "Running" => VmState::Runs,
            "Broken" => VmState::Broken,
            _ => VmState::Stopped,
        };
        // Machines with other names are not managed by nix8s.
        if let Ok(name) = name.parse() {
            all.insert(name, state);
        }
    }
    Ok(all)
}

/// Reads a machine's ports from the output of [`list_vms`], for a machine whose record has been lost.
pub fn parse_ports(stdout: &str, name: &MachineName) -> Option<Ports> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Listed {
        name: String,
        ssh_local_port: u16,
    }
    let mut all = stdout.lines().filter_map(|line| serde_json::from_str::<Listed>(line).ok());
    let ssh = all.find(|listed| listed.name == name.as_str())?.ssh_local_port;
    Some(Ports { ssh, api: ssh.checked_add(1)? })
}

/// Known error messages of Lima.
pub(super) const MESSAGES: &[ErrorMessage] = &[
    permanent("requires Lima version", "install Lima 2.0 or newer: https://lima-vm.io/docs/installation"),
    permanent("unknown flag", "install Lima 2.0 or newer: https://lima-vm.io/docs/installation"),
    permanent(
        "is only supported on macOS",
        "choose addresses in 192.168.104.0/24 and remove `provisioning.lima.network`",
    ),
    permanent("QEMU binary", "install QEMU"),
    permanent("must not run as the root user", "run nix8s as a regular user: Lima does not run as root"),
    permanent("UNIX_PATH_MAX", "give the machine a shorter `name`, or set $LIMA_HOME to a shorter path"),
    transient("already in use", "another program is using this port"),
    // Lima 2.0.3 prints only a Go stack trace if QEMU refuses to start.
    transient("host agent process has exited", "look for the cause in ~/.lima/MACHINE/ha.stderr.log"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_are_listed_a_line_each() {
        let stdout = "{\"name\":\"dev-server\",\"status\":\"Running\",\"cpus\":2}\n{\"name\":\"dev-agent\",\"status\":\"Stopped\"}\n\
                      {\"name\":\"My_VM\",\"status\":\"Running\"}\n{\"name\":\"b\",\"status\":\"Broken\"}\n";
        let all = parse_vms(stdout).unwrap();
        let of = |name: &str| all.get(&name.parse::<MachineName>().unwrap()).copied();
        assert_eq!(of("dev-server"), Some(VmState::Runs));
        assert_eq!(of("dev-agent"), Some(VmState::Stopped));
        assert_eq!(of("b"), Some(VmState::Broken));
        assert_eq!(all.len(), 3);
        let known = r#"{"name":"dev-server","status":"Running","sshLocalPort":20008}"#;
        let server = "dev-server".parse().unwrap();
        assert_eq!(parse_ports(known, &server), Some(Ports { ssh: 20008, api: 20009 }));
        assert_eq!(parse_ports(stdout, &server), None);
        assert!(parse_vms("").unwrap().is_empty());
        assert!(parse_vms("limactl: no").is_err());
    }

    #[test]
    fn a_machine_gets_its_new_size() {
        let of = |cpus: u32| VmSettings::from_iter([("cpus".to_owned(), json!(cpus))]);
        assert!(has_other_size(&of(2), &of(4)) && !has_other_size(&of(4), &of(4)));
        let command = resize_vm(&"dev-server".parse().unwrap(), &of(4));
        assert_eq!(command.argv[4], r#".cpus = 4 | .memory = "4294967296" | .disk = "32212254720""#);
    }

    #[test]
    fn ports_follow_from_the_name_and_are_free() {
        let name: MachineName = "dev-server".parse().unwrap();
        let first = Ports::find_free(&name, |_| false);
        assert_eq!(first, Ports::find_free(&name, |_| false));
        let other = Ports::find_free(&name, |port| port == first.ssh);
        assert_ne!(first.ssh, other.ssh);
        assert!((20_000..30_000).contains(&first.ssh) && first.api == first.ssh + 1);
    }
}
