//! Formats the time that a step or a run has taken.

use std::time::Duration;

use nix8s_core::value::size::format_duration;

/// Formats a duration as a suffix, such as `, 1.5s`. A duration of zero gives an empty string.
pub fn format_elapsed_suffix(ms: u64) -> String {
    if ms == 0 { String::new() } else { format!(", {}", format_elapsed(ms)) }
}

/// A duration, without unnecessary digits.
pub fn format_elapsed(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms}ms"),
        1_000..10_000 => format!("{}.{}s", ms / 1_000, ms % 1_000 / 100),
        _ => format_duration(Duration::from_secs(ms / 1_000)),
    }
}
