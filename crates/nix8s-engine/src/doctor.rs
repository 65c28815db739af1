//! Collects the facts for `nix8s doctor`: programs, machines, names, ports, secrets, each checked once and all at the
//! same time.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::future::join3;
use futures_util::stream;
use nix8s_core::doctor::Facts;
use nix8s_core::doctor::ProbeResult;
use nix8s_core::doctor::Program;
use nix8s_core::doctor::ProgramSeen;
use nix8s_core::doctor::StateSeen;
use nix8s_core::doctor::list_endpoints_to_try;
use nix8s_core::doctor::node_program::NodePrograms;
use nix8s_core::model::MachineName;
use nix8s_core::model::hardware::Needs;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::DiskSpace;
use nix8s_core::tool::Command;
use nix8s_core::tool::df;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::DownloadFailure;
use nix8s_core::tool::reachability;
use nix8s_core::tool::secrets;
use nix8s_core::tool::ssh::remote::NOT_FOUND;
use nix8s_core::tool::version;

use crate::health::THOROUGH_PATIENCE;
use crate::health::check_health;
use crate::kubeconfig;
use crate::observe::build_platforms;
use crate::observe::list_observed_machines;
use crate::observe::machine::inspect_with_cause;
use crate::port::ExecError;
use crate::state::layout;
use crate::world::World;
use nix8s_core::tool::last_lines;

/// Facts about this computer that the command line has collected itself.
pub struct LocalFacts {
    /// The programs that the configuration needs.
    pub programs: BTreeSet<Program>,
    /// The programs that nix8s can copy to machines; `None` if the machines are simulated.
    pub node_programs: Option<NodePrograms>,
    /// The branch of nixpkgs that systems are built from; `None` if the user's own flake chooses it.
    pub nixpkgs: Option<String>,
    /// Why Nix cannot download nixpkgs or another input.
    pub download_failure: Option<DownloadFailure>,
    /// The state directory.
    pub state: StateSeen,
    /// Directories that need free space.
    pub directories: Vec<String>,
}

/// Checks everything except the systems' hardware requirements, which [`evaluate_needs`] adds. A failed check is returned as a
/// fact, not as an error.
pub async fn gather_facts(world: &World, history: History, here: LocalFacts) -> Facts {
    let LocalFacts { programs, node_programs, nixpkgs, download_failure, state, directories } = here;
    let name = &world.cluster.name;
    let ((programs, machines, space), (knocked, secrets, works), build_platforms) = join3(
        join3(
            query_each(programs, |program| async move { inspect_program(world, program).await }),
            probe_machines(world, &history),
            measure_free_space(world, directories),
        ),
        join3(
            run_and_parse(
                world,
                reachability::try_endpoints(&list_endpoints_to_try(&world.cluster)),
                reachability::parse_reachability,
            ),
            run_and_parse(world, secrets::list_secrets(name), secrets::parse_existing_secrets),
            run_and_parse(world, secrets::check_kubeconfig(name), secrets::parse_kubeconfig_check),
        ),
        build_platforms::inspect_build_platforms(world),
    )
    .await;
    let health = check_health(world, &history, THOROUGH_PATIENCE, None).await;
    let kept = world.ports.store.read(layout::KUBECONFIG).ok().flatten();
    let certificate =
        kept.and_then(|bytes| kubeconfig::read_certificate_expiry(std::str::from_utf8(&bytes).ok()?));
    let at = world.ports.clock.now();
    Facts {
        at,
        programs,
        node_programs,
        nixpkgs,
        download_failure,
        build_platforms,
        state,
        space,
        secrets,
        machines,
        needs: Ok(BTreeMap::new()),
        knocked,
        kubeconfig: works,
        certificate,
        health,
        history,
    }
}

/// The number of systems for one evaluator, which keeps each of them in memory.
const SYSTEMS_AT_ONCE: usize = 6;

/// Asks Nix what the systems of these machines need from the hardware.
///
/// # Errors
/// The error of Nix, if the systems cannot be evaluated.
pub async fn evaluate_needs(
    world: &World,
    flake: &str,
    machines: &[MachineName],
) -> Result<BTreeMap<MachineName, Needs>, String> {
    let mut needs = BTreeMap::new();
    for machines in machines.chunks(SYSTEMS_AT_ONCE) {
        let command = nix::evaluate_needs(flake, &world.cluster, machines);
        let output = world.exec(&command).await.map_err(|error| error.to_string())?;
        if output.status != 0 {
            return Err(nix::extract_error(&output.stderr));
        }
        needs.extend(nix::parse_needs(&output.stdout).map_err(|error| error.to_string())?);
    }
    Ok(needs)
}

async fn query_each<T: Ord + Copy, R, F: Future<Output = R>>(
    all: BTreeSet<T>,
    ask: impl Fn(T) -> F,
) -> BTreeMap<T, R> {
    let ask = &ask;
    let asked = all.into_iter().map(|one| async move { (one, ask(one).await) });
    futures_util::future::join_all(asked).await.into_iter().collect()
}

async fn inspect_program(world: &World, program: Program) -> ProgramSeen {
    match world.exec(&version::print_version(program.version_command())).await {
        Err(ExecError::Missing { .. }) => ProgramSeen::Missing,
        Err(error) => ProgramSeen::Failed(error.to_string()),
        Ok(output) if output.status == 0 => ProgramSeen::There(version::parse_version(&output)),
        // A wrapper started the program, and could not find it.
        Ok(output) if output.status == NOT_FOUND => ProgramSeen::Missing,
        Ok(output) => ProgramSeen::Failed(last_lines(&output.stderr)),
    }
}

async fn probe_machines(world: &World, history: &History) -> BTreeMap<MachineName, ProbeResult> {
    let at_once = world.cluster.concurrency().observe.max(1);
    let now = || world.ports.clock.now();
    // Removed machines are not expected to answer.
    let names =
        list_observed_machines(&world.cluster, history).into_iter().filter(|name| !history.is_removed(name));
    stream::iter(names)
        .map(|name| async move {
            let asked = now();
            let (seen, why) = inspect_with_cause(world, name).await;
            (name.clone(), ProbeResult { seen, why, between: (asked, now()) })
        })
        .buffer_unordered(at_once)
        .collect()
        .await
}

async fn measure_free_space(world: &World, directories: Vec<String>) -> Vec<DiskSpace> {
    let asked = directories.into_iter().map(|directory| async move {
        let output = world.exec(&df::measure_space(&directory)).await.ok()?;
        df::parse_space(&directory, &output.stdout)
    });
    futures_util::future::join_all(asked).await.into_iter().flatten().collect()
}

/// Runs commands on machines and returns their output, in this order, or the reason for a failure.
pub async fn run_all(world: &World, commands: Vec<Command>) -> Vec<Result<String, String>> {
    let at_once = world.cluster.concurrency().observe.max(1);
    let run = |command: Command| async move {
        run_and_parse(world, command, |text| Ok::<_, String>(text.to_owned())).await
    };
    stream::iter(commands).map(run).buffered(at_once).collect().await
}

/// Runs a program and parses its answer.
async fn run_and_parse<T, E: std::fmt::Display>(
    world: &World,
    command: Command,
    read: fn(&str) -> Result<T, E>,
) -> Result<T, String> {
    match world.exec(&command).await {
        Ok(output) if output.status == 0 => read(&output.stdout).map_err(|error| error.to_string()),
        Ok(output) => {
            let message = output.stderr.lines().find_map(|line| line.strip_prefix("error: "));
            Err(message.map_or_else(|| last_lines(&output.stderr), str::to_owned))
        }
        Err(error) => Err(error.to_string()),
    }
}
