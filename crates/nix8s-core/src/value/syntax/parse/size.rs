//! Estimates the number of values in a document, to refuse huge ones before they take time and memory.

/// Whether a document has more values than the limit. Counts separators, and takes a quoted string or a block after `|`
/// as one value. The estimate is never too high; the parser counts exactly.
pub fn has_more_values_than(text: &str, limit: usize) -> bool {
    // The shortest value takes two bytes: a digit and a comma.
    if text.len() < 2 * limit {
        return false;
    }
    let (mut values, mut flow) = (0usize, 0usize);
    // Inside a block scalar: the indentation of the line that opened the block.
    let mut block: Option<usize> = None;
    for line in text.as_bytes().split(|byte| *byte == b'\n') {
        let indent = line.iter().take_while(|byte| **byte == b' ').count();
        if block.is_some_and(|outer| indent > outer || indent == line.len()) {
            continue;
        }
        let ended = scan_line(&line[indent..], &mut flow);
        values += ended.values;
        if values > limit {
            return true;
        }
        block = (ended.opens_block && flow == 0).then_some(indent);
    }
    false
}

struct Line {
    values: usize,
    opens_block: bool,
}

fn scan_line(line: &[u8], flow: &mut usize) -> Line {
    let (mut values, mut at) = (0usize, 0);
    // Whether a value may begin here, and whether a dash precedes it.
    let (mut begins, mut dashed) = (true, false);
    while let Some(byte) = line.get(at).copied() {
        let ends = line.get(at + 1).is_none_or(|next| matches!(next, b' ' | b'\r'));
        at += 1;
        match byte {
            b' ' | b'\t' | b'\r' => {}
            b'#' if begins || line[at.saturating_sub(2)] == b' ' => break,
            b'-' if begins && ends && *flow == 0 => {
                (dashed, values) = (true, values + usize::from(at == line.len()));
            }
            b'[' | b'{' if begins => (*flow, values) = (*flow + 1, values + 1),
            b']' | b'}' if *flow > 0 => (*flow, begins) = (*flow - 1, false),
            b',' if *flow > 0 => begins = true,
            // The value before the colon was a key.
            b':' if !begins && (ends || *flow > 0) => {
                values = values.saturating_sub(usize::from(at < line.len() && !dashed));
                (begins, dashed) = (true, false);
            }
            b'|' | b'>' if begins && *flow == 0 => return Line { values: values + 1, opens_block: true },
            b'"' | b'\'' if begins => {
                values += 1;
                begins = false;
                while let Some(inside) = line.get(at).copied() {
                    at += 1 + usize::from(inside == b'\\' && byte == b'"');
                    if inside == byte {
                        break;
                    }
                }
            }
            _ if begins => (values, begins) = (values + 1, false),
            _ => {}
        }
    }
    Line { values, opens_block: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(text: &str) -> usize {
        let mut flow = 0;
        text.lines().map(|line| scan_line(line.trim_start().as_bytes(), &mut flow).values).sum()
    }

    #[test]
    fn the_estimate_is_close_to_the_number_of_values() {
        for (text, values) in [
            ("[0, 0, 0]", 4),
            ("- 0\n- 0", 2),
            ("a: 1\nb: 2", 2),
            ("{a: b, c: [d]}", 4),
            ("{\"a\":{\"b\":\"c, d, e\"}}", 3),
            ("a: one, two, three # [1, 2, 3]", 1),
            ("- a: 1", 2),
            ("a:\n  b: don't, [x, y", 2),
        ] {
            assert_eq!(count(text), values, "{text}");
        }
    }

    #[test]
    fn only_documents_over_the_limit_are_refused() {
        assert!(has_more_values_than(&"[0,0,0,0]\n".repeat(30), 100));
        assert!(!has_more_values_than(&"- \"0,0,0,0,0,0,0,0\"\n".repeat(90), 100));
        assert!(!has_more_values_than(&format!("a: |\n{}", "  - b\n".repeat(200)), 100));
    }
}
