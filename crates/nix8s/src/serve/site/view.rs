//! The content of the pages. It is read from the state directory, so it is the same in every process.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use jiff::Timestamp;
use nix8s_boot::known::Discovers;
use nix8s_boot::known::InstallState;
use nix8s_boot::reports::AcceptedReport;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Plan;
use nix8s_core::state::event::Event;
use nix8s_engine::state::overview::Overview;

use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedCluster;
use crate::context::state_dir;
use crate::error::CliError;
use crate::netboot::reports;
use crate::netboot::request_log;
use crate::netboot::request_log::BootRequest;
use crate::netboot::server;
use crate::report::history;
use crate::report::history::Run;
use crate::report::html::Page;
use crate::report::html::Planned;
use crate::report::html::form;
use crate::report::html::live;
use crate::report::html::live::BootingMachine;
use crate::report::html::live::Home;
use crate::report::html::machine::render_machine_page;
use crate::report::html::navigation::Reader;
use crate::serve::site::Site;

/// A cluster's last observation, its runs and its plan.
struct ClusterView {
    overview: Overview,
    events: Vec<Event>,
    runs: Vec<Run>,
    has_earlier_runs: bool,
    plan: Option<Arc<Plan>>,
}

impl ClusterView {
    fn to_page(&self, cx: &Cx<'_>) -> Page<'_> {
        let plan = self.plan.as_ref().map(|plan| Planned { steps: &plan.steps, forecast: &[] });
        Page {
            overview: &self.overview,
            runs: &self.runs,
            has_earlier_runs: self.has_earlier_runs,
            plan,
            is_simulated: cx.global.simulate,
            // In a simulation, the time is that of the last observation.
            served_at: Some(if cx.global.simulate { self.overview.at } else { Timestamp::now() }),
        }
    }
}

/// The data about a cluster; `None` if it was not observed yet.
fn read_cluster(
    site: &Site,
    cx: &Cx<'_>,
    fleet: &Fleet,
    name: &ClusterName,
) -> Result<Option<ClusterView>, CliError> {
    let cluster = RecordedCluster { name: name.clone(), state: state_dir::open_to_read(cx, name)? };
    known_clusters::ensure_owned_by_project(cx, Some(fleet), &cluster)?;
    let Some(overview) = cluster.read_overview()? else { return Ok(None) };
    let events = cluster.read_recent_events()?;
    let runs = if cluster.is_locked() {
        // In a simulation, the time is that of the last observation.
        let now = if cx.global.simulate { overview.at } else { Timestamp::now() };
        history::group_into_live_runs(&events, now)
    } else {
        history::group_into_runs(&events)
    };
    let board =
        site.board.as_ref().map(|board| board.snapshot()).filter(|board| board.cluster == name.as_str());
    Ok(Some(ClusterView {
        overview,
        runs,
        has_earlier_runs: history::has_earlier_events(&events),
        plan: board.and_then(|board| board.plan),
        events,
    }))
}

/// The start page, with all clusters.
pub fn render_home(site: &Site, cx: &Cx<'_>, reader: Reader<'_>, approved: Option<&str>) -> String {
    let fleet = site.fleet().clone();
    let (mut clusters, mut unseen, mut wrong) = (Vec::new(), Vec::new(), Vec::new());
    if site.is_outdated.load(Ordering::Relaxed)
        || site.board.as_ref().is_some_and(|it| it.snapshot().wrong.is_some())
    {
        // The errors themselves are not shown: they quote the files, and the page needs no login.
        wrong.push(
            "The configuration has errors, so the previous configuration stays in use. Run `nix8s validate` for details."
                .to_owned(),
        );
    }
    for (name, cluster) in &fleet.clusters {
        match read_cluster(site, cx, &fleet, name) {
            Ok(Some(seen)) if !seen.overview.machines.is_empty() => {
                let new =
                    cluster.machines.keys().filter(|machine| !seen.overview.machines.contains_key(machine));
                unseen.extend(new.take(live::UNKNOWN_MAX).map(ToString::to_string));
                clusters.push(seen);
            }
            Ok(_) => unseen.push(name.to_string()),
            Err(error) => wrong.push(format!("{name}: {error}")),
        }
    }
    let mut found = reports::read_reports(cx).unwrap_or_else(|error| {
        wrong.push(error.to_string());
        Vec::new()
    });
    let boots = list_boots(cx, &fleet, &found).unwrap_or_else(|error| {
        wrong.push(error.to_string());
        Vec::new()
    });
    found.retain(reports::build_unconfigured_filter(&fleet));
    let template = |found: &AcceptedReport| reports::match_template(&fleet, found).ok().flatten();
    let mut machines = fleet.clusters.values().flat_map(|cluster| cluster.machines.keys());
    let approved = approved.filter(|name| machines.any(|machine| machine.as_str() == *name));
    let next = match &site.board {
        Some(_) => "nix8s installs the machine as soon as it is reachable, if `policy` allows.",
        None => "Run `nix8s apply` to install the machine.",
    };
    live::render_home(&Home {
        reader,
        notice: approved.map(|name| format!("{name} is now configured. {next}")),
        clusters: clusters.iter().map(|seen| seen.to_page(cx)).collect(),
        unseen,
        found: found.iter().map(|found| (found, template(found))).collect(),
        boots,
        wrong,
    })
}

/// The page of one cluster.
pub fn render_cluster(site: &Site, cx: &Cx<'_>, reader: Reader<'_>, name: &ClusterName) -> String {
    let fleet = site.fleet().clone();
    match read_cluster(site, cx, &fleet, name) {
        Ok(Some(seen)) => live::render_cluster_page(&seen.to_page(cx), reader),
        Ok(None) => {
            let lines =
                ["This cluster has not been checked yet. Run `nix8s apply` to install the cluster."
                    .to_owned()];
            form::render_problem(name.as_str(), &lines, reader)
        }
        Err(error) => form::render_problem(name.as_str(), &[error.to_string()], reader),
    }
}

/// The page of one machine; `None` if the cluster has no such machine.
pub fn render_machine(
    site: &Site,
    cx: &Cx<'_>,
    reader: Reader<'_>,
    (cluster, name): (&ClusterName, &MachineName),
) -> Option<String> {
    let fleet = site.fleet().clone();
    match read_cluster(site, cx, &fleet, cluster) {
        Ok(seen) => (seen.filter(|seen| seen.overview.machines.contains_key(name)))
            .map(|seen| render_machine_page(&seen.to_page(cx), name, &seen.events, reader)),
        Err(error) => Some(form::render_problem(name.as_str(), &[error.to_string()], reader)),
    }
}

/// What the server sent to a machine, or why it sent nothing.
fn describe_answer(asked: BootRequest) -> String {
    if asked.got == "nothing" { format!("nothing: {}", asked.why) } else { asked.got }
}

/// Lists the boot target of each configured machine, and of other machines that have sent a request.
fn list_boots(
    cx: &Cx<'_>,
    fleet: &Fleet,
    reports: &[AcceptedReport],
) -> Result<Vec<BootingMachine>, CliError> {
    let mut asked: BTreeMap<MacAddr, _> =
        request_log::read_requests(cx)?.into_iter().map(|asked| (asked.mac, asked)).collect();
    let fleet = server::read_known_machines(cx, fleet, &BTreeSet::new())?.with_reports(reports);
    let mut all = Vec::new();
    for (mac, known) in &fleet.machines {
        let last = asked.remove(mac);
        if last.is_none() && matches!(known.life, InstallState::LeftAlone(_)) {
            continue;
        }
        let (boots, why) = fleet.choose_boot_target(*mac, Discovers::Yes);
        all.push(BootingMachine {
            name: Some(known.name.to_string()),
            mac: *mac,
            boots: server::describe_boot_target(boots).to_owned(),
            is_own_disk: boots == nix8s_boot::known::Boots::Disk,
            why,
            asked: last.map(|asked| (asked.at, describe_answer(asked))),
        });
    }
    let reported_macs: BTreeSet<MacAddr> = reports.iter().map(|found| found.mac).collect();
    let silent = asked.into_values().filter(|asked| !reported_macs.contains(&asked.mac));
    all.extend(silent.take(live::UNKNOWN_MAX).map(|asked| BootingMachine {
        name: None,
        mac: asked.mac,
        boots: asked.got.clone(),
        is_own_disk: false,
        why: asked.why,
        asked: Some((asked.at, asked.got)),
    }));
    Ok(all)
}
