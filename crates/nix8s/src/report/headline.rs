//! A plan in one sentence: the number of steps, their effect, and their risks.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;

use crate::output::Detail;
use crate::output::Paint;
use crate::report::names::format_thousands;
use crate::report::names::pluralise;
use crate::report::objects;
use crate::report::view::View;
use crate::report::waits;
use crate::report::words::describe_effect_kind;
use crate::report::words::format_sentence_list;

/// The first line of a plan, for example
/// `prod: 5 steps now and 31 to follow: installs 5 machines, initialises the cluster and joins 4. Erases 5 machines.`
pub fn render_headline(view: View<'_>, detail: Detail, paint: Paint) -> String {
    let name = paint.bold(&view.cluster.name);
    let all: Vec<&Step> = view.plan.steps.iter().chain(view.forecast).collect();
    let waiting = describe_waits(view);
    if all.is_empty() {
        return format!("{name}: nothing to do now. {waiting}").trim_end().to_owned();
    }
    let follow = match view.select_shown_forecast(detail).len() {
        0 => String::new(),
        more => format!(" and about {} to follow", format_thousands(more)),
    };
    let outcome = describe_outcome(&all);
    let risk = describe_risk(&all, paint);
    let outcome = format_sentence_list(&outcome);
    let steps = pluralise(view.select_shown_steps(detail).len(), "step");
    format!("{name}: {steps} now{follow}: {outcome}.{risk} {waiting}").trim_end().to_owned()
}

/// Describes the effects of the steps as phrases, in the order of a machine's lifecycle.
fn describe_outcome(steps: &[&Step]) -> Vec<String> {
    let mut machines: BTreeMap<EffectKind, BTreeSet<Option<&MachineName>>> = BTreeMap::new();
    for step in steps {
        machines.entry(step.effect.kind()).or_default().insert(step.effect.machine());
    }
    let number = |kind: EffectKind| machines.get(&kind).map_or(0, BTreeSet::len);
    let counted = |verb: &str, kind: EffectKind| describe_count(verb, number(kind));
    let replaced = count_replaced_machines(&machines);
    let counted_without_replaced =
        |verb: &str, kind: EffectKind| describe_count(verb, number(kind) - replaced);
    let mut words = Vec::from_iter(describe_count("replaces", replaced));
    words.extend(counted_without_replaced("installs", EffectKind::Install));
    words.extend(counted("adopts", EffectKind::Adopt));
    for step in steps {
        if let Effect::Init { machine } = &step.effect {
            words.push(format!("initialises the cluster on {machine}"));
        }
        if let Effect::InstallPlatform { platform, version } = &step.effect {
            words.push(format!("installs {platform} {version}"));
        }
    }
    words.extend(counted("joins", EffectKind::Join));
    words.extend(counted("updates", EffectKind::Switch));
    words.extend(counted("reboots", EffectKind::Reboot));
    words.extend(counted("shuts down", EffectKind::PowerOff));
    words.extend(
        steps.iter().any(|step| step.effect == Effect::EndShutdown).then(|| "starts the cluster".to_owned()),
    );
    words.extend(counted("switches on", EffectKind::PowerOn));
    words.extend(counted("unlocks", EffectKind::Unlock));
    words.extend(counted("power-cycles", EffectKind::PowerCycle));
    words.extend(counted("rolls back", EffectKind::Rollback));
    let fixed = [
        (EffectKind::Replicate, "scales bundled components"),
        (EffectKind::EncryptSecrets, "encrypts all Secrets"),
    ];
    // These steps end every installation, where they need no mention.
    if words.is_empty() {
        words.extend(fixed.iter().filter(|(kind, _)| number(*kind) > 0).map(|(_, text)| (*text).to_owned()));
    }
    words.extend(counted("updates secret files on", EffectKind::WriteSecretFiles));
    let has_units = steps.iter().any(|step| matches!(step.effect, Effect::RestartUnits { .. }));
    words.extend(counted(
        if has_units { "restarts services on" } else { "restarts Kubernetes on" },
        EffectKind::Restart,
    ));
    words.extend(counted_without_replaced("removes", EffectKind::Forget));
    let scripts: BTreeSet<&str> = steps
        .iter()
        .filter_map(|step| match &step.effect {
            Effect::RunScript { script, .. } => Some(script.as_str()),
            _ => None,
        })
        .collect();
    if !scripts.is_empty() {
        words.push(format!("runs {}", pluralise(scripts.len(), "script")));
    }
    words.extend(objects::summarise_steps(steps));
    if words.is_empty() {
        if !steps.iter().all(|step| step.is_internal()) {
            machines.retain(|kind, _| {
                steps.iter().any(|step| step.effect.kind() == *kind && !step.is_internal())
            });
        }
        words = describe_minor_effects(&machines);
    }
    words
}

/// Returns a phrase such as `installs 2 machines`, or `None` for no machines.
fn describe_count(verb: &str, machines: usize) -> Option<String> {
    (machines > 0).then(|| format!("{verb} {}", pluralise(machines, "machine")))
}

