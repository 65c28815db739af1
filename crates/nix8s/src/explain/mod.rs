//! The pages of `nix8s explain`: one for each code, rule, cause, stage, exit code and key, available offline.

mod defaults;
mod example;
mod key;
pub mod page;
mod section;

use nix8s_core::planner::plan::rule::EnforcedBy;
use nix8s_core::planner::plan::rule::RULES;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Stage;
use nix8s_core::value::size::format_duration;
use nix8s_core::value::syntax::code;
use schemars::JsonSchema;
use serde::Serialize;

use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::waits::format_cause;
pub use defaults::Defaults;
pub use example::Example;
pub use example::Line;
pub use example::Side;
use section::Section;

/// The title of the pages of deprecated keys, which are not listed for people.
pub const DEPRECATED_KEY_TITLE: &str = "an older spelling.";

/// The subject of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PageKind {
    /// A problem in the configuration.
    Code,
    /// An error that ended a command.
    Error,
    /// A rule that no plan may break.
    Rule,
    /// A reason why a step is blocked.
    Wait,
    /// A stage of a machine's life.
    Stage,
    /// An exit code, with its kind of error.
    Exit,
    /// A key of the configuration.
    Key,
}

impl PageKind {
    /// Every kind, in the order of the list.
    pub const ALL: [Self; 7] =
        [Self::Code, Self::Error, Self::Rule, Self::Wait, Self::Stage, Self::Exit, Self::Key];

    /// The heading in the list.
    pub fn heading(self) -> &'static str {
        match self {
            Self::Code => "Configuration problems",
            Self::Error => "Errors that end a command",
            Self::Rule => "Safety rules",
            Self::Wait => "Why a step is blocked",
            Self::Stage => "Machine stages",
            Self::Exit => "Exit codes",
            Self::Key => "Configuration keys",
        }
    }
}

#[derive(Debug)]
pub struct Page {
    /// The kind of topic.
    pub kind: PageKind,
    /// The id that `nix8s explain` takes for this page.
    pub id: String,
    /// A short title.
    pub title: String,
    /// The explanation: paragraphs.
    pub text: Vec<String>,
    /// An example of the problem and its fix.
    pub example: Option<Example>,
    /// Ids of related pages.
    pub see: Vec<String>,
}

/// Every page.
pub fn build_all_pages() -> Vec<Page> {
    let mut pages = build_code_pages();
    pages.extend(build_error_pages());
    pages.extend(build_rule_pages());
    pages.extend(build_wait_pages());
    pages.extend(build_stage_pages());
    pages.extend(build_exit_pages());
    pages.extend(key::build_pages());
    pages
}

/// The pages that a word refers to: an id in any case, the number of a code, the number or name of a rule, the end of a
/// key's path.
pub fn find_pages(word: &str) -> Vec<Page> {
    let word = word.trim().to_lowercase();
    let mut found: Vec<Page> =
        build_all_pages().into_iter().filter(|page| matches_word(page, &word)).collect();
    if found.is_empty() {
        found = key::find_pages(&word);
    }
    found
}

fn matches_word(page: &Page, word: &str) -> bool {
    let id = page.id.to_lowercase();
    match page.kind {
        PageKind::Code | PageKind::Error => {
            // `n8s-30` is N8S-0030, and 64 is an exit code.
            let number = word.strip_prefix("n8s-").or((word.len() == 4).then_some(word));
            let number = number.and_then(|number| number.parse::<u32>().ok());
            number.is_some_and(|number| id == format!("n8s-{number:04}"))
        }
        PageKind::Rule => {
            let title = page.title.to_lowercase();
            let number = id.strip_prefix("rule ").unwrap_or(&id);
            let short = word.strip_prefix("rule").or_else(|| word.strip_prefix('r')).unwrap_or_default();
            title == word || short.trim_start_matches([' ', '-']) == number
        }
        PageKind::Exit => {
            let number = id.strip_prefix("exit ").unwrap_or(&id);
            // These endings of a run, which `rehearse -v` and `events` print, lead to exit code 1.
            let is_ending = number == "1" && ["waits-outside", "timed-out"].contains(&word);
            is_ending
                || id == word
                || number == word
                || format!("exit-{number}") == word
                || page.title == word
        }
        PageKind::Wait => {
            id == word || serde_json::from_value(word.into()).is_ok_and(|cause| id == format_cause(cause))
        }
        PageKind::Stage | PageKind::Key => id == word,
    }
}

/// Every id and name of a page, to suggest one for an unknown value.
pub fn list_page_names(word: &str) -> Vec<String> {
    let other = |page: &Page| page.kind != PageKind::Key;
    let mut names: Vec<String> = build_all_pages().into_iter().filter(other).map(|page| page.id).collect();
    names.extend(RULES.iter().map(|row| row.name.to_owned()));
    names.extend(key::list_path_suffixes(word.split('.').count()));
    names
}

