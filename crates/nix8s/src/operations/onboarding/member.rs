//! Drafts the configuration file that adds one machine to an existing cluster.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use nix8s_core::config::export::member::MemberFile;
use nix8s_core::config::export::member::Setting;
use nix8s_core::config::input::load_written_document;
use nix8s_core::config::onboarding::NewMember;
use nix8s_core::model::Cluster;
use nix8s_core::model::DiskRule;
use nix8s_core::model::Fleet;
use nix8s_core::model::Machine;
use nix8s_core::model::MemberName;
use nix8s_core::model::Role;
use serde_json::Value;
use serde_json::json;

use super::inspect::InspectedMachine;
use super::questions::choose_disk;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::member_file::RenderedFile;
use crate::context::member_file::load_new_member;
use crate::context::member_file::render_member_file;
use crate::context::sources;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The user's choices for a new member.
#[derive(Debug)]
pub struct MemberChoices<'a> {
    pub name: MemberName,
    pub role: Role,
    pub template: Option<&'a str>,
    pub disk: Option<&'a str>,
    /// Whether to take every proposal without asking.
    pub yes: bool,
}

/// Refuses an address that a configured machine has.
pub fn refuse_configured_address(fleet: &Fleet, ip: IpAddr) -> Result<(), CliError> {
    let mut machines = fleet.clusters.values().flat_map(|cluster| cluster.machines.values());
    let Some(machine) = machines.find(|machine| machine.ssh.host == Some(ip.to_string())) else {
        return Ok(());
    };
    Err(CliError::new(
        ErrorKind::Exists,
        format!("{ip} is already the address of {} in the configuration", machine.name),
    ))
}

/// Checks the user's name for a new member, or finds the first free name such as `w3`.
pub fn choose_member_name(
    cluster: &Cluster,
    role: Role,
    given: Option<&MemberName>,
) -> Result<MemberName, CliError> {
    let is_taken = |name: &MemberName| cluster.machines.values().any(|machine| machine.member == *name);
    match given {
        Some(name) if is_taken(name) => Err(CliError::new(
            ErrorKind::Exists,
            format!("{} already has a member {name}: choose another name", cluster.name),
        )),
        Some(name) => Ok(name.clone()),
        None => {
            let prefix = if role == Role::ControlPlane { "cp" } else { "w" };
            let mut names = (1..=cluster.machines.len() + 1)
                .filter_map(|number| format!("{prefix}{number}").parse().ok());
            Ok(names.find(|name| !is_taken(name)).expect("there are more names than machines"))
        }
    }
}

/// Makes the remaining choices, and returns the file together with the machine that the file describes.
pub fn draft_member_file(
    cx: &Cx<'_>,
    fleet: &Fleet,
    cluster: &Cluster,
    machine: &InspectedMachine,
    choices: &MemberChoices<'_>,
) -> Result<(RenderedFile, Arc<Machine>), CliError> {
    refuse_second_address(fleet, machine)?;
    let sources = sources::read_sources(cx)?;
    let document = load_written_document(&sources).0.map(|written| written.document).unwrap_or_default();
    let template = choices.template.or_else(|| find_usual_template(&document, cluster, choices.role));
    let inherited = template.map_or(&Value::Null, |name| &document["nodes"][name]);
    let mut shared = machine.candidate.derive_settings();
    shared.retain(|(key, value)| key.split('.').fold(inherited, |table, key| &table[key]) == value);
    let make_file = |comment: String, settings: Vec<Setting>| MemberFile {
        cluster: &cluster.name,
        member: &choices.name,
        comment,
        settings,
    };

    let least = [("node", json!(template)), ("role", json!(choices.role)), ("ip", json!(machine.ip()))];
    let least =
        least.into_iter().filter(|(_, value)| !value.is_null()).chain(machine.candidate.derive_settings());
    let rule = load_new_member(&sources, &make_file(String::new(), least.collect()))
        .ok()
        .and_then(|bare| bare.disks.rule.clone());
    let asked = confirmation::choose_approver(choices.yes);
    let disk = choose_disk(cx, machine, rule.as_ref().unwrap_or(&DiskRule::default()), choices.disk, asked)?;

    let member =
        NewMember { name: choices.name.clone(), role: choices.role, candidate: &machine.candidate, disk };
    let mut settings = member.list_settings(template, &shared);
    if rule.is_some_and(|rule| machine.candidate.list_suitable_disks(&rule) == Ok(vec![disk])) {
        settings.retain(|(key, _)| *key != "install.disk");
    }
    let file = make_file(machine.candidate.describe_hardware(disk), settings);
    let configured = load_new_member(&sources, &file).map_err(|invalid| invalid.report(cx))?;
    Ok((render_member_file(cx, &file)?, configured))
}

/// Refuses a machine that is configured under another of its addresses.
fn refuse_second_address(fleet: &Fleet, machine: &InspectedMachine) -> Result<(), CliError> {
    machine.candidate.list_own_addresses().try_for_each(|ip| refuse_configured_address(fleet, ip)).map_err(
        |error| {
            let message =
                format!("the machine at {} has a second address, and {}", machine.ip(), error.message);
            CliError { message, ..error }
        },
    )
}

/// The template that most members with this role use, or else the template that most members use.
fn find_usual_template<'d>(document: &'d Value, cluster: &Cluster, role: Role) -> Option<&'d str> {
    let members = &document["clusters"][cluster.name.as_str()]["members"];
    let mut users: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for machine in cluster.machines.values() {
        if let Some(template) = members[machine.member.as_str()]["node"].as_str() {
            let (with_role, all) = users.entry(template).or_default();
            *with_role += usize::from(machine.role == role);
            *all += 1;
        }
    }
    users.into_iter().max_by_key(|(_, counts)| *counts).map(|(template, _)| template)
}
