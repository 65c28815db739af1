//! `nix8s status --watch`: keeps showing the status as it changes.

use std::io;
use std::io::IsTerminal;

use nix8s_engine::state::overview::Overview;

use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::watch::watch_state;
use crate::error::CliError;
use crate::error::Exit;
use crate::output::Format;
use crate::report::change;
use crate::report::json::Message;
use crate::report::json::VERSION;

/// Clears the screen and moves the cursor to its corner.
const CLEAR: &str = "\u{1b}[2J\u{1b}[H";

/// Prints the status after every change, until the user ends it.
pub fn run(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Exit, CliError> {
    let mut before = None;
    watch_state(cx, || {
        let after = known_clusters::read_overviews(cx, cluster)?;
        if before.as_ref() != Some(&after) {
            print_update(cx, before.as_deref(), &after);
            before = Some(after);
        }
        Ok(())
    })
}

fn print_update(cx: &Cx<'_>, before: Option<&[Overview]>, after: &[Overview]) {
    if cx.out.format == Format::Json {
        cx.out.print_json_line(&Message::Status { version: VERSION, clusters: after });
        return;
    }
    let text = if after.is_empty() {
        "There is no state yet; the first `apply` will appear here.\n".to_owned()
    } else {
        super::render_overviews(cx, after)
    };
    if io::stdout().is_terminal() {
        let foot = cx.out.paint.dim("Updated with every change; Ctrl-C only stops this display.");
        cx.out.print_data(CLEAR);
        cx.out.print_report(&format!("{text}\n{foot}\n"));
        return;
    }
    match before {
        None => cx.out.print_data(&text),
        Some(before) => {
            for line in change::render_lines(before, after, cx.out.paint) {
                cx.out.print_data(&format!("{line}\n"));
            }
        }
    }
}
