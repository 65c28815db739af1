//! `nix8s explain`: prints the page of a code, rule, cause, stage, exit code or key.

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::complete;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::explain;
use crate::explain::Page;
use crate::explain::page;
use crate::json::project::ExplainOutput;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s explain                    all topics
  nix8s explain N8S-0030           an error or warning code
  nix8s explain rule 4             a safety rule
  nix8s explain not-ready          why a step is blocked
  nix8s explain joined             a stage of a machine
  nix8s explain ha.vip             a configuration key
  nix8s explain exit 4             an exit code";

/// Explain an error code, a safety rule, a blocked step, a stage, an exit code or a configuration key, offline
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExplainArgs {
    /// The topic to explain [default: list all topics]
    #[arg(value_name = "CODE|RULE|CAUSE|STAGE|EXIT|KEY", num_args = 0.., add = ArgValueCandidates::new(complete::list_pages))]
    what: Vec<String>,
}

/// Prints the pages of a topic, or lists all topics.
pub fn run(cx: &Cx<'_>, args: &ExplainArgs) -> Result<Exit, CliError> {
    let ExplainArgs { what } = args;
    let word = what.join(" ");
    if word.trim().is_empty() {
        let mut pages = explain::build_all_pages();
        match cx.out.format {
            Format::Text => {
                pages.retain(|page| page.title != explain::DEPRECATED_KEY_TITLE);
                cx.out.print_data(&page::render_list(&pages, cx.out.paint));
            }
            Format::Json => {
                let listed: Vec<_> = pages
                    .iter()
                    .map(|page| page::PageJson::Title { kind: page.kind, id: &page.id, title: &page.title })
                    .collect();
                cx.out.print_json(&ExplainOutput { version: VERSION, pages: listed });
            }
        }
        return Ok(Exit::Done);
    }
    let pages = require_pages(&word)?;
    match cx.out.format {
        Format::Text => {
            let shown: Vec<String> = pages.iter().map(|page| page::render(page, cx.out.paint)).collect();
            cx.out.print_data(&shown.join("\n"));
        }
        Format::Json => {
            let shown: Vec<_> = pages.iter().map(page::convert_to_json).collect();
            cx.out.print_json(&ExplainOutput { version: VERSION, pages: shown });
        }
    }
    Ok(Exit::Done)
}

fn require_pages(word: &str) -> Result<Vec<Page>, CliError> {
    let pages = explain::find_pages(word);
    if !pages.is_empty() {
        return Ok(pages);
    }
    let error = CliError::new(ErrorKind::Usage, format!("there is no explanation of {word:?}"));
    let hint = match suggest::find_nearest_name(&word.to_lowercase(), &explain::list_page_names(word)) {
        Some(near) => format!("Did you mean {near}?"),
        None => "`nix8s explain` lists all topics.".to_owned(),
    };
    Err(error.hint(hint))
}
