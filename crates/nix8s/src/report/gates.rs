//! The results of health checks, as text.

use std::collections::BTreeMap;
use std::fmt::Write;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_engine::execute::Answer;
use nix8s_engine::execute::HealthCheck;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::names;

/// Renders the health checks of a cluster's machines. Machines that pass every check share one line, and the other machines list
/// each check that did not pass. Verbose output lists every check of every machine.
pub fn render(
    cluster: &Cluster,
    asked: &BTreeMap<MachineName, Vec<HealthCheck>>,
    detail: Detail,
    paint: Paint,
) -> String {
    let mut out = format!("{}: current health checks\n", paint.bold(&cluster.name));
    let holds = |gates: &[HealthCheck]| gates.iter().all(|gate| gate.answer == Answer::Yes);
    let well: Vec<&MachineName> =
        asked.iter().filter(|(_, gates)| holds(gates)).map(|(name, _)| name).collect();
    if detail != Detail::Verbose && !well.is_empty() {
        let names = names::describe_machines(&well, cluster, detail);
        let _ = writeln!(out, "  {}  {names}", paint.green("all passed"));
    }
    for (name, gates) in asked.iter().filter(|(_, gates)| detail == Detail::Verbose || !holds(gates)) {
        let _ = writeln!(out, "  {}", paint.bold(name));
        for HealthCheck { gate, answer } in gates {
            let (word, why) = match answer {
                Answer::Yes if detail != Detail::Verbose => continue,
                Answer::Yes => (paint.green("passed   "), String::new()),
                Answer::No(why) => (paint.red("fails    "), format!(": {}", escape_controls(why))),
                Answer::NotAsked(why) => (paint.yellow("not run  "), format!(": {}", escape_controls(why))),
            };
            let _ = writeln!(out, "    {word}  {}{why}", escape_controls(gate));
        }
    }
    if asked.is_empty() {
        let _ = writeln!(out, "  There are no machines to check.");
    }
    out
}
