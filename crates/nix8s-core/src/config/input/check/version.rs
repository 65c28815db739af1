//! Kubernetes versions in the format of each distribution.

use crate::model::Distribution;
use crate::model::Version;

/// The oldest minor release of any supported distribution.
const OLDEST_MINOR: u32 = 20;

/// Whether nix8s has a package for a version.
pub fn is_offered(version: &Version, distribution: Distribution) -> bool {
    let (oldest, newest) = distribution.row().offered;
    (oldest..=newest).contains(&version.minor)
}

/// Parses a version in the format of a distribution.
///
/// # Errors
/// If the text is not a version, or is a version of another distribution. The error has the message and a correction.
pub fn parse_version(text: &str, distribution: Distribution) -> Result<Version, (String, Option<String>)> {
    let first_build = distribution.row().first_build;
    let suffix = first_build.map(|build| format!("+{build}")).unwrap_or_default();
    let shown: String = text.chars().take(80).collect();
    let wrong = |more: Option<String>| {
        let help = more.unwrap_or_else(|| format!("write a minor release such as 1.36, or v1.36.1{suffix}"));
        Err((format!("{shown:?} is not a version of {distribution}"), Some(help)))
    };
    let Ok(version) = text.parse::<Version>() else { return wrong(None) };
    let build = version.build.as_deref();
    let counted = |first: &str| {
        let digits =
            build.and_then(|build| build.strip_prefix(first.trim_end_matches(|c: char| c.is_ascii_digit())));
        digits.is_some_and(|digits| !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit()))
    };
    let good = version.patch.is_none() || first_build.map_or(build.is_none(), counted);
    if good && version.minor < OLDEST_MINOR {
        let meant = format!("1.{}0", version.minor);
        let help = if version.minor < 10 && meant.parse().is_ok_and(|meant| is_offered(&meant, distribution))
        {
            format!(
                "did you mean {meant}? Programs that write numbers drop the last zero: write version: \"{meant}\""
            )
        } else {
            let (oldest, newest) = distribution.row().offered;
            format!("available versions: 1.{oldest} to 1.{newest}")
        };
        return Err((format!("there is no {distribution} {version}"), Some(help)));
    }
    if let Some(oldest) = distribution.row().oldest.filter(|oldest| good && version.minor < *oldest) {
        let help = format!("use 1.{oldest} or later");
        return Err((format!("nix8s cannot run {distribution} {version}"), Some(help)));
    }
    if good {
        return Ok(version);
    }
    let plain = Version { build: None, ..version };
    wrong(Some(format!("write {}, or a full version such as {plain}{suffix}", plain.minor_only())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offered_versions_are_those_in_nix() {
        let table = include_str!("../../../../../../nix/distributions/earlier.nix");
        for (distribution, name) in [(Distribution::K3s, "k3s ="), (Distribution::Kubeadm, "kubeadm =")] {
            let releases = table.split("\n  \"1.").skip(1).filter(|release| release.contains(name));
            let minors: Vec<u32> = releases.map(|release| release[..2].parse().unwrap()).collect();
            let ends = (*minors.first().unwrap(), *minors.last().unwrap());
            assert_eq!(ends, distribution.row().offered, "{name}");
        }
    }

    #[test]
    fn a_version_that_lost_its_last_zero_gets_a_suggestion() {
        let (message, help) = parse_version("1.3", Distribution::K3s).expect_err("there is none");
        assert!(message.contains("1.3") && help.is_some_and(|help| help.contains("1.30")), "{message}");
        assert!(
            parse_version("1.2", Distribution::Kubeadm).is_err()
                && parse_version("1.20", Distribution::Kubeadm).is_ok()
        );
    }

    #[test]
    fn each_distribution_has_its_version_format() {
        for (text, distribution) in [
            ("1.34", Distribution::K3s),
            ("v1.34.1+k3s1", Distribution::K3s),
            ("v1.34.1", Distribution::Kubeadm),
            ("1.29", Distribution::Kubeadm),
            ("v1.34.1+k0s.0", Distribution::K0s),
        ] {
            assert!(parse_version(text, distribution).is_ok(), "{text} of {distribution}");
        }
        for (text, distribution) in [
            ("v1.34.1", Distribution::K3s),
            ("v1.34.1+k3s1", Distribution::Kubeadm),
            ("v1.34.1+k3s1", Distribution::K0s),
            ("v1.34.1+k3s", Distribution::K3s),
            ("latest", Distribution::K3s),
            ("v1.34.1+k3s$(id)", Distribution::K3s),
        ] {
            assert!(parse_version(text, distribution).is_err(), "{text} of {distribution}");
        }
    }
}
