//! When the releases of NixOS and Kubernetes stop getting security fixes, and when nix8s warns about that.

use std::fmt;

use jiff::Timestamp;
use jiff::ToSpan;
use jiff::civil::Date;
use jiff::civil::date;
use jiff::tz::TimeZone;

use crate::model::Version;

/// The end of life of each minor release of Kubernetes, from <https://kubernetes.io/releases/>. After that day, k3s and k0s no
/// longer get Kubernetes fixes either.
const KUBERNETES_END_OF_LIFE: [(u32, Date); 4] =
    [(34, date(2026, 10, 27)), (35, date(2027, 2, 28)), (36, date(2027, 6, 28)), (37, date(2027, 10, 28))];

/// Kubernetes has three releases a year, so dates that are missing from the table are estimated with this interval.
const MONTHS_BETWEEN_KUBERNETES_RELEASES: i64 = 4;

/// A release of NixOS is supported for one month after its successor has appeared. An earlier warning could not name a
/// release to move to.
const NIXOS_WARNING_DAYS: i64 = 29;

/// The last two months of a Kubernetes release are its maintenance mode, in which it gets only critical fixes.
const KUBERNETES_WARNING_DAYS: i64 = 60;

/// A release whose support ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// NixOS YY.05 or YY.11.
    NixOs {
        /// The year, with its century.
        year: i16,
        /// 5 or 11.
        month: i8,
    },
    /// Kubernetes 1.MINOR.
    Kubernetes {
        /// The minor release.
        minor: u32,
    },
}

/// The support status of a release on a given day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Support {
    /// Until when the release is supported, as a sentence without its full stop.
    pub text: String,
    /// What to do, if the support has ended or ends soon.
    pub advice: Option<String>,
}

impl Release {
    /// Parses a NixOS release (`26.11`) or its branch (`nixos-26.11`, `nixos-26.11-small`). A branch without a
    /// number, such as `nixos-unstable`, has no end of support.
    pub fn parse_nixos(text: &str) -> Option<Self> {
        let number = text.strip_prefix("nixos-").unwrap_or(text).split('-').next()?;
        let (year, month) = number.split_once('.')?;
        let (year, month) = (year.parse::<u8>().ok()?, month.parse().ok()?);
        [5, 11].contains(&month).then_some(Self::NixOs { year: 2000 + i16::from(year), month })
    }

    /// The minor release that a Kubernetes version belongs to; `None` for a Node that reports no version.
    pub fn from_kubernetes(version: &Version) -> Option<Self> {
        (version.minor > 0).then_some(Self::Kubernetes { minor: version.minor })
    }

    /// Describes the support of this release at a time.
    pub fn support_at(self, now: Timestamp) -> Support {
        let today = now.to_zoned(TimeZone::UTC).date();
        let end = self.last_supported_day();
        let (on, until) = if self.is_estimated() {
            let month = end.strftime("%B %Y");
            (format!("around {month}"), format!("about {month}"))
        } else {
            (format!("on {end}"), end.to_string())
        };
        let warning_days = match self {
            Self::NixOs { .. } => NIXOS_WARNING_DAYS,
            Self::Kubernetes { .. } => KUBERNETES_WARNING_DAYS,
        };
        if today.saturating_add(warning_days.days()) < end {
            return Support { text: format!("{self} is supported until {until}"), advice: None };
        }
        let verb = if today > end { "ended" } else { "end" };
        Support {
            text: format!("security fixes for {self} {verb} {on}"),
            advice: Some(self.advise_upgrade(today)),
        }
    }

    fn last_supported_day(self) -> Date {
        match self {
            // Every announcement of a release names these days: https://nixos.org/blog/announcements/.
            Self::NixOs { year, month: 5 } => date(year, 12, 31),
            Self::NixOs { year, .. } => date(year + 1, 6, 30),
            Self::Kubernetes { minor } => {
                let nearest =
                    KUBERNETES_END_OF_LIFE.into_iter().min_by_key(|(listed, _)| listed.abs_diff(minor));
                let (listed, end) = nearest.expect("the table has rows");
                let releases = i64::from(minor) - i64::from(listed);
                end.saturating_add((releases * MONTHS_BETWEEN_KUBERNETES_RELEASES).months())
            }
        }
    }

    fn is_estimated(self) -> bool {
        matches!(self, Self::Kubernetes { minor } if KUBERNETES_END_OF_LIFE.iter().all(|(listed, _)| *listed != minor))
    }

