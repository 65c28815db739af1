//! Collects the facts for a fire drill from the state directory, and runs the drill. No machine is contacted.

use std::collections::BTreeSet;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::value::Destination;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::last_observation;
use nix8s_sim::rehearse::Start;
use nix8s_sim::rehearse::drill;
use nix8s_sim::rehearse::drill::Disaster;

use crate::backups;
use crate::context::Cx;
use crate::context::approval::resolve_machine_names;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Format;
use crate::report::drill::DrillReport;
use crate::report::drill::DrillStep;
use crate::report::json::VERSION;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;
use crate::report::screen::Time;

/// Simulates the loss of the named machines in a copy of the cluster, and recovers that copy.
pub fn run_drill(cx: &Cx<'_>, start: Start, names: &[String]) -> Result<DrillReport, CliError> {
    let Start { cluster, world, store, assumed, .. } = start;
    if cx.global.faults.is_some() {
        return Err(CliError::new(
            ErrorKind::Usage,
            "--faults has no effect with --lose: a fire drill has no other faults",
        ));
    }
    let mut lost = BTreeSet::new();
    for name in names {
        lost.extend(resolve_machine_names(&cluster, &BTreeSet::new(), name)?);
    }
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let observation =
        last_observation::read(&*state).map_err(|error| state_dir::explain_io_error(&state, error))?;
    let (Some(world), Some((observation, _))) =
        (world.filter(|world| world.common.etcd.is_some()), observation)
    else {
        let message = format!(
            "a fire drill needs a running cluster, and this computer has not observed {} yet",
            cluster.name
        );
        return Err(CliError::new(ErrorKind::NotKnownYet, message).hint("Run `nix8s apply` first."));
    };
    let mut backup = backups::read_last_backup(cx, &cluster)?;
    if let Some(backup) = &mut backup {
        backup.places.retain(|place| !is_on_lost_machine(&cluster, &lost, place));
    }
    let surviving_backup =
        backup.as_ref().filter(|backup| !backup.places.is_empty()).map(|backup| backup.name.clone());

    let screen =
        (cx.global.verbose && cx.out.format == Format::Text).then(|| Screen::new(cx.out, Time::Jumps));
    let mut observer =
        |progress: &Progress| screen.iter().for_each(|screen| ScreenObserver(screen).on_progress(progress));
    let drill = drill::run_drill(
        Disaster { world, store, lost: lost.clone(), backup: surviving_backup },
        &mut observer,
    );
    // The commands of a simulated cluster must not reach the real cluster when the user pastes them.
    let flags = if cx.global.simulate { " --simulate" } else { "" };
    Ok(DrillReport {
        version: VERSION,
        cluster: cluster.name.clone(),
        at: backups::read_clock(cx, &cluster)?,
        observed: observation.at,
        lost_volumes: drill::find_lost_volumes(&observation.machines, &lost),
        lost,
        voters: drill.voters,
        surviving_voters: drill.surviving_voters,
        api_survives: drill.api_survives,
        backup,
        steps: drill.tasks.iter().map(|task| DrillStep::from_task(&cluster.name, task, flags)).collect(),
        took_s: drill.took_s,
        failure: drill.failure,
        assumed: assumed.unwrap_or_default(),
    })
}

fn is_on_lost_machine(cluster: &Cluster, lost: &BTreeSet<MachineName>, place: &str) -> bool {
    let Ok(Destination::Ssh { host, .. }) = place.parse() else { return false };
    let host = host.rsplit('@').next();
    lost.iter().map(|name| &cluster.machines[name]).any(|machine| {
        let ip = machine.ip.map(|ip| ip.to_string());
        [
            Some(machine.name.as_str()),
            Some(machine.member.as_str()),
            machine.ssh.host.as_deref(),
            ip.as_deref(),
        ]
        .contains(&host)
    })
}
