//! Events as text.

use jiff::tz::TimeZone;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::elapsed::format_elapsed_suffix;
use crate::report::names::pluralise;
use crate::report::waits::format_cause;
use crate::report::words;

/// One event as a line: its time, subject and result.
pub fn render_line(event: &Event, paint: Paint) -> String {
    let at = event.at.to_zoned(TimeZone::UTC).strftime("%Y-%m-%d %H:%M:%S").to_string();
    let author =
        event.author.as_ref().map(|author| format!(" (by {})", escape_controls(author))).unwrap_or_default();
    format!("{} {}{author}", paint.dim(at), describe_event(&event.what, paint))
}

/// The machine that an event is about, if it is about one.
pub fn find_machine(what: &What) -> Option<&MachineName> {
    match what {
        What::RunStarted { .. }
        | What::RunEnded { .. }
        | What::BackupFound { .. }
        | What::Imported { .. }
        | What::ClusterFound
        | What::ApiLost
        | What::ApiBack
        | What::HoldBegan { .. }
        | What::HoldEnded
        | What::HooksKnown { .. }
        | What::Migrated { .. } => None,
        What::Started { effect }
        | What::Held { effect, .. }
        | What::Done { effect, .. }
        | What::Failed { effect, .. } => effect.machine(),
        What::WaitBegan { machine, .. } | What::WaitEnded { machine, .. } => machine.as_ref(),
        What::Recognised { machine, .. }
        | What::Joined { machine, .. }
        | What::LostSight { machine }
        | What::Sighted { machine }
        | What::NotReady { machine }
        | What::Ready { machine }
        | What::MarkedDelete { machine, .. }
        | What::Undeleted { machine }
        | What::LeftBehind { machine }
        | What::TakenBack { machine }
        | What::HardwareRecorded { machine, .. }
        | What::Retry { machine }
        | What::Rebuild { machine, .. }
        | What::Reboot { machine, .. }
        | What::Renew { machine }
        | What::Paused { machine }
        | What::RequestCancelled { machine, .. }
        | What::RequestVoid { machine, .. }
        | What::Reinstall { machine, .. } => Some(machine),
    }
}

