//! Runs the health checks after an update.
//!
//! A failed check means that the system is bad. A check that could not run says nothing about the system.

use std::collections::BTreeMap;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::List;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::activation::BreakageKind;
use nix8s_core::state::history::History;
use nix8s_core::state::observed;
use nix8s_core::state::observed::Os;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::on_node;
use nix8s_core::tool::on_node::HealthCheckResults;
use nix8s_core::value::redacted::reference;
use schemars::JsonSchema;
use serde::Serialize;

use super::POLL;
use super::StepResult;
use super::access::find_machine;
use super::blocked::ObstacleReporter;
use super::failure::bad_system;
use super::failure::transient;
use super::failure::with_hint;
use crate::redaction::scrub;
use crate::user_checks;
use crate::user_checks::Answer;
use crate::user_secrets;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// One health check of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct HealthCheck {
    /// `installed`, a unit, an address, `Ready`, `etcd`, a command or a query.
    pub gate: String,
    /// The result.
    #[serde(flatten)]
    pub answer: Answer,
}

/// Runs every health check once, on every machine that is neither skipped nor removed, to display the results:
/// it waits for nothing, and nothing depends on the answers.
pub async fn run_health_checks_once(
    world: &World,
    history: &History,
) -> BTreeMap<MachineName, Vec<HealthCheck>> {
    let machines = world.cluster.machines.values();
    let machines = machines.filter(|machine| !machine.skip && !history.is_removed(&machine.name));
    stream::iter(machines)
        .map(|machine| async { (machine.name.clone(), run_each_check(world, machine).await) })
        .buffer_unordered(world.cluster.concurrency().observe.max(1))
        .collect()
        .await
}

async fn run_each_check(world: &World, machine: &Machine) -> Vec<HealthCheck> {
    let gates = &world.cluster.gates;
    let gate = |gate: &str, answer| HealthCheck { gate: gate.to_owned(), answer };
    let probe = match probe_machine(world, machine).await {
        Ok(probe) if matches!(probe.os, Os::NixOs { .. }) => probe,
        // The checks do not run on a machine without NixOS, because that would mean copying nix8s to the machine.
        Ok(_) => return vec![gate("installed", Answer::No("the machine does not run NixOS".to_owned()))],
        Err(why) => return vec![gate("installed", Answer::NotAsked(why))],
    };
    let mut all = vec![gate("installed", Answer::Yes)];
    let results = run_checks_on_machine(world, machine).await;
    let broken = results.iter().flat_map(|results| &results.broken);
    all.extend(broken.map(|breakage| gate(&breakage.name, Answer::No(scrub(&breakage.to_string())))));
    let failed = results.map(|results| results.failed);
    let says = |name: &String| match &failed {
        Ok(failed) => failed.get(name).map_or(Answer::Yes, |message| Answer::No(message.clone())),
        Err(why) => Answer::NotAsked(why.clone()),
    };
    let named = gates.units.iter().chain(gates.http.iter().map(|http| &http.url));
    all.extend(named.clone().map(|name| gate(name, says(name))));
    let of_system =
        failed.iter().flatten().filter(|(name, _)| !named.clone().any(|configured| configured == *name));
    all.extend(of_system.map(|(name, why)| gate(name, Answer::No(why.clone()))));
    if gates.ready && machine.role != Role::None {
        all.push(gate("Ready", check_node_ready(world, machine).await));
        all.extend(
            (machine.role == Role::ControlPlane)
                .then(|| gate("etcd", check_etcd_vote(&probe, &machine.name))),
        );
    }
    let own = user_checks::run_each_check(world, machine).await;
    all.extend(own.into_iter().map(|(gate, answer)| HealthCheck { gate, answer }));
    all
}

/// Repeats the health checks until all pass and still pass after the soak; fails if that takes more tries than
/// configured.
pub async fn wait_until_healthy(
    world: &World,
    name: &MachineName,
    system: &StorePath,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let machine = find_machine(world, name)?;
    let gates = &world.cluster.gates;
    let tries = gates.retries.max(1);
    let mut last = Answer::NotAsked("no check was started".to_owned());
    for _ in 0..tries {
        last = wait_for_checks(world, machine, hold).await.map_err(|BrokenSwitch(why)| {
            with_hint(
                bad_system(system, why),
                "correct the configuration, or list a unit that may fail in `gates.ignoreUnits`",
            )
        })?;
        if matches!(last, Answer::Yes) {
            return Ok(read_warnings(world, machine).await);
        }
    }
    match last {
        Answer::Yes => Ok(None),
        Answer::No(why) => {
            Err(bad_system(system, format!("its health checks fail after {tries} tries: {why}")))
        }
        Answer::NotAsked(why) => {
            let failure = transient(format!("its health checks could not be run: {why}"));
            Err(with_hint(failure, "the system is not marked as bad; nix8s retries the health checks"))
        }
    }
}

