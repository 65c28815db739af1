//! Formats how long ago something was.

use jiff::Timestamp;

/// Formats the time from `since` to `now` in a single unit: `40s`, `12m`, `3h`, `2d`.
pub fn format_age(now: Timestamp, since: Timestamp) -> String {
    format_seconds(now.as_second().saturating_sub(since.as_second()))
}

/// Formats a number of seconds in a single unit: `40s`, `12m`, `3h`, `2d`.
pub fn format_seconds(seconds: i64) -> String {
    match seconds.max(0) {
        seconds @ 0..120 => format!("{seconds}s"),
        seconds @ 120..7200 => format!("{}m", seconds / 60),
        seconds @ 7200..172_800 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86_400),
    }
}
