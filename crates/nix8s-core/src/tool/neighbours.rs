//! Asks a machine which addresses of its network are in use.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Command;
use super::SHORT_TIMEOUT;
use crate::model::MachineName;
use crate::model::Ssh;

/// A host that ignores pings still answers ARP, which leaves an entry in the neighbour table.
const LIST_USED: &str = r#"command -v ping >/dev/null || exit 127
for address; do { ping -c 1 -W 2 "$address" >/dev/null 2>&1 && echo "$address"; } & done
wait
ip neighbour show | sed -n 's/ .* lladdr .*//p'"#;

/// Prints the addresses that answer a ping, and the machine's neighbour table.
pub fn list_used_addresses(name: &MachineName, ssh: &Ssh, addresses: &[IpAddr]) -> Command {
    let script = ["sh", "-c", LIST_USED, "sh"].map(str::to_owned);
    Command::over_ssh(
        name,
        ssh,
        script.into_iter().chain(addresses.iter().map(IpAddr::to_string)),
        SHORT_TIMEOUT,
    )
}

/// Reads the output of [`list_used_addresses`].
pub fn parse_used_addresses(stdout: &str) -> BTreeSet<IpAddr> {
    stdout.lines().filter_map(|line| line.trim().parse().ok()).collect()
}
