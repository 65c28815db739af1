//! Maintenance windows: when nix8s may interrupt machines unattended.

use std::ops::Range;

use jiff::SignedDuration;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::civil::DateTime;
use jiff::civil::Time;
use jiff::civil::Weekday;
use jiff::tz::TimeZone;

/// How many days are searched. A weekly window can fall into the hour that daylight saving time skips, so a week is not enough.
const DAYS_AHEAD: usize = 17;

/// The windows of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maintenance {
    /// The time zone of all windows.
    pub zone: TimeZone,
    /// At least one window.
    pub windows: Vec<Window>,
    /// The least time that is reserved for a machine.
    pub time_per_machine: SignedDuration,
}

/// A weekly period, by the wall clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window {
    /// The days on which the window opens.
    pub days: Vec<Weekday>,
    /// When the window opens.
    pub start: Time,
    /// When the window closes: on the next day, unless this is later than `start`.
    pub end: Time,
}

impl Maintenance {
    /// Finds the first open period, from `now` on, that lasts at least `needed`.
    pub fn find_period(&self, now: Timestamp, needed: SignedDuration) -> Option<Range<Timestamp>> {
        let periods = list_periods(&self.windows, &self.zone, self.zone.to_datetime(now).date());
        let rests = periods.into_iter().map(|period| period.start.max(now)..period.end);
        rests.into_iter().find(|rest| rest.end.duration_since(rest.start) >= needed)
    }

    /// The length of the longest window in a week without a clock change. Windows that touch count as one window.
    pub fn measure_longest_window(&self) -> SignedDuration {
        let periods = list_periods(&self.windows, &TimeZone::UTC, Date::default());
        periods.iter().map(|period| period.end.duration_since(period.start)).max().unwrap_or_default()
    }

    /// The time to reserve for a machine whose last update took `measured`. One very slow update must not rule out every window.
    pub fn estimate_time(&self, measured: Option<SignedDuration>) -> SignedDuration {
        let measured = measured.map(|measured| measured.min(self.measure_longest_window() / 2));
        self.time_per_machine.max(measured.unwrap_or_default())
    }

    /// A time as the wall clock shows it, such as `Sat 2026-01-10 02:00 CET`.
    pub fn format_time(&self, at: Timestamp) -> String {
        at.to_zoned(self.zone.clone()).strftime("%a %F %H:%M %Z").to_string()
    }
}

/// The open periods from the day before `today` on, in order and without overlaps.
fn list_periods(windows: &[Window], zone: &TimeZone, today: Date) -> Vec<Range<Timestamp>> {
    let days = std::iter::successors(today.yesterday().ok(), |day| day.tomorrow().ok()).take(DAYS_AHEAD);
    let open = |day: Date, window: &Window| {
        let last = if window.end > window.start { day } else { day.tomorrow().ok()? };
        Some(
            resolve_time(zone, day.to_datetime(window.start))?
                ..resolve_time(zone, last.to_datetime(window.end))?,
        )
    };
    let of_day = |day: Date| {
        windows.iter().filter(move |it| it.days.contains(&day.weekday())).filter_map(move |it| open(day, it))
    };
    let mut all: Vec<Range<Timestamp>> = days.flat_map(of_day).collect();
    all.sort_by_key(|period| period.start);
    let mut merged: Vec<Range<Timestamp>> = Vec::new();
    for period in all {
        match merged.last_mut() {
            Some(last) if period.start <= last.end => last.end = last.end.max(period.end),
            _ => merged.push(period),
        }
    }
    merged
}

/// The first moment at which the wall clock has reached a time. For a skipped time, that is the moment of the clock change.
fn resolve_time(zone: &TimeZone, time: DateTime) -> Option<Timestamp> {
    let earlier = zone.to_ambiguous_timestamp(time).earlier().ok()?;
    if zone.to_datetime(earlier) == time {
        return Some(earlier);
    }
    zone.following(earlier).next().map(|change| change.timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next period of a window that opens on Sundays in Berlin, as two times in UTC.
    fn find(start: &str, end: &str, now: &str) -> String {
        let window =
            Window { days: vec![Weekday::Sunday], start: start.parse().unwrap(), end: end.parse().unwrap() };
        let time_per_machine = SignedDuration::from_mins(15);
        let maintenance = Maintenance {
            zone: TimeZone::get("Europe/Berlin").unwrap(),
            windows: vec![window],
            time_per_machine,
        };
        let period = maintenance.find_period(format!("{now}Z").parse().unwrap(), time_per_machine).unwrap();
        format!("{} to {}", period.start.strftime("%m-%d %H:%M"), period.end.strftime("%H:%M"))
    }

    #[test]
    fn the_change_to_daylight_saving_time_shortens_a_window_or_skips_it() {
        // On 29 March, Berlin's clocks jump from 02:00 to 03:00 at 01:00 UTC.
        assert_eq!(find("01:00", "04:00", "2026-03-28T12:00"), "03-29 00:00 to 02:00");
        assert_eq!(find("02:30", "04:00", "2026-03-28T12:00"), "03-29 01:00 to 02:00");
        assert_eq!(find("01:00", "02:30", "2026-03-28T12:00"), "03-29 00:00 to 01:00");
        assert_eq!(find("02:00", "03:00", "2026-03-22T12:00"), "04-05 00:00 to 01:00");
    }

    #[test]
    fn the_change_from_daylight_saving_time_lengthens_a_window_and_never_opens_it_twice() {
        // On 25 October, Berlin's clocks jump from 03:00 to 02:00 at 01:00 UTC.
        assert_eq!(find("01:00", "04:00", "2026-10-24T12:00"), "10-24 23:00 to 03:00");
        assert_eq!(find("02:00", "02:45", "2026-10-24T12:00"), "10-25 00:00 to 00:45");
        assert_eq!(find("02:00", "02:45", "2026-10-25T01:00"), "11-01 01:00 to 01:45");
    }

    #[test]
    fn a_window_continues_after_midnight_and_its_last_minutes_are_not_used() {
        assert_eq!(find("22:00", "02:00", "2026-01-12T00:45"), "01-12 00:45 to 01:00");
        assert_eq!(find("22:00", "02:00", "2026-01-12T00:46"), "01-18 21:00 to 01:00");
    }

    #[test]
    fn touching_windows_are_one_window_and_a_slow_update_cannot_rule_it_out() {
        let days = vec![Weekday::Saturday, Weekday::Sunday];
        let windows = vec![Window { days, start: Time::midnight(), end: Time::midnight() }];
        let weekend =
            Maintenance { zone: TimeZone::UTC, windows, time_per_machine: SignedDuration::from_mins(15) };
        assert_eq!(weekend.measure_longest_window(), SignedDuration::from_hours(48));
        let estimate = |minutes| weekend.estimate_time(Some(SignedDuration::from_mins(minutes))).as_mins();
        assert_eq!([estimate(3), estimate(40), estimate(9000)], [15, 40, 24 * 60]);
    }
}
