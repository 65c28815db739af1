//! Asks a machine for its vital signs with `vitals.sh`, and parses the answer. The script needs no `nix8s-node`, so nothing is
//! copied to the machine.

use std::collections::BTreeMap;
use std::time::Duration;

use super::facts::Facts;
use super::facts::HEADER_LINE;
use super::facts::build_probe_error;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::Role;
use crate::secret::authority::certificate;
use crate::state::observed::list_voters;
use crate::state::vitals::DiskUse;
use crate::state::vitals::LocalEtcd;
use crate::state::vitals::Resources;
use crate::state::vitals::Vitals;
use crate::tool::Command;
use crate::tool::Connection;
use crate::tool::UnexpectedOutput;
use crate::tool::parse_json;
use crate::tool::systemd;

/// The script for sh(1).
pub const SCRIPT: &str = concat!(
    include_str!("../../../../../nix/distributions/etcd.sh"),
    include_str!("sections.sh"),
    include_str!("vitals.sh")
);

/// The name under which the script runs.
pub const NAME: &str = "nix8s-vitals";

/// The limit on an answer. Real answers have about ten kilobytes.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Asks a machine for its vital signs. The machine gives up on a hanging program early enough to answer within `patience`.
pub fn request_vitals(cluster: &Cluster, machine: &Machine, patience: Duration) -> Command {
    let seconds = format!("{:.1}", patience.as_secs_f64() * 0.6);
    let is_control_plane = machine.role == Role::ControlPlane;
    let role = if is_control_plane { "control-plane" } else { "worker" };
    let address = cluster.ha.vip.filter(|_| is_control_plane).map(|vip| vip.to_string());
    let argv = ["sh", "-c", SCRIPT, NAME, "", &seconds, role].into_iter().chain(address.as_deref());
    // The caller gives up earlier, unless the answers of other machines show that this computer is only busy.
    let command = Command::on_machine(machine, argv, patience + Duration::from_secs(60));
    Command { connection: Connection::Borrowed, stdout_max: ANSWER_BYTES_MAX, ..command }
}

/// Parses the answer to [`request_vitals`]. A simulated machine answers with JSON.
///
/// # Errors
/// If the answer has another format, or lacks a part that every machine can report.
pub fn parse_vitals(stdout: &str) -> Result<Vitals, UnexpectedOutput> {
    if stdout.starts_with('{') {
        return parse_json("the probe of a machine", stdout);
    }
    // A login script may print a greeting first.
    let facts = Facts::parse_sections(stdout.find(HEADER_LINE).map_or(stdout, |at| &stdout[at..]))?;
    let lacks = |what: &str| build_probe_error(format!("{what} gave no usable answer in time"));
    let list_mounts = |state: &str| {
        facts
            .lines("mounts")
            .filter_map(|line| line.strip_prefix(state))
            .map(|path| path.replace(r"\040", " "))
            .collect()
    };
    if facts.has_section("unknown-firewall") {
        return Err(lacks("iptables or nft"));
    }
    let parse_expiry = |section| facts.section_text(section).and_then(|pem| certificate::parse_expiry(&pem));
    Ok(Vitals {
        mark: parse_record(&facts, "mark")?,
        units: facts
            .section_text("units")
            .and_then(|text| systemd::parse_units(&text))
            .ok_or_else(|| lacks("systemd"))?,
        unloaded_firewall: (["firewall.service", "nftables.service"].into_iter())
            .find(|unit| facts.lines("unloaded-firewall").any(|line| line == *unit))
            .map(str::to_owned),
        disks: parse_disks(&facts).ok_or_else(|| lacks("df"))?,
        unmounted: list_mounts("unmounted "),
        read_only: list_mounts("read-only "),
        resources: parse_resources(&facts).ok_or_else(|| lacks("/proc"))?,
        holds_address: facts.has_section("address").then(|| facts.lines("address").next().is_some()),
        etcd: facts.has_section("has-etcd").then(|| parse_etcd(&facts)),
        is_api_ready: facts.has_section("api").then(|| facts.lines("api").any(|status| status == "200")),
        certificates_end: facts.parse_first_expiry(),
        kubelet_end: parse_expiry("kubelet-certificate"),
        authority_end: parse_expiry("authority"),
        procedure: parse_record(&facts, "procedure")?,
        // The next backup replaces a damaged record.
        backup: parse_record(&facts, "backup").unwrap_or_default(),
    })
}

fn parse_record<T: serde::de::DeserializeOwned>(
    facts: &Facts<'_>,
    section: &str,
) -> Result<Option<T>, UnexpectedOutput> {
    let parsed = facts.section_text(section).map(|text| serde_json::from_str(&text)).transpose();
    parsed.map_err(|error| {
        build_probe_error(format!("its {section} file in /var/lib/nix8s is damaged: {error}"))
    })
}

