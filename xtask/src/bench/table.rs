//! The report: each figure next to its limit, and whether it is within the limit.

use std::fmt;
use std::time::Duration;

/// A measured value.
#[derive(Debug, Clone, PartialEq)]
pub enum Figure {
    /// A wall time.
    Time(Duration),
    /// A size in bytes.
    Bytes(u64),
    /// A factor.
    Ratio(f64),
    /// Processor time, in percent of the wall time.
    PercentOfCore(f64),
    /// A number of things.
    Count(usize),
}

/// A row of the report.
#[derive(Debug)]
pub struct Row {
    /// What was measured.
    pub what: String,
    /// The result, or why there is none.
    pub figure: Result<Figure, String>,
    /// The limit; `None` if the value is only reported.
    pub limit: Option<Figure>,
}

impl Figure {
    /// Parses a value that a script or a test has printed with its unit.
    pub fn parse(unit: &str, value: &str) -> Option<Self> {
        match unit {
            "seconds" => Duration::try_from_secs_f64(value.parse().ok()?).ok().map(Self::Time),
            "bytes" => value.parse().ok().map(Self::Bytes),
            "ratio" => value.parse().ok().map(Self::Ratio),
            _ => value.parse().ok().map(Self::Count),
        }
    }

    /// A number for comparisons; only figures of the same kind are compared.
    #[expect(clippy::cast_precision_loss, reason = "bytes and counts here are far below 2^52")]
    fn as_f64(&self) -> f64 {
        match self {
            Self::Time(time) => time.as_secs_f64(),
            Self::Bytes(bytes) => *bytes as f64,
            Self::Ratio(number) | Self::PercentOfCore(number) => *number,
            Self::Count(count) => *count as f64,
        }
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MIB: f64 = 1024.0 * 1024.0;
        let text = match self {
            Self::Time(time) if time.as_secs() >= 1 => format!("{:.2} s", time.as_secs_f64()),
            Self::Time(time) => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
            Self::Bytes(_) => format!("{:.1} MiB", self.as_f64() / MIB),
            Self::Ratio(ratio) => format!("{ratio:.2} times"),
            Self::PercentOfCore(percent) => format!("{percent:.2} % CPU"),
            Self::Count(count) => count.to_string(),
        };
        f.pad(&text)
    }
}

impl Row {
    /// Whether the row has a result that is within the limit.
    pub fn is_ok(&self) -> bool {
        match (&self.figure, &self.limit) {
            (Err(_), _) => false,
            (Ok(_), None) => true,
            (Ok(figure), Some(limit)) => figure.as_f64() <= limit.as_f64(),
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let figure = match &self.figure {
            Ok(figure) => figure.to_string(),
            Err(why) => return write!(f, "{:<58} FAILED: {why}", self.what),
        };
        match &self.limit {
            None => write!(f, "{:<58} {figure:>12}", self.what),
            Some(limit) => {
                let verdict = if self.is_ok() { "ok" } else { "OVER" };
                write!(f, "{:<58} {figure:>12}   at most {limit:>12}   {verdict}", self.what)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_above_its_limit_is_over() {
        let row = |ms| Row {
            what: "a thing".to_owned(),
            figure: Ok(Figure::Time(Duration::from_millis(ms))),
            limit: Some(Figure::Time(Duration::from_secs(1))),
        };
        assert!(row(1000).is_ok());
        assert!(!row(1001).is_ok());
        assert!(row(1500).to_string().ends_with("1.50 s   at most       1.00 s   OVER"));
    }

    #[test]
    fn a_failure_is_never_ok() {
        let row = Row { what: "a thing".to_owned(), figure: Err("exit status 1".to_owned()), limit: None };
        assert!(!row.is_ok());
    }
}
