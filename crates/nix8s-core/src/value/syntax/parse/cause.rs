//! Finds lookalike characters, and the cause of a syntax error, which the parser often reports some lines too late.

use super::super::tree::Span;

/// The cause of a syntax error.
pub struct Cause {
    /// The position of the cause.
    pub span: Span,
    /// What is wrong.
    pub message: String,
    /// How to correct the error.
    pub help: String,
}

/// The search ends after this many lookalike characters.
const LOOKALIKES_MAX: usize = 10_000;

/// Characters that word processors insert instead of spaces and quotes, each with the correction.
pub fn list_typographic_characters(file: u16, text: &str) -> Vec<(Span, String)> {
    let mut all = Vec::new();
    if text.is_ascii() {
        return all;
    }
    for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.is_ascii()) {
        for (at, c) in line.chars().enumerate() {
            let (what, instead) = match c {
                '#' => break,
                '\u{a0}' | '\u{202f}' => ("a no-break space", "an ordinary space"),
                '\u{1680}' | '\u{2000}'..='\u{200b}' | '\u{205f}' | '\u{3000}' => {
                    ("a special Unicode space", "an ordinary space")
                }
                '\u{2018}'..='\u{201f}' => ("a typographic quote", "\" or '"),
                _ => continue,
            };
            let span = build_span(file, index, at);
            let help = format!(
                "line {}, column {} has {what} (U+{:04X}): write {instead}",
                span.line,
                span.column,
                u32::from(c)
            );
            all.push((span, help));
        }
        if all.len() >= LOOKALIKES_MAX {
            break;
        }
    }
    all
}

fn build_span(file: u16, line: usize, column: usize) -> Span {
    let number = |n: usize| u32::try_from(n + 1).unwrap_or(u32::MAX);
    Span { file, line: number(line), column: number(column) }
}

/// The cause of a syntax error that the parser reported at this place.
pub fn find_cause(text: &str, at: Span) -> Option<Cause> {
    let lines: Vec<&str> = text.lines().take(at.line as usize + 1).collect();
    let last = (at.line as usize).checked_sub(1)?;
    // The parser reports some errors a line early, and some a line late.
    let near = || {
        [last, last + 1, last.wrapping_sub(1)]
            .into_iter()
            .filter_map(|index| Some((index, *lines.get(index)?)))
    };
    let place = |index, column| build_span(at.file, index, column);
    let is_marker = |line: &str| line.starts_with("<<<<<<< ") || line.starts_with(">>>>>>> ");
    if let Some(index) = text.lines().position(is_marker) {
        return Some(Cause {
            span: place(index, 0),
            message: "the file has unresolved merge conflicts".to_owned(),
            help:
                "choose one side of each conflict, and remove the lines that begin with <<<<<<<, ======= and >>>>>>>"
                    .to_owned(),
        });
    }
    if let Some((index, line)) = near().find(|(_, line)| line.trim_start().starts_with("```")) {
        return Some(Cause {
            span: place(index, indentation(line)),
            message: "the file contains a Markdown code fence".to_owned(),
            help: "remove the lines that begin with ```".to_owned(),
        });
    }
    let is_comment = |line: &str| line.trim_start().starts_with("//");
    if let Some(index) =
        (0..lines.len()).find(|index| is_comment(lines[*index]) && !is_in_string(&lines, *index))
    {
        return Some(Cause {
            span: place(index, indentation(lines[index])),
            message: "a comment begins with #, not with //".to_owned(),
            help: "start the comment with #, or remove the line".to_owned(),
        });
    }
    let is_flow = text.trim_start().starts_with(['{', '[']);
    let tab = |line: &str| line[..line.len() - line.trim_start().len()].find('\t');
    if let Some((index, column)) =
        near().find_map(|(index, line)| Some((index, tab(line)?))).filter(|_| !is_flow)
    {
        return Some(Cause {
            span: place(index, column),
            message: "there is a tab in the indentation".to_owned(),
            help: "YAML is indented with spaces, not with tabs".to_owned(),
        });
    }
    let odd = list_typographic_characters(at.file, text);
    if let Some((span, help)) =
        near().find_map(|(index, _)| odd.iter().find(|(span, _)| span.line as usize == index + 1))
    {
        let message = "cannot be read, because of a lookalike character".to_owned();
        return Some(Cause { span: *span, message, help: help.clone() });
    }
    if is_flow {
        return None;
    }
    if let Some((index, key)) = near().find_map(|(index, line)| Some((index, find_key_without_space(line)?)))
    {
        return Some(Cause {
            span: place(index, indentation(lines[index]) + key.chars().count() + 1),
            message: format!("there is no space after `{key}:`"),
            help: format!("write a space after {key}:"),
        });
    }
    let above = (0..lines.len().min(last + 1)).rev();
    if let Some((index, column, open)) = above.take(UNCLOSED_SEARCH_LINES).find_map(|index| {
        let (column, open) = find_unclosed(lines[index])?;
        Some((index, column, open))
    }) {
        let close = match open {
            '{' => '}',
            '[' => ']',
            quote => quote,
        };
        return Some(Cause {
            span: place(index, column),
            message: format!("this {open} has no closing {close}"),
            help: format!("add the closing {close}"),
        });
    }
    if let Some(index) = near().map(|(index, _)| index).find(|index| is_lone_dash(&lines, *index)) {
        return Some(Cause {
            span: place(index, indentation(lines[index])),
            message: "this line begins with a dash, but the lines next to it do not".to_owned(),
            help: "remove the dash".to_owned(),
        });
    }
    let (index, own, adjacent) = near()
        .find_map(|(index, _)| Some((index, find_bad_indentation(&lines, index)?)))
        .map(|(index, (own, adjacent))| (index, own, adjacent))?;
    let spaces = |n: usize| if n == 1 { "1 space".to_owned() } else { format!("{n} spaces") };
    Some(Cause {
        span: place(index, own),
        message: format!(
            "line {} is indented by {}, and the lines next to it by {adjacent}",
            index + 1,
            spaces(own)
        ),
        help: format!("indent the line by {}", spaces(adjacent)),
    })
}

