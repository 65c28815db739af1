//! Discovered machines: chooses the template that matches their hardware, and writes the configuration that
//! adds them to a cluster.

use std::net::IpAddr;

use serde_json::json;

use crate::config::export::member::MemberFile;
use crate::model::ClusterName;
use crate::model::DiscoveryRule;
use crate::model::MacAddr;
use crate::model::MemberName;
use crate::model::Role;
use crate::tool::on_node::discover::Discovered;
use crate::tool::on_node::discover::Firmware;

/// A fact that rules can match.
enum Fact {
    Number(u64),
    Text(String),
    Truth(bool),
}

/// A function that reads one fact from a discovered machine.
type FactReader = fn(&Discovered) -> Fact;

/// The facts that `discovery.rules[].match` can name.
const FACTS: &[(&str, FactReader)] = &[
    ("memoryGb", |it| Fact::Number(it.memory_gb())),
    ("cores", |it| Fact::Number(it.cpu.cores as u64)),
    ("threads", |it| Fact::Number(it.cpu.threads as u64)),
    ("disks", |it| Fact::Number(it.disks.len() as u64)),
    // The largest disk.
    ("diskGb", |it| Fact::Number(it.disks.last().map_or(0, |disk| disk.size / 1_000_000_000))),
    ("nics", |it| Fact::Number(it.nics.len() as u64)),
    ("gpu", |it| Fact::Truth(!it.gpus.is_empty())),
    ("cpuVendor", |it| Fact::Text(it.cpu.vendor.clone())),
    ("vendor", |it| Fact::Text(it.vendor.clone())),
    ("product", |it| Fact::Text(it.product.clone())),
    ("serial", |it| Fact::Text(it.serial.clone())),
    ("system", |it| Fact::Text(it.system.clone())),
    ("firmware", |it| Fact::Text(if it.firmware == Firmware::Uefi { "uefi" } else { "bios" }.to_owned())),
];

/// Why a rule is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRule {
    /// The rule names a fact that nix8s does not know.
    #[error("{0:?} is not a known property of machines; known properties: {known}", known = join_fact_names())]
    Unknown(String),
    /// The fact is a number, and the rule compares it with something else.
    #[error("{0}: {1:?} is not a number, or a comparison such as >=4 (with >=, <=, > or <)")]
    Number(String, String),
    /// The fact is a truth value, and the rule compares it with something else.
    #[error("{0}: {1:?} is neither true nor false")]
    Truth(String, String),
}

fn join_fact_names() -> String {
    FACTS.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

/// The template of the first rule that matches a machine.
///
/// # Errors
/// If a rule before the first match is invalid.
pub fn find_template<'r>(
    rules: &'r [DiscoveryRule],
    machine: &Discovered,
) -> Result<Option<&'r str>, InvalidRule> {
    for rule in rules {
        let mut is_it = true;
        for (name, wanted) in &rule.matches {
            is_it &= matches_fact(name, wanted, machine)?;
        }
        if is_it {
            return Ok(Some(&rule.assign));
        }
    }
    Ok(None)
}

fn matches_fact(name: &str, wanted: &str, machine: &Discovered) -> Result<bool, InvalidRule> {
    let fact = FACTS.iter().find(|(known, _)| *known == name).map(|(_, fact)| fact(machine));
    match fact.ok_or_else(|| InvalidRule::Unknown(name.to_owned()))? {
        Fact::Number(is) => evaluate_comparison(is, wanted)
            .ok_or_else(|| InvalidRule::Number(name.to_owned(), wanted.to_owned())),
        Fact::Truth(is) => match wanted {
            "true" => Ok(is),
            "false" => Ok(!is),
            _ => Err(InvalidRule::Truth(name.to_owned(), wanted.to_owned())),
        },
        // Firmware spells vendors in several ways: "Dell Inc." matches `dell`.
        Fact::Text(is) => Ok(is.to_lowercase().contains(&wanted.to_lowercase())),
    }
}

fn evaluate_comparison(is: u64, wanted: &str) -> Option<bool> {
    let wanted = wanted.trim();
    let number = |text: &str| text.trim().parse::<u64>().ok();
    for (operator, holds) in [
        (">=", (|a, b| a >= b) as fn(u64, u64) -> bool),
        ("<=", |a, b| a <= b),
        (">", |a, b| a > b),
        ("<", |a, b| a < b),
    ] {
        if let Some(limit) = wanted.strip_prefix(operator) {
            return Some(holds(is, number(limit)?));
        }
    }
    Some(is == number(wanted)?)
}