fn describe_event(what: &What, paint: Paint) -> String {
    let saw = |word: &str, machine: &MachineName, text: &str| {
        format!("{} {}: {}", paint.cyan(word), paint.bold(machine), escape_controls(text))
    };
    match what {
        What::RunStarted { command } => format!("{} {}", paint.bold("run     "), escape_controls(command)),
        What::RunEnded { outcome } => format!("{} {}", paint.bold("ended   "), escape_controls(outcome)),
        What::Started { effect } => {
            format!("{} {}", paint.cyan("begins  "), format_step(effect, paint))
        }
        What::Held { effect, why } => {
            format!("{} {}: {}", paint.yellow("held    "), format_step(effect, paint), escape_controls(why))
        }
        What::Done { effect, took_ms, note } => {
            let note = note.as_ref().map(|note| format!(": {}", escape_controls(note))).unwrap_or_default();
            format!(
                "{} {}{note}{}",
                paint.green("done    "),
                format_step(effect, paint),
                format_elapsed_suffix(*took_ms)
            )
        }
        What::Failed { effect, failure } => {
            format!(
                "{} {}: {}",
                paint.red("failed  "),
                format_step(effect, paint),
                escape_controls(&failure.message)
            )
        }
        What::Recognised { machine, installation, .. } => {
            saw("observed", machine, &format!("it has the mark of installation {installation}"))
        }
        What::Joined { machine, role, .. } => saw("observed", machine, &format!("it is a node ({role})")),
        What::ClusterFound => format!("{} the cluster exists", paint.cyan("observed")),
        What::ApiLost => format!("{} the API server does not answer", paint.cyan("observed")),
        What::ApiBack => format!("{} the API server answers again", paint.cyan("observed")),
        What::LostSight { machine } => saw("observed", machine, "it does not answer"),
        What::Sighted { machine } => saw("observed", machine, "it answers again"),
        What::NotReady { machine } => saw("observed", machine, "its node is not Ready"),
        What::Ready { machine } => saw("observed", machine, "its node is Ready again"),
        What::MarkedDelete { machine, replace: true, .. } => saw("request ", machine, "replace it"),
        What::MarkedDelete { machine, lost: false, .. } => saw("request ", machine, "remove it"),
        What::MarkedDelete { machine, lost: true, .. } => saw("request ", machine, "remove the lost machine"),
        What::LeftBehind { machine } => saw("request ", machine, "go on without this control plane"),
        What::HardwareRecorded { machine, .. } => saw("observed", machine, "its hardware is recorded"),
        What::TakenBack { machine } => saw("observed", machine, "it is no longer lost"),
        What::Undeleted { machine } => saw("request ", machine, "undo the removal"),
        What::Retry { machine } => saw("request ", machine, "retry the failed steps"),
        What::WaitBegan { machine, cause, text } => {
            let (word, cause) = (paint.yellow("blocked "), format_cause(*cause));
            match machine {
                Some(machine) => {
                    format!("{word} {}: {cause}: {}", paint.bold(machine), escape_controls(text))
                }
                None => format!("{word} {cause}: {}", escape_controls(text)),
            }
        }
        What::WaitEnded { machine, cause, took_ms } => {
            let machine = machine.as_ref().map_or(String::new(), |name| format!("{}: ", paint.bold(name)));
            format!(
                "{} {machine}{}{}",
                paint.cyan("resumed "),
                format_cause(*cause),
                format_elapsed_suffix(*took_ms)
            )
        }
        What::HooksKnown { names } => {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            format!("{} the configured hooks: {}", paint.cyan("observed"), escape_controls(&names))
        }
        What::Rebuild { machine, action } => {
            let by = action.map_or_else(String::new, |action| format!(", by {}", action.as_str()));
            saw("request ", machine, &format!("install its system again{by}"))
        }
        What::Reinstall { machine, scope: Some(scope) } => {
            let text = format!("erase {} and install it again", words::describe_erase_scope(*scope));
            saw("request ", machine, &text)
        }
        What::Reboot { machine, batch: Some(_) } => saw("request ", machine, "reboot the machine"),
        What::Reboot { machine, batch: None } => saw("request ", machine, "cancel the reboot"),
        What::HoldBegan { hold } => {
            format!("{} return to the systems of run {}", paint.cyan("request "), hold.run)
        }
        What::HoldEnded => format!("{} the configured systems apply again", paint.cyan("released")),
        What::Paused { machine } => saw("request ", machine, "pause the machine"),
        What::Renew { machine } => saw("request ", machine, "renew its certificates"),
        What::Reinstall { machine, scope: None } => saw("request ", machine, "cancel the reinstallation"),
        What::RequestCancelled { machine, kind } => {
            saw("request ", machine, &format!("cancel the {}", kind.row().noun))
        }
        What::RequestVoid { machine, kind, reason, .. } => {
            saw("request ", machine, &format!("the {} is void, because {reason}", kind.row().noun))
        }
        What::BackupFound { name } => {
            format!("{} the backup {}", paint.cyan("found   "), escape_controls(name))
        }
        What::Imported { facts } => {
            format!("{} {} from the shared record", paint.cyan("imported"), pluralise(facts.len(), "fact"))
        }
        What::Migrated { from, machines, .. } => {
            let what = pluralise(machines.len(), "machine");
            format!("{} {what} adopted from the state in {}", paint.cyan("migrated"), escape_controls(from))
        }
    }
}

/// Formats an effect with its machine and the hash of its system.
fn format_step(effect: &Effect, paint: Paint) -> String {
    describe_step(effect, Detail::Verbose, paint)
}

/// A step with its machine. Only verbose output has the hash of the step's system.
pub fn describe_step(effect: &Effect, detail: Detail, paint: Paint) -> String {
    let system = words::abbreviate_system(effect)
        .filter(|_| detail == Detail::Verbose)
        .map(|system| format!(" [{system}]"))
        .unwrap_or_default();
    let words = format!("{}{system}", escape_controls(&words::describe_effect(effect)));
    match effect.machine() {
        Some(machine) => format!("{}: {words}", paint.bold(machine)),
        None => words,
    }
}