/// How many lines before a syntax error are searched for an unclosed quote or bracket.
const UNCLOSED_SEARCH_LINES: usize = 3;

/// The key of a line such as `version:"1.34"`, which YAML reads as a single string.
fn find_key_without_space(line: &str) -> Option<&str> {
    let (key, value) = line.trim().trim_start_matches("- ").split_once(':')?;
    let is_key = key.starts_with(|c: char| c.is_ascii_alphabetic())
        && key.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
    let is_value = value.starts_with(|c: char| c.is_ascii_alphanumeric() || matches!(c, '"' | '\''));
    (is_key && is_value && !value.contains(": ")).then_some(key)
}

/// The column of a quote or bracket that is not closed in its line, and the character.
fn find_unclosed(line: &str) -> Option<(usize, char)> {
    let (mut open, mut before): (Vec<(usize, char)>, char) = (Vec::new(), ' ');
    for (column, c) in line.chars().enumerate() {
        let quote = open.last().map(|(_, open)| *open).filter(|open| *open == '"');
        match c {
            '"' if before == '\\' => {}
            '"' if quote.is_some() => drop(open.pop()),
            _ if quote.is_some() => {}
            '#' if before == ' ' => break,
            // A quote opens a string only at the beginning of a value.
            '"' if matches!(before, ' ' | '{' | '[' | ',' | ':') => open.push((column, c)),
            '{' | '[' => open.push((column, c)),
            '}' | ']' => {
                let (_, opened) = open.pop()?;
                // The parser itself reports mismatched brackets.
                if (opened == '{') != (c == '}') {
                    return None;
                }
            }
            _ => {}
        }
        before = c;
    }
    open.pop()
}

/// Whether a line belongs to a string of several lines, which begins with `|` or `>` at the end of a line above.
fn is_in_string(lines: &[&str], index: usize) -> bool {
    let mut level = indentation(lines[index]);
    lines[..index].iter().rev().filter(|line| !line.trim().is_empty()).any(|line| {
        let is_parent = indentation(line) < level;
        level = level.min(indentation(line));
        is_parent && line.trim_end().trim_end_matches(['-', '+']).ends_with(['|', '>'])
    })
}

/// Whether a line is a list item that follows a key with a value at the same indentation.
fn is_lone_dash(lines: &[&str], index: usize) -> bool {
    let own = indentation(lines[index]);
    let says = |line: &&&str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    let mut above = lines[..index].iter().rev().filter(says).peekable();
    let has_value =
        above.peek().is_some_and(|line| indentation(line) > own || !line.trim_end().ends_with(':'));
    let before = above.find(|line| indentation(line) <= own);
    let is_key =
        |line: &&str| indentation(line) == own && !line.trim_start().starts_with('-') && line.contains(':');
    lines[index].trim_start().starts_with("- ") && has_value && before.is_some_and(is_key)
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// Returns a line's indentation and the nearest valid indentation, if the line's indentation matches no open map or list.
fn find_bad_indentation(lines: &[&str], index: usize) -> Option<(usize, usize)> {
    let says = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    let own = indentation(lines.get(index).filter(|line| says(line))?);
    let mut open: Vec<usize> = Vec::new();
    let above = lines[..index].iter().rev().filter(|line| says(line));
    let opens = above.clone().next().is_some_and(|line| line.trim_end().ends_with([':', '-', '|', '>']));
    for line in above {
        let outer = indentation(line);
        // Text after a dash has an indentation of its own.
        let inner = line[outer..].strip_prefix("- ").map(|rest| outer + 2 + indentation(rest));
        for level in inner.into_iter().chain([outer]) {
            if open.last().is_none_or(|last| level < *last) {
                open.push(level);
            }
        }
        if outer == 0 {
            break;
        }
    }
    let innermost = *open.first()?;
    if open.contains(&own) || own > innermost && opens {
        return None;
    }
    let adjacent = open.into_iter().min_by_key(|level| level.abs_diff(own))?;
    Some((own, adjacent))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str, line: u32) -> (u32, String) {
        let cause = find_cause(text, Span { file: 0, line, column: 1 }).expect("there is a cause");
        (cause.span.line, cause.help)
    }

    #[test]
    fn the_line_with_the_mistake_is_named_and_not_the_one_after_it() {
        let quote = "clusters:\n  prod:\n    version: \"1.34\n    members: {}\n";
        assert_eq!(found(quote, 4), (3, "add the closing \"".to_owned()));
        let brace = "nodes:\n  cp: { role: worker\n  w: { role: worker }\n";
        assert_eq!(found(brace, 3), (2, "add the closing }".to_owned()));
        let space = "clusters:\n  prod:\n    version:\"1.34\"\n    members: {}\n";
        assert_eq!(found(space, 4), (3, "write a space after version:".to_owned()));
        let merge = "a: 1\n<<<<<<< HEAD\nb: 1\n=======\nb: 2\n>>>>>>> other\n";
        assert_eq!(found(merge, 3).0, 2);
    }
}
