//! What is blocked, as text: machines that wait for the same thing share a line.

use std::fmt::Write;

use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::ResolvedBy;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::names;
use crate::report::names::pluralise;

/// How many different sentences with the same cause are printed before the rest is only counted.
const SENTENCES_MAX: usize = 8;

/// Machines that wait for the same thing.
struct Group<'a> {
    cause: Cause,
    machines: Vec<&'a MachineName>,
    first: &'a Wait,
    /// The sentence with a placeholder for the machine's name, to compare waits of several machines.
    shared: String,
}

/// One line for each different wait: its cause and a sentence.
pub fn render_lines(waits: &[Wait], detail: Detail, paint: Paint) -> Vec<String> {
    let groups = match detail {
        Detail::Verbose => waits.iter().map(start_group).collect(),
        Detail::Quiet | Detail::Normal => group_waits(waits.iter()),
    };
    let width = groups.iter().map(|group| format_cause(group.cause).len()).max().unwrap_or(0);
    let mut lines = Vec::new();
    let mut previous = (None, 0);
    for (at, group) in groups.iter().enumerate() {
        let before = if previous.0 == Some(group.cause) { previous.1 } else { 0 };
        previous = (Some(group.cause), before + 1);
        if before < SENTENCES_MAX || detail == Detail::Verbose {
            lines.push(format!("{}  {}", paint_cause(group.cause, width, paint), format_sentence(group)));
        } else if groups.get(at + 1).is_none_or(|next| next.cause != group.cause) {
            let rest = pluralise(before + 1 - SENTENCES_MAX, "more reason");
            lines.push(format!("{}  and {rest} (-v shows all)", paint_cause(group.cause, width, paint)));
        }
    }
    lines
}

/// Whether a wait lasts until the user does something.
pub fn needs_user(wait: &Wait) -> bool {
    matches!(wait.cause.resolved_by(), ResolvedBy::Outside | ResolvedBy::Approval)
        && wait.until.is_none()
        && !wait.is_routine()
}

/// Adds the sections "blocked", "waiting" and "notes". Only the first section needs the user's attention.
pub fn write_sections(
    out: &mut String,
    waits: &[Wait],
    is_blocked: impl Fn(&Wait) -> bool,
    detail: Detail,
    paint: Paint,
) {
    let name_section = |wait: &Wait| match wait.cause.resolved_by() {
        _ if is_blocked(wait) => "blocked",
        ResolvedBy::Info => "notes",
        ResolvedBy::Time | ResolvedBy::Outside | ResolvedBy::Approval => "waiting",
    };
    for heading in ["blocked", "waiting", "notes"] {
        let section: Vec<Wait> = waits.iter().filter(|wait| name_section(wait) == heading).cloned().collect();
        if !section.is_empty() {
            let _ = writeln!(
                out,
                "\n  {}\n    {}",
                paint.bold(heading),
                render_lines(&section, detail, paint).join("\n    ")
            );
        }
    }
}

/// Returns each distinct wait with its sentence, which has no full stop.
pub fn describe_groups(waits: &[Wait]) -> Vec<(&Wait, String)> {
    group_waits(waits.iter()).iter().map(|group| (group.first, format_sentence(group))).collect()
}

/// Counts the distinct waits; machines that wait for the same thing count once.
pub fn count_distinct<'a>(waits: impl Iterator<Item = &'a Wait>) -> usize {
    group_waits(waits).len()
}

/// Summarises the waits on one line, with one sentence for each cause.
pub fn summarise_waits<'a>(waits: impl Iterator<Item = &'a Wait>) -> String {
    let groups = group_waits(waits);
    let mut texts: Vec<String> = Vec::new();
    let mut at = 0;
    while at < groups.len() {
        let alike = groups[at..].iter().take_while(|group| group.cause == groups[at].cause).count();
        let more = if alike > 1 { format!(", and {} more", alike - 1) } else { String::new() };
        texts.push(format!("{}{more}", format_sentence(&groups[at])));
        at += alike;
    }
    texts.join("; ")
}

/// The name of a cause, in a brighter colour if it is more urgent.
fn paint_cause(cause: Cause, width: usize, paint: Paint) -> String {
    let name = format!("{:width$}", format_cause(cause));
    match cause.resolved_by() {
        ResolvedBy::Info | ResolvedBy::Time => paint.dim(name),
        ResolvedBy::Outside | ResolvedBy::Approval => paint.yellow(name),
    }
}

/// Returns the name of a cause for text output.
pub fn format_cause(cause: Cause) -> String {
    match cause {
        Cause::ForeignNode => "unmanaged-node".to_owned(),
        Cause::FailedSystem => "failed-system".to_owned(),
        Cause::NeedsApproval => "needs-approval".to_owned(),
        _ => format_cause_for_json(cause),
    }
}

/// The name of a cause in JSON and in metrics, where names do not change.
pub fn format_cause_for_json(cause: Cause) -> String {
    let value = serde_json::to_value(cause).expect("a unit variant serialises to its name");
    value.as_str().unwrap_or_default().to_owned()
}

/// Why a machine is blocked, with its name, as a sentence without the full stop.
pub fn describe_wait(wait: &Wait) -> String {
    format_sentence(&start_group(wait))
}