/// Counts the machines that are removed and then installed under the same name.
fn count_replaced_machines(machines: &BTreeMap<EffectKind, BTreeSet<Option<&MachineName>>>) -> usize {
    let removed_and_installed = machines.get(&EffectKind::Forget).zip(machines.get(&EffectKind::Install));
    removed_and_installed.map_or(0, |(removed, installed)| removed.intersection(installed).count())
}

/// Describes the minor effects, which are only mentioned if the plan has no major effect.
fn describe_minor_effects(machines: &BTreeMap<EffectKind, BTreeSet<Option<&MachineName>>>) -> Vec<String> {
    machines
        .iter()
        .map(|(kind, on)| {
            if on.contains(&None) {
                describe_effect_kind(*kind)
            } else {
                format!("{} {}", kind.row().verb, pluralise(on.len(), "machine"))
            }
        })
        .collect()
}

/// Describes the risks in a sentence, and leaves out the removals that the outcome already names. A plan without risks gets
/// no sentence.
fn describe_risk(steps: &[&Step], paint: Paint) -> String {
    let mut worst: BTreeMap<&MachineName, Risk> = BTreeMap::new();
    for step in steps.iter().filter(|step| step.risk > Risk::None) {
        if let Some(machine) = step.effect.machine() {
            let risk = worst.entry(machine).or_insert(step.risk);
            *risk = step.risk.max(*risk);
        }
    }
    let of = |risk: Risk| worst.values().filter(|r| **r == risk).count();
    let mut words = Vec::new();
    for (risk, verb) in
        [(Risk::Erases, "erases"), (Risk::Removes, "removes"), (Risk::Interrupts, "interrupts")]
    {
        // The outcome also counts the machines that are replaced, or only forgotten.
        let is_in_outcome =
            risk == Risk::Removes && steps.iter().any(|step| step.effect.kind() == EffectKind::Forget);
        if of(risk) > 0 && !is_in_outcome {
            words.push(format!("{verb} {}", pluralise(of(risk), "machine")));
        }
    }
    if steps.iter().any(|step| {
        step.risk == Risk::Removes
            && matches!(step.effect.kind(), EffectKind::ApplyObjects | EffectKind::DeleteObjects)
    }) {
        words.push("removes workloads".to_owned());
    }
    if words.is_empty() && worst.is_empty() && steps.iter().any(|step| step.risk > Risk::None) {
        return format!(" {}", paint.yellow("Some pods are restarted or stopped."));
    }
    if words.is_empty()
        && worst.is_empty()
        && steps.iter().any(|step| step.effect.kind() == EffectKind::Restart)
    {
        return " Pods keep running.".to_owned();
    }

    if words.is_empty() {
        return String::new();
    }
    let text = format_sentence_list(&words);
    let text = format!("{}{}.", text[..1].to_uppercase(), &text[1..]);
    format!(" {}", if of(Risk::Erases) > 0 { paint.red(text) } else { paint.yellow(text) })
}

fn describe_waits(view: View<'_>) -> String {
    let is_resolved = detect_resolved_waits(view);
    match waits::count_distinct(
        view.plan.waits.iter().filter(|wait| waits::needs_user(wait) && !is_resolved(wait)),
    ) {
        0 => String::new(),
        1 => "1 problem needs your attention.".to_owned(),
        some => format!("{} need your attention.", pluralise(some, "problem")),
    }
}

/// Returns a function that says whether the plan's own steps will end a wait.
pub fn detect_resolved_waits(view: View<'_>) -> impl Fn(&Wait) -> bool {
    let starts = move |machine: Option<&MachineName>| {
        let is_start = |step: &&Step| step.effect.kind() == EffectKind::StartMachine;
        view.plan
            .steps
            .iter()
            .filter(is_start)
            .any(|step| machine.is_none() || step.effect.machine() == machine)
    };
    // A forecast step is planned as soon as the unknown fact has been observed.
    let foreseen = move |machine: Option<&MachineName>| match machine {
        Some(_) => view.forecast.iter().any(|step| step.effect.machine() == machine),
        None => view.forecast.iter().any(|step| step.effect.kind() == EffectKind::Init),
    };
    // A machine that was just installed is booting, so this wait ends without the user.
    let boots = |wait: &Wait| matches!(wait.reason, Some(Reason::FirstStart { .. }));
    let is_booting = view.plan.waits.iter().any(boots);
    let runs_terraform = view
        .plan
        .steps
        .iter()
        .any(|step| matches!(step.effect.kind(), EffectKind::PlanMachines | EffectKind::ApplyMachines));
    move |wait: &Wait| {
        let machine = wait.machine.as_ref();
        let is_silent = matches!(wait.cause, Cause::Silent | Cause::NotThereYet) && machine.is_some();
        let is_unknown = wait.cause == Cause::Unknown;
        let configured = machine.and_then(|name| view.cluster.machines.get(name));
        let is_created =
            runs_terraform && configured.is_some_and(|machine| machine.provisioner == Provisioner::Terraform);
        boots(wait)
            || wait.cause == Cause::NotThereYet && is_created
            || (is_silent || is_unknown) && starts(machine)
            || is_unknown && (is_booting || foreseen(machine))
    }
}
