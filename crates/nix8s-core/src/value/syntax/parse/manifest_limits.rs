//! Measures a manifest without building its objects, so that a file beyond the limits is refused before it takes memory.

use granit_parser::Event;
use granit_parser::Parser;

/// The maximum size of one manifest, download or rendered chart. Charts with many CRDs have about 5 MiB.
pub const BYTES_MAX: usize = 32 << 20;

/// The maximum number of keys and values in one manifest: enough for 100,000 small objects.
const VALUES_MAX: usize = 2_000_000;

/// The maximum nesting depth. Objects travel between processes as JSON, which serde_json reads up to 128 levels.
pub const DEPTH_MAX: usize = 100;

/// The limit that a manifest exceeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// [`BYTES_MAX`].
    #[error("exceeds the limit of {} MiB", BYTES_MAX >> 20)]
    Bytes,
    /// The number of keys and values.
    #[error("exceeds the limit of {VALUES_MAX} keys and values")]
    Values,
    /// [`DEPTH_MAX`].
    #[error("exceeds the limit of {DEPTH_MAX} levels of nesting")]
    Depth,
}

#[derive(Clone, Copy, Default)]
struct Size {
    bytes: usize,
    values: usize,
    depth: usize,
}

/// Checks the size that a manifest has when its aliases are expanded. Syntax errors are left to the parser of objects.
///
/// # Errors
/// With the first limit that the manifest exceeds.
pub fn ensure_within_limits(text: &str) -> Result<(), Exceeded> {
    if text.len() > BYTES_MAX {
        return Err(Exceeded::Bytes);
    }
    if super::size::has_more_values_than(text, VALUES_MAX) {
        return Err(Exceeded::Values);
    }
    let mut options =
        granit_parser::options! { flow_nesting_limit: DEPTH_MAX, block_nesting_limit: DEPTH_MAX };
    options.set_emit_comments(false);
    // The parser numbers anchors from 1, and uses 0 for a node without an anchor.
    let (mut anchors, mut open, mut total) =
        (Vec::<Size>::new(), Vec::<(usize, Size)>::new(), Size::default());
    let mut copied = Size::default();
    for next in Parser::new_from_str_with_options(text, options) {
        let (anchor, node) = match next {
            Ok((Event::SequenceStart(_, anchor, _) | Event::MappingStart(_, anchor, _), _)) => {
                open.push((anchor, total));
                total.depth = 0;
                continue;
            }
            Ok((Event::SequenceEnd | Event::MappingEnd, _)) => {
                let (anchor, before) = open.pop().unwrap_or_default();
                let Size { bytes, values, depth } = std::mem::replace(&mut total, before);
                (
                    anchor,
                    Size {
                        bytes: bytes - before.bytes,
                        values: values - before.values + 1,
                        depth: depth + 1,
                    },
                )
            }
            Ok((Event::Scalar(text, _, anchor, _), _)) => {
                (anchor, Size { bytes: text.len(), values: 1, depth: 0 })
            }
            Ok((Event::Alias(anchor), _)) => (0, anchors.get(anchor).copied().unwrap_or_default()),
            Ok(_) => continue,
            Err(error) if super::choose_error_code(&error.info()) == super::code::TOO_DEEP => {
                return Err(Exceeded::Depth);
            }
            Err(_) => break,
        };
        anchors.resize(anchors.len().max(anchor + 1), Size::default());
        anchors[anchor] = node;
        // The parser of objects keeps a copy of each anchored node.
        copied = Size {
            bytes: copied.bytes + node.bytes * anchor.min(1),
            values: copied.values + node.values * anchor.min(1),
            depth: 0,
        };
        total = Size {
            bytes: total.bytes + node.bytes,
            values: total.values + node.values,
            depth: total.depth.max(node.depth),
        };
        match total {
            Size { bytes, .. } if bytes.max(copied.bytes) > BYTES_MAX => return Err(Exceeded::Bytes),
            Size { values, .. } if values.max(copied.values) > VALUES_MAX => return Err(Exceeded::Values),
            Size { depth, .. } if depth + open.len() > DEPTH_MAX => return Err(Exceeded::Depth),
            Size { .. } => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_count_with_their_expanded_size() {
        let expand = |text: &str, times| {
            format!("t: &t {text}\nl: &l [{}]\nm: [{}]", "*t, ".repeat(times), "*l, ".repeat(times))
        };
        assert_eq!(ensure_within_limits(&expand("x", 100)), Ok(()));
        assert_eq!(ensure_within_limits(&expand("[]", 1500)), Err(Exceeded::Values));
        assert_eq!(ensure_within_limits(&expand(&"x".repeat(8192), 100)), Err(Exceeded::Bytes));
    }

    #[test]
    fn nesting_is_limited_in_every_notation() {
        let chain: String = (1..200).map(|level| format!("- &a{level} [*a{}]\n", level - 1)).collect();
        for text in ["- ".repeat(100_000), "[".repeat(100_000), format!("- &a0 x\n{chain}")] {
            assert_eq!(ensure_within_limits(&text), Err(Exceeded::Depth));
        }
        assert_eq!(ensure_within_limits(&"- ".repeat(DEPTH_MAX - 1)), Ok(()));
    }
}