    fn advise_upgrade(self, today: Date) -> String {
        match self {
            Self::NixOs { .. } => {
                // Releases appear in the last days of their month.
                let (year, month) = match today.month() {
                    ..=5 => (today.year() - 1, 11),
                    12.. => (today.year(), 11),
                    _ => (today.year(), 5),
                };
                let branch = format!("nixos-{:02}.{month:02}", year % 100);
                format!("Set `nixpkgs: {branch}` (in a flake, change the input), then run `nix8s apply`.")
            }
            Self::Kubernetes { minor } => {
                // A release that is about to end as well would only lead to the next warning.
                let needed_until = today.saturating_add(MONTHS_BETWEEN_KUBERNETES_RELEASES.months());
                let lasts =
                    |minor: &u32| Self::Kubernetes { minor: *minor }.last_supported_day() >= needed_until;
                let target = (minor + 1..).find(lasts).unwrap_or(minor + 1);
                format!("Set `version` to \"1.{target}\" or later, then run `nix8s apply`.")
            }
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NixOs { year, month } => write!(f, "NixOS {:02}.{month:02}", year % 100),
            Self::Kubernetes { minor } => write!(f, "Kubernetes 1.{minor}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    fn describe(release: Release, days: &[&str]) -> String {
        let line = |day: &&str| {
            let Support { text, advice } = release.support_at(format!("{day}T12:00:00Z").parse().unwrap());
            format!("{day}: {text}. {}", advice.unwrap_or_default()).trim_end().to_owned()
        };
        days.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn the_warning_about_nixos_begins_when_its_successor_exists() {
        let release = Release::parse_nixos("nixos-26.05").unwrap();
        assert_snapshot!(describe(release, &["2026-12-01", "2026-12-02", "2026-12-31", "2027-01-01", "2027-07-01"]), @r"
        2026-12-01: NixOS 26.05 is supported until 2026-12-31.
        2026-12-02: security fixes for NixOS 26.05 end on 2026-12-31. Set `nixpkgs: nixos-26.11` (in a flake, change the input), then run `nix8s apply`.
        2026-12-31: security fixes for NixOS 26.05 end on 2026-12-31. Set `nixpkgs: nixos-26.11` (in a flake, change the input), then run `nix8s apply`.
        2027-01-01: security fixes for NixOS 26.05 ended on 2026-12-31. Set `nixpkgs: nixos-26.11` (in a flake, change the input), then run `nix8s apply`.
        2027-07-01: security fixes for NixOS 26.05 ended on 2026-12-31. Set `nixpkgs: nixos-27.05` (in a flake, change the input), then run `nix8s apply`.
        ");
        assert_snapshot!(describe(Release::parse_nixos("26.11").unwrap(), &["2027-05-31", "2027-06-01"]), @r"
        2027-05-31: NixOS 26.11 is supported until 2027-06-30.
        2027-06-01: security fixes for NixOS 26.11 end on 2027-06-30. Set `nixpkgs: nixos-27.05` (in a flake, change the input), then run `nix8s apply`.
        ");
    }

    #[test]
    fn the_advice_for_kubernetes_names_a_release_that_lasts() {
        assert_snapshot!(describe(Release::Kubernetes { minor: 34 }, &["2026-08-27", "2026-08-28", "2026-12-27"]), @r#"
        2026-08-27: Kubernetes 1.34 is supported until 2026-10-27.
        2026-08-28: security fixes for Kubernetes 1.34 end on 2026-10-27. Set `version` to "1.35" or later, then run `nix8s apply`.
        2026-12-27: security fixes for Kubernetes 1.34 ended on 2026-10-27. Set `version` to "1.36" or later, then run `nix8s apply`.
        "#);
    }

    #[test]
    fn the_end_of_a_kubernetes_release_outside_the_table_is_estimated() {
        let today = |minor| describe(Release::Kubernetes { minor }, &["2026-12-27"]);
        assert_eq!(today(39), "2026-12-27: Kubernetes 1.39 is supported until about June 2028.");
        assert!(today(31).contains("Kubernetes 1.31 ended around October 2025."), "{}", today(31));
        assert!(today(9999).contains("is supported until"), "{}", today(9999));
    }

    #[test]
    fn only_numbered_releases_of_nixos_have_an_end() {
        assert_eq!(Release::parse_nixos("nixos-26.11-small"), Some(Release::NixOs { year: 2026, month: 11 }));
        for text in ["nixos-unstable", "", "26", "26.13", "9999.05"] {
            assert_eq!(Release::parse_nixos(text), None, "{text}");
        }
    }
}