/// A description of damage that no waiting repairs. The checks end at once, because the machine may be without its firewall.
#[derive(Debug)]
pub(super) struct BrokenSwitch(pub String);

/// One try: repeats the checks until all pass or the time for one try is over.
pub(super) async fn wait_for_checks(
    world: &World,
    machine: &Machine,
    hold: &mut ObstacleReporter,
) -> Result<Answer, BrokenSwitch> {
    let gates = &world.cluster.gates;
    let deadline = world.ports.clock.now() + gates.timeout;
    loop {
        let (mut answer, is_unaccepted) = run_all_checks(world, machine).await?;
        if matches!(answer, Answer::Yes) && !gates.soak.is_zero() {
            world.sleep(gates.soak).await;
            (answer, _) = run_all_checks(world, machine).await?;
        }
        if matches!(answer, Answer::Yes) && is_unaccepted {
            answer = accept_switch(world, machine).await;
        }
        if matches!(answer, Answer::Yes) || world.ports.clock.now() + POLL > deadline {
            return Ok(answer);
        }
        if let Answer::No(why) | Answer::NotAsked(why) = &answer {
            hold.set_obstacle(why, world.ports.clock.now());
        }
        world.sleep(POLL).await;
    }
}

/// Runs the built-in checks, and then the user's own checks, most of which expect a working machine. Also returns whether the
/// machine's last switch waits to be accepted.
async fn run_all_checks(world: &World, machine: &Machine) -> Result<(Answer, bool), BrokenSwitch> {
    // If the machine is unreachable, a NotReady Node says nothing about the machine's system.
    let HealthCheckResults { failed, broken, is_unaccepted, warnings: _ } =
        match run_checks_on_machine(world, machine).await {
            Ok(results) => results,
            Err(why) => return Ok((Answer::NotAsked(why), false)),
        };
    let answer = if let Some(worst) = broken.first() {
        let why = scrub(&format!("after the switch, {}", List::new(&broken)));
        if worst.kind != BreakageKind::Restarting {
            return Err(BrokenSwitch(why));
        }
        Answer::No(why)
    } else if let Some((gate, message)) = failed.into_iter().next() {
        Answer::No(format!("{gate}: {message}"))
    } else {
        match check_kubernetes(world, machine).await {
            Answer::Yes => {
                let gates = &world.cluster.gates;
                user_checks::run_until_failure(world, Some(machine), &gates.script, &gates.promql).await
            }
            answer => answer,
        }
    };
    Ok((answer, is_unaccepted))
}

/// The warnings of a machine whose checks have passed. Only the check of the registries has any.
async fn read_warnings(world: &World, machine: &Machine) -> Option<String> {
    if !world.cluster.images.has_health_checks() {
        return None;
    }
    let warnings = run_checks_on_machine(world, machine).await.ok()?.warnings;
    (!warnings.is_empty()).then(|| scrub(&warnings.join("; ")))
}

async fn accept_switch(world: &World, machine: &Machine) -> Answer {
    match world.exec(&on_node::accept_switch(machine)).await {
        Ok(output) if output.status == 0 => Answer::Yes,
        Ok(output) => Answer::NotAsked(format!("exit code {}: {}", output.status, output.stderr.trim())),
        Err(error) => Answer::NotAsked(error.to_string()),
    }
}

async fn check_kubernetes(world: &World, machine: &Machine) -> Answer {
    if !world.cluster.gates.ready || machine.role == Role::None {
        return Answer::Yes;
    }
    match check_node_ready(world, machine).await {
        Answer::Yes if machine.role == Role::ControlPlane => {
            let probe = probe_machine(world, machine).await;
            probe.map_or_else(Answer::NotAsked, |probe| check_etcd_vote(&probe, &machine.name))
        }
        answer => answer,
    }
}