fn format_sentence(group: &Group<'_>) -> String {
    let text = escape_controls(group.first.text.trim_end_matches('.'));
    match group.machines.as_slice() {
        [] => text,
        [machine] if text.contains(machine.as_str()) => text,
        [machine] => format!("{machine}: {text}"),
        several => {
            let shared = escape_controls(group.shared.trim_end_matches('.'));
            let rest = shared.strip_prefix("NODE ").or(shared.strip_prefix("NODE: ")).unwrap_or(&shared);
            let list = names::format_list(several, Detail::Normal);
            // A shortened list does not show how many machines it has.
            let is_shortened = several.len() > names::NAMES_MAX;
            let who =
                if is_shortened { format!("{} ({list})", pluralise(several.len(), "machine")) } else { list };
            format!("{who}: {}", rewrite_for_several(rest))
        }
    }
}

/// Rewrites a sentence about one machine for several; commands keep the placeholder for the name.
fn rewrite_for_several(text: &str) -> String {
    let part =
        |(at, part): (usize, &str)| if at % 2 == 0 { part.replace("NODE", "each") } else { part.to_owned() };
    text.split('`').enumerate().map(part).collect::<Vec<_>>().join("`")
}

fn start_group(wait: &Wait) -> Group<'_> {
    let shared = match &wait.machine {
        Some(machine) => replace_name_with_placeholder(&wait.text, machine),
        None => wait.text.clone(),
    };
    Group { cause: wait.cause, machines: wait.machine.iter().collect(), first: wait, shared }
}

/// Replaces the machine's name with `NODE`, but not inside longer names: `w1` is also the start of `w10`.
fn replace_name_with_placeholder(text: &str, machine: &MachineName) -> String {
    let ends_name = |c: char| !c.is_ascii_alphanumeric() && c != '-';
    text.split_inclusive(ends_name)
        .map(|word| match word.trim_end_matches(ends_name) == machine.as_str() {
            true => word.replacen(machine.as_str(), "NODE", 1),
            false => word.to_owned(),
        })
        .collect()
}

/// Groups the waits that have the same cause and sentence. The groups are sorted by cause, and then by first appearance.
fn group_waits<'a>(waits: impl Iterator<Item = &'a Wait>) -> Vec<Group<'a>> {
    let mut at = std::collections::BTreeMap::new();
    let mut groups: Vec<Group<'a>> = Vec::new();
    for wait in waits {
        let new = start_group(wait);
        match at.get(&(new.cause, new.shared.clone())) {
            Some(index) => {
                let there: &mut Group<'a> = &mut groups[*index];
                there.machines.extend(new.machines);
            }
            None => {
                at.insert((new.cause, new.shared.clone()), groups.len());
                groups.push(new);
            }
        }
    }
    groups.sort_by_key(|group| group.cause);
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(machine: &str, cause: Cause, text: &str) -> Wait {
        Wait {
            machine: Some(machine.parse().unwrap()),
            cause,
            text: text.to_owned(),
            until: None,
            reason: None,
            kind: Default::default(),
            remedies: Vec::new(),
        }
    }

    #[test]
    fn a_name_that_begins_with_the_name_of_the_waiting_machine_is_kept() {
        let waits =
            ["w1", "w2"].map(|name| wait(name, Cause::Earlier, &format!("{name} is updated after w10")));
        assert_eq!(
            render_lines(&waits, Detail::Normal, Paint::PLAIN),
            ["earlier  w1, w2: is updated after w10"]
        );
    }

    #[test]
    fn the_same_wait_of_several_machines_is_printed_once() {
        let waits = [
            wait("w1", Cause::Earlier, "w1 joins once a control plane is Ready"),
            wait("w2", Cause::Silent, "no answer: try `nix8s node delete --lost w2`"),
            wait("w3", Cause::Earlier, "w3 joins once a control plane is Ready"),
            wait("w4", Cause::Unknown, "whether w4 is a member is not known: `nix8s ssh w4`"),
            wait("w5", Cause::Unknown, "whether w5 is a member is not known: `nix8s ssh w5`"),
        ];
        let shown = render_lines(&waits, Detail::Normal, Paint::PLAIN).join("\n");
        insta::assert_snapshot!(shown, @r"
        silent   no answer: try `nix8s node delete --lost w2`
        unknown  w4, w5: whether each is a member is not known: `nix8s ssh NODE`
        earlier  w1, w3: joins once a control plane is Ready
        ");
        assert_eq!(render_lines(&waits, Detail::Verbose, Paint::PLAIN).len(), 5);
    }

    #[test]
    fn many_different_sentences_are_counted() {
        let waits: Vec<Wait> = (1..=20)
            .map(|n| wait(&format!("w{n}"), Cause::Silent, &format!("w{n} does not answer for {n}s")))
            .collect();
        let shown = render_lines(&waits, Detail::Normal, Paint::PLAIN);
        assert_eq!(shown.len(), 9);
        assert_eq!(shown[8], "silent  and 12 more reasons (-v shows all)");
        assert_eq!(summarise_waits(waits.iter()), "w1 does not answer for 1s, and 19 more");
    }
}
