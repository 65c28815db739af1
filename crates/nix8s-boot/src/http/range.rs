//! Parses the header `Range` (RFC 9110, section 14).

/// The part of a file to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ByteRange {
    /// The whole file.
    Whole,
    /// The bytes from the first offset (inclusive) to the second offset (exclusive).
    Some(u64, u64),
    /// The range is outside of the file.
    None,
}

/// Parses `Range` for a file of this size. Invalid and multiple ranges are answered with the whole file, as the RFC allows.
pub fn parse_range(header: Option<&str>, size: u64) -> ByteRange {
    let Some((first, last)) = header.and_then(|text| text.strip_prefix("bytes=")?.split_once('-')) else {
        return ByteRange::Whole;
    };
    let number = |text: &str| text.trim().parse::<u64>();
    match (number(first), number(last)) {
        (Ok(first), Ok(last)) if first > last => ByteRange::Whole,
        (Ok(first), _) if first >= size => ByteRange::None,
        (Ok(first), Ok(last)) => ByteRange::Some(first, last.saturating_add(1).min(size)),
        (Ok(first), Err(_)) if last.trim().is_empty() => ByteRange::Some(first, size),
        (Err(_), Ok(count)) if first.trim().is_empty() && size.min(count) == 0 => ByteRange::None,
        (Err(_), Ok(count)) if first.trim().is_empty() => ByteRange::Some(size.saturating_sub(count), size),
        _ => ByteRange::Whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_the_rfc_says() {
        for (header, expected) in [
            (None, ByteRange::Whole),
            (Some("bytes=0-0"), ByteRange::Some(0, 1)),
            (Some("bytes=5-"), ByteRange::Some(5, 10)),
            (Some("bytes=5-99"), ByteRange::Some(5, 10)),
            (Some("bytes=-3"), ByteRange::Some(7, 10)),
            (Some("bytes=-99"), ByteRange::Some(0, 10)),
            (Some("bytes=10-"), ByteRange::None),
            (Some("bytes=-0"), ByteRange::None),
            (Some("bytes=3-2"), ByteRange::Whole),
            (Some("bytes=0-1,3-4"), ByteRange::Whole),
            (Some("lines=1-2"), ByteRange::Whole),
            (Some("bytes=18446744073709551615-18446744073709551615"), ByteRange::None),
        ] {
            assert_eq!(parse_range(header, 10), expected, "{header:?}");
        }
        for header in ["bytes=-5", "bytes=0-", "bytes=0-0"] {
            assert_eq!(parse_range(Some(header), 0), ByteRange::None, "{header} of an empty file");
        }
    }
}