/// Parses the table of `df -Pk`, with one entry for each device. The names of devices and mount points may contain spaces, so the
/// numbers are located relative to the percentage.
fn parse_disks(facts: &Facts<'_>) -> Option<Vec<DiskUse>> {
    let mut disks = Vec::new();
    let mut devices = Vec::new();
    for line in facts.lines("disks").skip(1) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let percent = words.iter().skip(4).position(|word| word.ends_with('%') || *word == "-")? + 4;
        let bytes = |at: usize| words[at].parse::<u64>().ok()?.checked_mul(1024);
        let disk = DiskUse {
            path: words[percent + 1..].join(" "),
            used: bytes(percent - 2)?,
            free: bytes(percent - 1)?,
        };
        let device = (words[0], words[percent - 3]);
        if !devices.contains(&device) {
            devices.push(device);
            disks.push(disk);
        }
    }
    (!disks.is_empty()).then_some(disks)
}

fn parse_resources(facts: &Facts<'_>) -> Option<Resources> {
    let values: BTreeMap<&str, &str> =
        facts.lines("resources").filter_map(|line| line.split_once(' ')).collect();
    let bytes = |name: &str| values.get(name)?.parse::<u64>().ok()?.checked_mul(1024);
    // The kernel lists ranges, such as `0-3,8`.
    let count_range = |range: &str| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        last.parse::<u32>().ok()?.checked_sub(first.parse().ok()?)?.checked_add(1)
    };
    let mut ranges = values.get("processors")?.split(',');
    Some(Resources {
        memory: bytes("MemTotal:")?,
        memory_available: bytes("MemAvailable:")?,
        processors: ranges.try_fold(0, |sum: u32, range| sum.checked_add(count_range(range)?))?,
        // The kernel always prints two decimals.
        load_hundredths: values.get("load")?.replace('.', "").parse().ok()?,
        uptime_s: values.get("uptime")?.split('.').next()?.parse().ok()?,
    })
}

fn parse_etcd(facts: &Facts<'_>) -> LocalEtcd {
    let health = facts
        .section_text("etcd-health")
        .and_then(|text| serde_json::from_str::<serde_json::Value>(&text).ok());
    LocalEtcd {
        is_healthy: health.is_some_and(|answer| answer["health"] == "true"),
        voters: facts.parse_etcd_members().map(|members| list_voters(&members).count()),
        data: facts.parse_etcd_data(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ANSWER: &str = "nix8s facts 1\n= has-etcd\n= etcd-health\n {\"health\":\"true\"}\n= api\n 200\n= units\n Id=k3s.service\n \
        ActiveState=active\n \n Id=a.service\n ActiveState=failed\n= mounts\n unmounted /srv/my\\040data\n= disks\n Filesystem\n \
        /dev/sda2 100 91 9 91% /\n /dev/sda2 100 91 9 91% /nix\n my disk 50 1 49 2% /boot\n= resources\n uptime 12.50\n load 1.05\n \
        processors 0-3,8\n MemTotal: 4\n MemAvailable: 1\n= address\n= end\n";

    #[test]
    fn an_answer_after_a_greeting_is_read() {
        let vitals = parse_vitals(&format!("Welcome!\n{ANSWER}")).unwrap();
        let disks: Vec<_> = vitals.disks.iter().map(|disk| (disk.path.as_str(), disk.percent())).collect();
        assert_eq!(disks, [("/", 91), ("/boot", 2)]);
        assert_eq!(vitals.unmounted, ["/srv/my data"]);
        let resources = vitals.resources;
        assert_eq!(
            (resources.processors, resources.load_hundredths, resources.memory_percent()),
            (5, 105, 75)
        );
        assert_eq!(
            (vitals.units.len(), vitals.holds_address, vitals.is_api_ready),
            (2, Some(false), Some(true))
        );
        assert!(vitals.etcd.unwrap().is_healthy);
    }

    #[test]
    fn an_answer_without_a_required_part_is_refused() {
        for section in ["units", "disks", "resources", "end"] {
            assert!(
                parse_vitals(&ANSWER.replace(&format!("= {section}\n"), "= other\n")).is_err(),
                "{section}"
            );
        }
    }

    #[test]
    fn a_firewall_that_could_not_be_listed_is_not_taken_for_loaded() {
        assert!(parse_vitals(&ANSWER.replace("= mounts", "= unknown-firewall\n= mounts")).is_err());
    }

    proptest! {
        #[test]
        fn a_damaged_answer_is_read_or_refused(at in 0..ANSWER.len(), removed in 0..20_usize, inserted in "[ -~\n]{0,8}|[0-9]{20}") {
            let text = format!("{}{inserted}{}", &ANSWER[..at], &ANSWER[(at + removed).min(ANSWER.len())..]);
            if let Ok(vitals) = parse_vitals(&text) {
                prop_assert!(vitals.disks.iter().all(|disk| disk.percent() <= 100));
                prop_assert!(text.contains("= end"));
            }
        }
    }
}
