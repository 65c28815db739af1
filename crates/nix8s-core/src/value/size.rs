//! Parses durations and sizes, and formats durations.

use std::time::Duration;

/// Why a string is not a duration or size.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotAnAmount {
    /// Not a duration.
    #[error("{0:?} is not a duration such as 90s, 5m or 1h30m")]
    Duration(String),
    /// Longer than any setting can mean; sums of durations must not overflow.
    #[error("{0:?} is too long: the maximum is 365d")]
    TooLong(String),
    /// Not a size.
    #[error("{0:?} is not a size such as 512M, 16G or 4GiB")]
    Size(String),
}

/// A year. A longer duration is a mistake.
const DURATION_MAX: Duration = Duration::from_secs(365 * 86_400);

/// Reads `90s`, `5m`, `1h30m`, `500ms`; units `ms`, `s`, `m`, `h`, `d`, each at most once and in descending
/// order. A bare number is refused, because it has no unit.
///
/// # Errors
/// If the string has another format, or is longer than a year.
pub fn parse_duration(text: &str) -> Result<Duration, NotAnAmount> {
    const UNITS: &[(&str, u64)] =
        &[("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
    let wrong = || NotAnAmount::Duration(text.chars().take(80).collect());
    let (mut rest, mut total, mut units) = (text, 0_u64, UNITS);
    if rest.is_empty() {
        return Err(wrong());
    }
    while !rest.is_empty() {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let number: u64 = rest[..digits].parse().map_err(|_| wrong())?;
        rest = &rest[digits..];
        let letters = rest.bytes().take_while(u8::is_ascii_alphabetic).count();
        let at = units.iter().position(|(unit, _)| *unit == &rest[..letters]).ok_or_else(wrong)?;
        let ms = number.checked_mul(units[at].1).ok_or_else(wrong)?;
        total = total.checked_add(ms).ok_or_else(wrong)?;
        units = &units[at + 1..];
        rest = &rest[letters..];
    }
    let duration = Duration::from_millis(total);
    if duration > DURATION_MAX { Err(NotAnAmount::TooLong(text.to_owned())) } else { Ok(duration) }
}

/// Formats a duration so that [`parse_duration`] can read it, in the largest units.
pub fn format_duration(duration: Duration) -> String {
    let mut ms = duration.as_millis();
    if ms == 0 {
        return "0s".to_owned();
    }
    let mut out = String::new();
    for (unit, size) in [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)] {
        if ms >= size {
            out.push_str(&format!("{}{unit}", ms / size));
            ms %= size;
        }
    }
    out
}

/// Serializes durations in the notation of the configuration, for `#[serde(with = "…")]`.
pub mod duration {
    use std::time::Duration;

    use serde::Deserialize;
    use serde::Deserializer;
    use serde::Serializer;
    use serde::de::Error;

    /// Writes a duration.
    ///
    /// # Errors
    /// If the serializer returns an error.
    pub fn serialize<S: Serializer>(duration: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&super::format_duration(*duration))
    }

    /// Reads a duration.
    ///
    /// # Errors
    /// If the value is not a duration.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        super::parse_duration(&String::deserialize(from)?).map_err(D::Error::custom)
    }

    /// Reads a duration that is optional: the field also needs `#[serde(default)]`.
    ///
    /// # Errors
    /// If the value is not a duration.
    pub fn some<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
        deserialize(from).map(Some)
    }
}

/// Reads `512M`, `16G`, `4GiB`, `1T`, or a number of bytes, into bytes; units are powers of 1024.
///
/// # Errors
/// If the string has another format or does not fit 64 bits.
pub fn parse_size(text: &str) -> Result<u64, NotAnAmount> {
    let wrong = || NotAnAmount::Size(text.chars().take(80).collect());
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let number: u64 = text[..digits].parse().map_err(|_| wrong())?;
    let shift = match &text[digits..] {
        "" | "B" => 0,
        "K" | "Ki" | "KiB" => 10,
        "M" | "Mi" | "MiB" => 20,
        "G" | "Gi" | "GiB" => 30,
        "T" | "Ti" | "TiB" => 40,
        _ => return Err(wrong()),
    };
    number.checked_mul(1 << shift).ok_or_else(wrong)
}

/// Formats a number of bytes for display.
pub fn format_bytes(bytes: u64) -> String {
    const UNITS: [(u64, &str); 3] = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match UNITS.iter().find(|(unit, _)| bytes >= *unit) {
        // One decimal below 10.
        Some((unit, name)) if bytes < 10 * unit => {
            format!("{}.{} {name}", bytes / unit, bytes % unit * 10 / unit)
        }
        Some((unit, name)) => format!("{} {name}", bytes / unit),
        None => format!("{bytes} bytes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_with_two_units_are_their_sum() {
        assert_eq!(parse_duration("5m30s"), Ok(Duration::from_secs(330)));
        assert_eq!(parse_duration("1h"), Ok(Duration::from_secs(3600)));
        assert_eq!(format_duration(Duration::from_secs(5400)), "1h30m");
    }

    #[test]
    fn amounts_without_a_known_unit_are_refused() {
        for bad in ["", "10", "5x", "m", "5m5m", "30s5m", "-5m", "1.5h", "99999999999999999999s", "5 m"] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
        for bad in ["", "G", "1.5G", "16 G", "-1G", "99999999T"] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn units_of_sizes_are_powers_of_1024() {
        assert_eq!(["512M", "1023", "0"].map(parse_size), [Ok(512 << 20), Ok(1023), Ok(0)]);
        assert_eq!(parse_size("4GiB"), parse_size("4G"));
    }
}