/// The results of the health checks that the machine runs itself; or why they could not run.
async fn run_checks_on_machine(world: &World, machine: &Machine) -> Result<HealthCheckResults, String> {
    let (mut gates, mut written) = (world.cluster.gates.clone(), BTreeMap::new());
    for http in &mut gates.http {
        let url =
            user_secrets::resolve_with(world, &http.url, reference::resolve_url).await?.expose().to_owned();
        written.insert(url.clone(), std::mem::replace(&mut http.url, url));
    }
    match world.exec(&on_node::run_health_checks(machine, &gates)).await {
        Ok(output) if output.status == 0 => {
            let results =
                on_node::parse_health_check_results(&output.stdout).map_err(|error| error.to_string())?;
            let failed =
                results.failed.into_iter().map(|(gate, why)| (written.remove(&gate).unwrap_or(gate), why));
            Ok(HealthCheckResults { failed: failed.collect(), ..results })
        }
        Ok(output) => Err(format!("exit code {}: {}", output.status, output.stderr.trim())),
        Err(error) => Err(error.to_string()),
    }
}

async fn check_node_ready(world: &World, machine: &Machine) -> Answer {
    match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.get_node(&machine.name)).await {
        Ok(Some(node)) if node.ready => Answer::Yes,
        Ok(Some(_)) => Answer::No("its node is not Ready".to_owned()),
        Ok(None) => Answer::No("the API server shows no such node".to_owned()),
        Err(error) => Answer::NotAsked(error.to_string()),
    }
}

async fn probe_machine(world: &World, machine: &Machine) -> Result<Probe, String> {
    match world.exec(&on_node::probe(machine)).await {
        Ok(output) if output.status == 0 => {
            on_node::parse_probe(&output.stdout).map_err(|error| error.to_string())
        }
        Ok(output) => Err(format!("exit code {}: {}", output.status, output.stderr.trim())),
        Err(error) => Err(error.to_string()),
    }
}

