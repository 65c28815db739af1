//! etcdctl commands that remove a member (kubeadm and k0s), and that free space in a full database.
//!
//! A full database is read-only (alarm NOSPACE). Deleting objects frees nothing until their earlier revisions are compacted, and
//! the API server cannot compact while etcd accepts no writes. So nix8s compacts the database, defragments one member at a time,
//! and clears the alarm last, because members that are still full would raise the alarm again.

use serde::Deserialize;

use super::Command;
use super::SHORT_TIMEOUT;
use super::UnexpectedOutput;
use super::kubeadm::KUBEADM_TIMEOUT;
use super::on_node::NodeRequest;
use crate::model::Machine;

fn run_etcdctl<const N: usize>(machine: &Machine, words: [&str; N]) -> Command {
    NodeRequest::Etcdctl { arguments: words.map(str::to_owned).into() }.to_command(machine, SHORT_TIMEOUT)
}

/// Removes a member from etcd, through another control plane.
pub fn remove_member(via: &Machine, member_id: &str) -> Command {
    run_etcdctl(via, ["member", "remove", member_id])
}

/// Prints the state of this member's database. `--cluster` is not used: it fails if one member is down, and with k0s, whose
/// members all advertise 127.0.0.1, it only ever asks the local member.
pub fn print_status(machine: &Machine) -> Command {
    run_etcdctl(machine, ["endpoint", "status", "--write-out=json"])
}

/// Compacts all revisions up to `revision`, and waits until their space is free. Fails if they were already compacted.
pub fn compact_revisions(via: &Machine, revision: u64) -> Command {
    let revision = revision.to_string();
    Command {
        timeout: KUBEADM_TIMEOUT,
        ..run_etcdctl(via, ["--command-timeout=5m", "compact", "--physical", &revision])
    }
}

/// Defragments the data of this member, which frees unused disk space.
pub fn defragment(machine: &Machine) -> Command {
    Command { timeout: KUBEADM_TIMEOUT, ..run_etcdctl(machine, ["--command-timeout=5m", "defrag"]) }
}

/// Clears all alarms of etcd. If there is still no space, etcd raises them again.
pub fn disarm_alarms(machine: &Machine) -> Command {
    run_etcdctl(machine, ["alarm", "disarm"])
}

/// What [`print_status`] reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DatabaseStatus {
    /// The newest revision.
    pub revision: u64,
    /// Whether a member refuses writes because its database is full.
    pub is_full: bool,
    /// Whether a member would gain room by being defragmented.
    pub is_fragmented: bool,
}

/// Whether a full database has enough unused space for defragmentation to help.
pub fn is_worth_defragmenting(size: u64, used: u64) -> bool {
    size.saturating_sub(used) >= size / 8
}

/// Reads the output of [`print_status`].
///
/// # Errors
/// If the output has an unexpected format.
pub fn parse_status(stdout: &str) -> Result<DatabaseStatus, UnexpectedOutput> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Member {
        status: Status,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Status {
        header: Header,
        db_size: u64,
        db_size_in_use: u64,
        #[serde(default)]
        errors: Vec<String>,
    }
    #[derive(Deserialize)]
    struct Header {
        revision: u64,
    }
    let members: Vec<Member> = super::parse_json("etcdctl endpoint status", stdout)?;
    let all = || members.iter().map(|member| &member.status);
    Ok(DatabaseStatus {
        revision: all().map(|status| status.header.revision).max().unwrap_or_default(),
        is_full: all().any(|status| status.errors.iter().any(|error| error.contains("NOSPACE"))),
        is_fragmented: all().any(|status| is_worth_defragmenting(status.db_size, status.db_size_in_use)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answers of etcd 3.6.17 with a quota of 16 MiB, shortened: full, compacted, and defragmented.
    #[test]
    fn the_state_of_all_databases_is_read() {
        let member = |size: u64, used: u64, errors: &str| {
            format!(
                r#"{{"Endpoint":"127.0.0.1:2379","Status":{{"header":{{"member_id":10276657743932975437,"revision":15}},"dbSize":{size},"dbSizeInUse":{used}{errors}}}}}"#
            )
        };
        let of = |members: &[String]| parse_status(&format!("[{}]", members.join(","))).unwrap();
        let full =
            member(16_240_640, 14_442_496, r#","errors":["memberID:10276657743932975437 alarm:NOSPACE "]"#);
        let small = member(921_600, 917_504, "");
        let expected = DatabaseStatus { revision: 15, is_full: true, is_fragmented: false };
        assert_eq!(of(&[full, small.clone()]), expected);
        let fragmented = member(16_240_640, 917_504, "");
        assert!(of(&[small.clone(), fragmented]).is_fragmented);
        assert_eq!(of(&[small]), DatabaseStatus { is_full: false, ..expected });
        assert!(parse_status("{}").is_err());
    }
}
