//! Settings that importing or exporting could not preserve, as text: the most severe ones first.

use std::fmt::Write;

use nix8s_core::config::import::Note;
use nix8s_core::config::import::Why;

use crate::output::Paint;
use crate::output::escape_controls;

/// Renders one entry for each key: what happened to the setting, and what the user should do.
pub fn render(notes: &[Note], paint: Paint) -> String {
    let mut out = String::new();
    for why in [Why::Secret, Why::Missing, Why::Left, Why::Changed, Why::Added] {
        for Note { path, message, help, .. } in notes.iter().filter(|note| note.why == why) {
            let head = match why {
                Why::Secret | Why::Missing => paint.red(why.as_str()),
                Why::Left | Why::Changed | Why::Added => paint.yellow(why.as_str()),
            };
            let _ = writeln!(
                out,
                "{head}: {}: {}\n    {}",
                escape_controls(path),
                escape_controls(message),
                escape_controls(help)
            );
        }
    }
    out
}