/// Whether a control plane is back in etcd. The Ready status of its Node may be 40 seconds old
/// (node-monitor-grace-period), and the next control plane is taken down as soon as this one has passed. A k3s server
/// with SQLite has no vote.
fn check_etcd_vote(probe: &Probe, name: &MachineName) -> Answer {
    let votes = || probe.etcd.as_ref().is_some_and(|members| observed::is_healthy_voter(members, name));
    if !probe.kubelet {
        Answer::No("its kubelet is not running".to_owned())
    } else if probe.datastore && !probe.sqlite && !votes() {
        Answer::No("its etcd is not a healthy voting member".to_owned())
    } else {
        Answer::Yes
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use nix8s_core::model::Distribution;
    use nix8s_core::model::HttpGate;
    use nix8s_core::model::PromqlGate;
    use nix8s_core::model::RunsOn;
    use nix8s_core::model::ScriptBody;
    use nix8s_core::model::ScriptGate;

    use super::*;
    use crate::port::ExecError;
    use crate::testing::*;

    fn describe_checks(asked: &BTreeMap<MachineName, Vec<HealthCheck>>) -> Vec<String> {
        let gates = asked.iter().flat_map(|(name, gates)| gates.iter().map(move |gate| (name, gate)));
        gates.map(|(name, gate)| format!("{name} {}: {:?}", gate.gate, gate.answer)).collect()
    }

    const EXPECTED: &[&str] = &[
        "cp1 installed: Yes",
        r#"cp1 a.service: NotAsked("exit code 1: no such program")"#,
        r#"cp1 b.service: NotAsked("exit code 1: no such program")"#,
        r#"cp1 http://localhost: NotAsked("exit code 1: no such program")"#,
        r#"cp1 Ready: No("the API server shows no such node")"#,
        r#"cp1 etcd: No("its etcd is not a healthy voting member")"#,
        "w1 installed: Yes",
        "w1 a.service: Yes",
        r#"w1 b.service: No("failed")"#,
        "w1 http://localhost: Yes",
        "w1 Ready: Yes",
        r#"w2 installed: No("the machine does not run NixOS")"#,
        r#"w3 installed: NotAsked("connection refused")"#,
    ];

    #[test]
    fn a_control_plane_votes_unless_it_has_no_etcd() {
        let of = |kubelet, datastore, sqlite, etcd: Option<Vec<_>>| {
            let name = "cp1".parse().unwrap();
            check_etcd_vote(
                &Probe { kubelet, datastore, sqlite, etcd, ..crate::testing::probe("cp1") },
                &name,
            )
        };
        let no = Answer::No("its etcd is not a healthy voting member".to_owned());
        assert_eq!(of(true, true, false, Some(vec![member("cp1", true)])), Answer::Yes);
        assert_eq!(of(true, true, false, None), no);
        // etcd lists its members even without a majority, and even on a machine that is no longer one of them.
        assert_eq!(of(true, true, false, Some(vec![member("cp1", false), member("cp2", true)])), no);
        assert_eq!(of(true, true, false, Some(vec![member("cp2", true)])), no);
        assert_eq!(of(true, true, true, None), Answer::Yes);
        assert_eq!(of(false, true, true, None), Answer::No("its kubelet is not running".to_owned()));
    }

    #[tokio::test(start_paused = true)]
    async fn every_health_check_runs_and_has_its_own_result() {
        let fakes = Fakes::new();
        let mut cluster = cluster(Distribution::K3s, &["w1", "w2", "w3"]);
        cluster.gates.units = vec!["a.service".to_owned(), "b.service".to_owned()];
        cluster.gates.http = vec![HttpGate { url: "http://localhost".to_owned(), expect: 200 }];
        let machines = [
            crate::testing::probe("w1"),
            Probe { os: Os::Foreign("Debian".to_owned()), ..crate::testing::probe("w2") },
            Probe { datastore: true, ..crate::testing::probe("cp1") },
        ];
        for (at, answers) in ["w1", "w2", "cp1"].iter().zip(&machines) {
            let answer = succeed_with(serde_json::to_string(answers).unwrap());
            fakes.exec.on(&format!("{at}: nix8s on-node probe"), [answer]);
        }
        fakes.exec.on("w3: nix8s on-node probe", [Reply::Error(ExecError::Refused)]);
        fakes.exec.on(
            "w1: nix8s on-node gates",
            [succeed_with(r#"{"failed":{"b.service":"failed"},"broken":[]}"#)],
        );
        fakes.exec.on("cp1: nix8s on-node gates", [fail_with(1, "no such program")]);
        fakes.api.set_node("w1", node("1"));
        let world = fakes.world(cluster);
        assert_eq!(describe_checks(&run_health_checks_once(&world, &History::default()).await), EXPECTED);
        assert_eq!(
            fakes.exec.list_commands_with("w2: ").len(),
            1,
            "nothing is put on a machine that is not installed"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_users_own_checks_run_after_the_others_until_one_fails() {
        let fakes = Fakes::new();
        let mut cluster = cluster(Distribution::K3s, &["w1"]);
        let run = ScriptBody::Run(vec!["./smoke.sh".to_owned(), "--fast".to_owned()]);
        cluster.gates.script = vec![ScriptGate { run, place: RunsOn::Local }];
        let errors = PromqlGate {
            url: "http://prometheus/".to_owned(),
            query: "errors{node=\"$NODE\"}".to_owned(),
            below: Some(5.0),
            above: None,
        };
        cluster.gates.promql = vec![errors];
        fakes.exec.on("w1: nix8s on-node gates", [succeed_with("{}")]);
        fakes.exec.on(
            "./smoke.sh --fast",
            [fail_with(1, "no page"), fail_with(127, "No such file"), succeed_with("")],
        );
        let result =
            |number| succeed_with(format!(r#"{{"data":{{"resultType":"scalar","result":[1,"{number}"]}}}}"#));
        fakes.exec.on("curl --config -", [result(7), result(4)]);
        fakes.api.set_node("w1", node("1"));
        let world = fakes.world(cluster);
        let w1 = Arc::clone(&world.cluster.machines[&"w1".parse().unwrap()]);
        let mut answers = Vec::new();
        for _ in 0..4 {
            answers.push(run_all_checks(&world, &w1).await.unwrap().0);
        }
        let expected = [
            Answer::No("./smoke.sh --fast: exit code 1: no page".to_owned()),
            Answer::NotAsked("./smoke.sh --fast: No such file".to_owned()),
            Answer::No("errors{node=\"$NODE\"}: 7 is not below 5".to_owned()),
            Answer::Yes,
        ];
        assert_eq!(answers, expected);
        assert!(fakes.exec.list_commands_with("./smoke.sh")[0].contains("NODE=w1"));
    }
}
