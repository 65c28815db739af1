//! Parses the header `Range` (RFC 9110, section 14).

/// The part of a file to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The whole file.
    Whole,
    /// The bytes from the first offset (inclusive) to the second offset (exclusive).
    Some(u64, u64),
    /// The range is outside of the file.
    None,
}

/// Parses `Range` for a file of this size. Invalid and multiple ranges are answered with the whole file, as the RFC allows.
pub fn parse_range(header: Option<&str>, size: u64) -> Part {
    let Some((first, last)) = header.and_then(|text| text.strip_prefix("bytes=")?.split_once('-')) else {
        return Part::Whole;
    };
    let number = |text: &str| text.trim().parse::<u64>();
    match (number(first), number(last)) {
        (Ok(first), Ok(last)) if first > last => Part::Whole,
        (Ok(first), _) if first >= size => Part::None,
        (Ok(first), Ok(last)) => Part::Some(first, last.saturating_add(1).min(size)),
        (Ok(first), Err(_)) if last.trim().is_empty() => Part::Some(first, size),
        (Err(_), Ok(count)) if first.trim().is_empty() && size.min(count) == 0 => Part::None,
        (Err(_), Ok(count)) if first.trim().is_empty() => Part::Some(size.saturating_sub(count), size),
        _ => Part::Whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_the_rfc_says() {
        for (header, expected) in [
            (None, Part::Whole),
            (Some("bytes=0-0"), Part::Some(0, 1)),
            (Some("bytes=5-"), Part::Some(5, 10)),
            (Some("bytes=5-99"), Part::Some(5, 10)),
            (Some("bytes=-3"), Part::Some(7, 10)),
            (Some("bytes=-99"), Part::Some(0, 10)),
            (Some("bytes=10-"), Part::None),
            (Some("bytes=-0"), Part::None),
            (Some("bytes=3-2"), Part::Whole),
            (Some("bytes=0-1,3-4"), Part::Whole),
            (Some("lines=1-2"), Part::Whole),
            (Some("bytes=18446744073709551615-18446744073709551615"), Part::None),
        ] {
            assert_eq!(parse_range(header, 10), expected, "{header:?}");
        }
        for header in ["bytes=-5", "bytes=0-", "bytes=0-0"] {
            assert_eq!(parse_range(Some(header), 0), Part::None, "{header} of an empty file");
        }
    }
}
