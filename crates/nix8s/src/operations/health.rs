//! Replaces the recorded health of clusters by what their machines answer now.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use futures_util::future::join;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::value::size::parse_duration;
use nix8s_engine::health::check_health;
use nix8s_engine::sharing::fetch_open_requests;
use nix8s_engine::state::overview::Overview;

use crate::cluster::ClusterReader;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::sources;
use crate::context::vm_records;
use crate::output::Format;
use crate::output::escape_controls;

/// The part of `--timeout` that is left for ending the ssh processes and for printing.
const MARGIN: Duration = Duration::from_millis(300);

/// The options of the commands that show health.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct HealthArgs {
    /// Show the recorded health, and do not contact the machines
    #[arg(long)]
    pub offline: bool,
    /// How long to wait for a silent machine after the others have answered
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = parse_timeout, conflicts_with = "offline")]
    timeout: Duration,
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text).map_err(|error| error.to_string())?;
    let allowed = Duration::from_secs(1)..=Duration::from_secs(600);
    if allowed.contains(&timeout) { Ok(timeout) } else { Err("it must be between 1s and 10m".to_owned()) }
}

/// The clusters whose machines could not be asked, each with the reason.
pub type NotAsked = BTreeMap<ClusterName, String>;

/// Asks clusters for their health, and keeps the connections for the next time.
pub struct HealthAsker<'a> {
    cx: &'a Cx<'a>,
    args: HealthArgs,
    readers: BTreeMap<ClusterName, ClusterReader<'a>>,
}

impl<'a> HealthAsker<'a> {
    pub fn new(cx: &'a Cx<'a>, args: HealthArgs) -> Self {
        Self { cx, args, readers: BTreeMap::new() }
    }

    /// Puts the current health and requests into each overview. With `only`, the other workers are not asked.
    pub fn update_overviews(&mut self, overviews: &mut [Overview], only: Option<&MachineName>) -> NotAsked {
        let mut not_asked = NotAsked::new();
        for overview in overviews {
            if let Err(why) = self.ask_cluster(overview, only) {
                not_asked.insert(overview.cluster.clone(), why);
            }
        }
        not_asked
    }

    fn ask_cluster(&mut self, overview: &mut Overview, only: Option<&MachineName>) -> Result<(), String> {
        let name = &overview.cluster;
        if self.args.offline {
            return Err("--offline was given".to_owned());
        }
        let reader = match self.readers.entry(name.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(open_reader(self.cx, name)?),
        };
        let patience = self.args.timeout - MARGIN;
        let (health, requests) = reader
            .read(async |world, history| {
                join(check_health(world, history, patience, only), fetch_open_requests(world, patience)).await
            })
            .map_err(|error| error.to_string())?;
        overview.health = Some(health);
        match requests {
            Ok(requests) => overview.set_requests(requests),
            Err(error) => {
                self.cx
                    .out
                    .print_warning(&format!("could not read the requests of other computers: {error}"));
            }
        }
        Ok(())
    }
}

fn open_reader<'a>(cx: &'a Cx<'a>, name: &ClusterName) -> Result<ClusterReader<'a>, String> {
    let loaded = sources::load_configuration(cx).map_err(|error| error.to_string())?;
    let fleet = loaded.fleet.clone().ok_or("the configuration has errors, which `nix8s validate` shows")?;
    let fleet = vm_records::add_vm_addresses(cx, fleet);
    let cluster = fleet.clusters.get(name).ok_or("this project does not have the cluster")?;
    OpenCluster::open(cx, cluster).and_then(ClusterReader::new).map_err(|error| error.to_string())
}

/// The lines that say which clusters are shown as recorded. They must precede the report.
pub fn describe_not_asked(cx: &Cx<'_>, not_asked: &NotAsked) -> String {
    let describe = |(name, why): (&ClusterName, &String)| {
        let text = format!(
            "This is the recorded state of {name}. Its machines were not asked: {}.",
            escape_controls(why)
        );
        format!("{}\n", cx.out.paint.yellow(text))
    };
    not_asked.iter().map(describe).collect()
}

/// Prints those lines: as part of the report, and as a message next to JSON.
pub fn print_not_asked(cx: &Cx<'_>, not_asked: &NotAsked) {
    let text = describe_not_asked(cx, not_asked);
    match cx.out.format {
        _ if text.is_empty() => {}
        Format::Text => cx.out.print_report(&format!("{text}\n")),
        Format::Json => cx.out.print_message(text.trim_end()),
    }
}
