//! Restarts a k0s cluster on one control plane: restores etcd's data and the certificate authorities, or removes the other members
//! from etcd.

use std::fs;

use nix8s_core::model::Distribution;
use nix8s_core::tool::on_node::ETCD_SCRIPT;

use super::IS_ONLY_MEMBER_SCRIPT;
use super::SNAPSHOT_AT_ONCE;
use super::clean_keeping_data;
use super::restore_authorities;
use super::restore_etcd;
use crate::archive;
use crate::backup::ScratchDirectory;
use crate::error::NodeError;
use crate::failed;
use crate::k0s;
use crate::machine::Machine;

/// Restores etcd's data and the certificate authorities, from which k0s creates everything else when it starts.
pub fn restore_backup(machine: &Machine, directory: &ScratchDirectory) -> Result<(), NodeError> {
    clean_keeping_data(machine, Distribution::K0s)?;
    restore_authorities(machine, directory, "/var/lib/k0s/pki")?;
    super::keys::restore_unpacked_files(machine, directory)?;
    let (name, address) = read_etcd_member(machine)?;
    let host = if address.contains(':') { format!("[{address}]") } else { address };
    let url = format!("https://{host}:2380");
    let member = [
        format!("--name={name}"),
        format!("--initial-cluster={name}={url}"),
        format!("--initial-advertise-peer-urls={url}"),
    ];
    restore_etcd(
        machine,
        &directory.join(archive::ETCD),
        &machine.resolve_path("/var/lib/k0s/etcd"),
        &member,
    )?;
    start_with_existing_data(machine)
}

/// The machine's k0s configuration, which is JSON.
const CONFIGURATION: &str = "/etc/k0s/k0s.yaml";

/// Reads this machine's etcd member name and peer address.
fn read_etcd_member(machine: &Machine) -> Result<(String, String), NodeError> {
    let unclear = || failed(format!("{CONFIGURATION} does not have this machine's name and address"));
    let text =
        fs::read_to_string(machine.resolve_path(CONFIGURATION)).map_err(|error| unclear().because(error))?;
    let all: serde_json::Value = serde_json::from_str(&text).map_err(|error| unclear().because(error))?;
    let etcd = &all["spec"]["storage"]["etcd"];
    let text = |value: &serde_json::Value| value.as_str().map(str::to_owned).ok_or_else(unclear);
    Ok((text(&etcd["extraArgs"]["name"])?, text(&etcd["peerAddress"])?))
}

/// Starts k0s with its existing data, for which it needs no token.
fn start_with_existing_data(machine: &Machine) -> Result<(), NodeError> {
    k0s::keep_existing_data(machine)?;
    machine.run(&["systemctl", "start", "k0s.service"])
}

/// A script that starts k0s's etcd without k0s, with `--force-new-cluster`, and stops etcd once the other members are removed.
/// etcd listens on the same address as under k0s, so that the same commands reach it. Arguments: the machine's root directory,
/// the member's name, and a further flag.
const FORCE_NEW_CLUSTER_SCRIPT: &str = r#"
export ETCDCTL_API=3
pki=$1/var/lib/k0s/pki/etcd
etcd=$1/var/lib/k0s/bin/etcd
[ -x "$etcd" ] || etcd=etcd
"$etcd" --name="$2" --data-dir="$1/var/lib/k0s/etcd" --force-new-cluster "--$3" --log-level=warn \
  --listen-client-urls=https://127.0.0.1:2379 --advertise-client-urls=https://127.0.0.1:2379 \
  --listen-peer-urls=https://127.0.0.1:2380 --client-cert-auth --peer-client-cert-auth \
  --trusted-ca-file="$pki/ca.crt" --cert-file="$pki/server.crt" --key-file="$pki/server.key" \
  --peer-trusted-ca-file="$pki/ca.crt" --peer-cert-file="$pki/peer.crt" --peer-key-file="$pki/peer.key" >&2 &
until is_alone "$1"; do
  kill -0 $! || exit 1
  sleep 1
done
kill $!
wait $! || true"#;

/// Makes this machine the only member of etcd, and starts k0s.
pub fn reset_etcd_membership(machine: &Machine, name: &str) -> Result<(), NodeError> {
    machine.run(&["systemctl", "stop", "k0s.service"])?;
    let (script, root) = (
        format!("{ETCD_SCRIPT}is_alone() {{ {IS_ONLY_MEMBER_SCRIPT}; }}{FORCE_NEW_CLUSTER_SCRIPT}"),
        machine.resolve_path("/").display().to_string(),
    );
    let forgot = machine.run(&["timeout", "600", "sh", "-c", &script, "sh", &root, name, SNAPSHOT_AT_ONCE]);
    // k0s is started again even if that failed.
    start_with_existing_data(machine)?;
    forgot.map_err(|_| failed("etcd did not restart as a single-member cluster"))
}
