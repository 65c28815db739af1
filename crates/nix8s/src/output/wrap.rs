//! Wraps text for a terminal at word boundaries, with a hanging indent.

use textwrap::Options;
use textwrap::WordSeparator;
use textwrap::WordSplitter;
use textwrap::core::Word;
use textwrap::core::display_width;

/// Wraps every line that is wider than `width`. A command between backticks stays on one line, so that it can be copied.
pub fn wrap_lines(text: &str, width: usize) -> String {
    let wrap_line = |line: &str| {
        let plain = strip_colours(line);
        if display_width(line) <= width || is_source_line(&plain) {
            return line.to_owned();
        }
        let body = line.trim_start_matches(' ');
        let indent = " ".repeat(measure_indent(&plain, width));
        let options = Options::new(width)
            .initial_indent(&line[..line.len() - body.len()])
            .subsequent_indent(&indent)
            .break_words(false)
            .word_splitter(WordSplitter::NoHyphenation)
            .word_separator(WordSeparator::Custom(split_words));
        textwrap::fill(body, options)
    };
    text.split('\n').map(wrap_line).collect::<Vec<_>>().join("\n")
}

/// Shortens a line to a width, and marks the cut. Colour codes are kept, also those after the cut.
pub fn truncate_line(text: &str, width: usize) -> String {
    if display_width(&strip_colours(text)) <= width {
        return text.to_owned();
    }
    let (mut used, mut is_in_code) = (0, false);
    let keep = |c: &char| {
        if is_in_code || *c == '\x1b' {
            is_in_code = *c != 'm';
            return true;
        }
        used += unicode_width::UnicodeWidthChar::width(*c).unwrap_or(0);
        used < width
    };
    text.chars().filter(keep).chain(['…']).collect()
}

fn strip_colours(line: &str) -> String {
    let mut parts = line.split('\x1b');
    let first = parts.next().unwrap_or_default();
    std::iter::once(first)
        .chain(parts.map(|part| part.split_once('m').map_or(part, |(_, text)| text)))
        .collect()
}

/// Whether a line quotes the configuration, or has the carets below such a line. The carets would move if either line was wrapped.
fn is_source_line(plain: &str) -> bool {
    plain.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit()).starts_with('|')
}

/// Returns the hanging indent of a line. A line with columns continues below its last column, unless too little room would be left
/// there.
fn measure_indent(plain: &str, width: usize) -> usize {
    let leading = plain.len() - plain.trim_start_matches(' ').len();
    let gaps =
        plain.match_indices("  ").map(|(at, _)| plain.len() - plain[at..].trim_start_matches(' ').len());
    let columns = gaps.filter(|start| *start > leading).map(|start| display_width(&plain[..start]));
    columns.take_while(|column| *column <= width / 2).last().unwrap_or(leading + 2)
}

fn split_words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let (mut words, mut start, mut is_quoted) = (Vec::new(), 0, false);
    for (at, c) in line.char_indices() {
        if c != ' ' && !is_quoted && line[..at].ends_with(' ') {
            words.push(Word::from(&line[start..at]));
            start = at;
        }
        if c == '`' {
            is_quoted = !is_quoted && line[at + 1..].contains('`');
        }
    }
    words.push(Word::from(&line[start..]));
    Box::new(words.into_iter())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lines_continue_below_their_last_column_and_keep_commands_whole() {
        let text = "  + join:w1  join as a worker via the first control plane\nhint: if this fails, run `nix8s node retry w1` again\n 3 | key: a very long line of the configuration file";
        insta::assert_snapshot!(wrap_lines(text, 40), @r"
          + join:w1  join as a worker via the
                     first control plane
        hint: if this fails, run
          `nix8s node retry w1` again
         3 | key: a very long line of the configuration file
        ");
    }

    #[test]
    fn colours_take_no_room() {
        let coloured = "\x1b[32mdone\x1b[0m  one two three four";
        assert_eq!(wrap_lines(coloured, 20), "\x1b[32mdone\x1b[0m  one two three\n      four");
    }

    proptest! {
        #[test]
        fn wrapping_changes_only_spaces(text in "[ a-c`é界|\n]{0,120}", width in 0..60_usize) {
            let letters = |text: &str| text.split_whitespace().collect::<String>();
            prop_assert_eq!(letters(&wrap_lines(&text, width)), letters(&text));
            prop_assert!(display_width(&truncate_line(&text.replace('\n', ""), width + 1)) <= width + 1);
        }
    }
}