/// A discovered machine as a member of a cluster.
#[derive(Debug, Clone)]
pub struct Proposal<'a> {
    /// The cluster to add it to.
    pub cluster: &'a ClusterName,
    /// Its key in `members`.
    pub member: &'a MemberName,
    /// The template that it extends.
    pub template: &'a str,
    /// The IP address that it has now.
    pub ip: IpAddr,
    /// The MAC address of its network card.
    pub mac: MacAddr,
    /// The hardware that it reported.
    pub hardware: &'a Discovered,
    /// Its role, if the template sets none.
    pub role: Option<Role>,
    /// The disk to install on, if the template sets none.
    pub disk: Option<&'a str>,
}

impl<'a> Proposal<'a> {
    /// The configuration file that makes the machine a member.
    pub fn to_file(&self) -> MemberFile<'a> {
        let Self { cluster, member, template, ip, mac, hardware, role, disk } = *self;
        let name = format!("{} {}", hardware.vendor, hardware.product);
        let name: String = name.trim().chars().take(120).collect();
        let settings = [
            ("node", json!(template)),
            ("provisioner", json!("pxe")),
            ("ip", json!(ip)),
            ("network.mac", json!(mac.to_string())),
            ("role", json!(role)),
            ("install.disk", json!(disk)),
        ];
        MemberFile {
            cluster,
            member,
            comment: if name.is_empty() { hardware.to_string() } else { format!("{name}: {hardware}") },
            settings: settings.into_iter().filter(|(_, value)| !value.is_null()).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::tool::on_node::discover::Cpu;
    use crate::tool::on_node::discover::Disk;

    fn machine() -> Discovered {
        let disk = Disk {
            device: "/dev/sda".to_owned(),
            by_id: vec!["/dev/disk/by-id/ata-a".to_owned()],
            size: 960_000_000_000,
            model: String::new(),
            serial: String::new(),
            rotational: false,
        };
        Discovered {
            system: "x86_64-linux".to_owned(),
            firmware: Firmware::Uefi,
            vendor: "Dell Inc.\nclusters: {}".to_owned(),
            product: "R640".to_owned(),
            serial: String::new(),
            uuid: String::new(),
            cpu: Cpu { threads: 32, cores: 16, ..Cpu::default() },
            memory: 134_900_000_000,
            disks: vec![disk],
            nics: Vec::new(),
            gpus: Vec::new(),
        }
    }

    fn rule(matches: &[(&str, &str)], assign: &str) -> DiscoveryRule {
        let matches: BTreeMap<_, _> =
            matches.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        DiscoveryRule { matches, assign: assign.to_owned() }
    }

    #[test]
    fn the_first_rule_that_matches_assigns_the_template() {
        let rules = [
            rule(&[("memoryGb", ">= 128"), ("gpu", "true")], "gpu"),
            rule(&[("vendor", "dell"), ("memoryGb", "128"), ("diskGb", "> 900")], "storage"),
            rule(&[], "any"),
        ];
        assert_eq!(find_template(&rules, &machine()), Ok(Some("storage")));
        assert_eq!(find_template(&rules[..1], &machine()), Ok(None));
        assert_eq!(find_template(&rules[2..], &machine()), Ok(Some("any")));
        let wrong =
            |key, value| find_template(&[rule(&[(key, value)], "x")], &machine()).unwrap_err().to_string();
        assert!(wrong("memory", "1").starts_with(
            "\"memory\" is not a known property of machines; known properties: memoryGb, cores"
        ));
        assert_eq!(
            wrong("disks", "many"),
            "disks: \"many\" is not a number, or a comparison such as >=4 (with >=, <=, > or <)"
        );
        assert_eq!(wrong("gpu", "nvidia"), "gpu: \"nvidia\" is neither true nor false");
    }

    #[test]
    fn hardware_cannot_write_configuration() {
        let proposal = Proposal {
            cluster: &"prod".parse().unwrap(),
            member: &"w7".parse().unwrap(),
            template: "storage",
            ip: IpAddr::from([10, 0, 0, 57]),
            mac: "52:54:00:12:34:56".parse().unwrap(),
            hardware: &machine(),
            role: Some(Role::Worker),
            disk: Some("/dev/disk/by-id/x\" }, a: {"),
        };
        assert_eq!(
            proposal.to_file().render_yaml(),
            r#"# Dell Inc.clusters: {} R640: 32 threads, 128 GB of memory, 960 GB
clusters:
  prod:
    members:
      w7:
        node: storage
        provisioner: pxe
        ip: 10.0.0.57
        network: { mac: "52:54:00:12:34:56" }
        role: worker
        install: { disk: "/dev/disk/by-id/x\" }, a: {" }
"#
        );
        let member = "7".parse().unwrap();
        let module =
            Proposal { disk: Some("${x}\"; y = \""), member: &member, ..proposal }.to_file().render_nix();
        assert!(
            module.contains("  nix8s.clusters.prod.members.\"7\" = {\n    node = \"storage\";\n"),
            "{module}"
        );
        assert!(module.ends_with(concat!(r#"install.disk = "\${x}\"; y = \"";"#, "\n  };\n}\n")), "{module}");
    }
}