fn build_code_pages() -> Vec<Page> {
    let texts = section::parse(include_str!("codes.txt"));
    let page = |code: &code::Code| {
        let more = texts.get(code.id);
        let mut text = vec![code.explanation.to_owned()];
        text.extend(more.into_iter().flat_map(|section| section.text.clone()));
        Page {
            kind: PageKind::Code,
            id: code.id.to_owned(),
            title: code.title.to_owned(),
            text,
            example: more.and_then(|section| section.example.clone()),
            see: Vec::new(),
        }
    };
    code::ALL.iter().map(page).collect()
}

fn build_error_pages() -> Vec<Page> {
    let texts = section::parse(include_str!("errors.txt"));
    let page = |kind: &ErrorKind| {
        let Section { text, example, .. } = texts.get(kind.code()).cloned().unwrap_or_default();
        let (id, title) = (kind.code().to_owned(), kind.title().to_owned());
        let see = vec![format!("exit {}", kind.exit().code())];
        Page { kind: PageKind::Error, id, title, text, example, see }
    };
    ErrorKind::ALL.iter().map(page).collect()
}

fn build_rule_pages() -> Vec<Page> {
    let texts = section::parse(include_str!("rules.txt"));
    let held = |held: &EnforcedBy| match held {
        EnforcedBy::Plan => "on every plan before the plan runs",
        EnforcedBy::Executor => "while the plan runs",
        EnforcedBy::Machine => "on the machine itself",
    };
    let page = |row: &nix8s_core::planner::plan::rule::RuleRow| {
        let Section { mut text, example, .. } =
            texts.get(row.number.to_string().as_str()).cloned().unwrap_or_default();
        let places: Vec<String> = row.held.iter().map(|place| held(place).to_owned()).collect();
        text.push(format!("This rule is enforced {}.", crate::report::words::format_sentence_list(&places)));
        Page {
            kind: PageKind::Rule,
            id: format!("rule {}", row.number),
            title: row.name.to_owned(),
            text,
            example,
            see: Vec::new(),
        }
    };
    RULES.iter().map(page).collect()
}

fn build_wait_pages() -> Vec<Page> {
    let texts = section::parse(include_str!("waits.txt"));
    let ends = |cause: Cause| match cause.resolved_by() {
        nix8s_core::state::effect::ResolvedBy::Info => "Information only.",
        nix8s_core::state::effect::ResolvedBy::Time => "No action is needed.",
        nix8s_core::state::effect::ResolvedBy::Outside => "The step continues when the problem is fixed.",
        nix8s_core::state::effect::ResolvedBy::Approval => "The step continues when you approve it.",
    };
    let page = |name: &&str| {
        let cause: Cause = serde_json::from_value((*name).into()).expect("a test walks the list");
        let Section { title, mut text, example } = texts.get(*name).cloned().unwrap_or_default();
        if format_cause(cause) != *name {
            text.push(format!("In JSON and metrics, this cause is called `{name}`."));
        }
        text.push(ends(cause).to_owned());
        Page {
            kind: PageKind::Wait,
            id: format_cause(cause),
            title: title.unwrap_or_default().to_owned(),
            text,
            example,
            see: Vec::new(),
        }
    };
    section::list_ids(include_str!("waits.txt")).iter().map(page).collect()
}

fn build_stage_pages() -> Vec<Page> {
    let texts = section::parse(include_str!("stages.txt"));
    let page = |name: &&str| {
        let stage: Stage = serde_json::from_value((*name).into()).expect("a test walks the list");
        let Section { title, mut text, example } = texts.get(*name).cloned().unwrap_or_default();
        let limit = stage.time_limit().filter(|limit| !limit.is_zero());
        text.extend(limit.map(|limit| {
            format!("After {} in this stage, a machine is reported as stuck.", format_duration(limit))
        }));
        Page {
            kind: PageKind::Stage,
            id: stage.to_string(),
            title: title.unwrap_or_default().to_owned(),
            text,
            example,
            see: Vec::new(),
        }
    };
    section::list_ids(include_str!("stages.txt")).iter().map(page).collect()
}

fn build_exit_pages() -> Vec<Page> {
    let texts = section::parse(include_str!("exits.txt"));
    let page = |exit: &Exit| {
        let code = exit.code().to_string();
        let Section { text, example, .. } = texts.get(code.as_str()).cloned().unwrap_or_default();
        let title = exit.as_str().to_owned();
        Page { kind: PageKind::Exit, id: format!("exit {code}"), title, text, example, see: Vec::new() }
    };
    Exit::ALL.iter().map(page).collect()
}

#[cfg(test)]
mod tests;
