//! Wraps the text of plans in Markdown, for a comment on a pull request.

use std::fmt::Write;

/// GitHub refuses comments of more than 65,536 characters. The rest is room for the headlines.
const TEXT_BYTES_MAX: usize = 50_000;

/// How many headlines are listed. The headlines of further clusters appear only in the text of the plans.
const HEADLINES_MAX: usize = 20;

/// A list of the headlines, and the plain text of the plans in a folded code block.
pub fn render_markdown(headlines: &[String], text: &str, is_simulated: bool) -> String {
    let mut out = format!("### nix8s plan{}\n\n", if is_simulated { " (simulated machines)" } else { "" });
    if headlines.is_empty() {
        out.extend(text.lines().map(|line| format!("- {}\n", escape_markup(line))));
        return out;
    }
    for headline in headlines.iter().take(HEADLINES_MAX) {
        let _ = writeln!(out, "- {}", escape_markup(headline));
    }
    let mut length = 0;
    let fits = |line: &&str| {
        length += line.len();
        length <= TEXT_BYTES_MAX
    };
    let shown: String = text.split_inclusive('\n').take_while(fits).collect();
    // Values of objects and messages of machines must not be able to end the block.
    let longest = shown.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    // The fence has an even length, because the output layer pairs up backticks to find the commands that need `--simulate`.
    let fence = "`".repeat((longest / 2 * 2 + 2).max(4));
    let _ = writeln!(
        out,
        "\n<details><summary>Show the plan</summary>\n\n{fence}text\n{shown}{fence}\n\n</details>"
    );
    if shown.len() < text.len() {
        out.push_str(
            "\n**The plan is too long for a comment, and is cut off.** Run `nix8s plan` to see all of it.\n",
        );
    }
    out
}

fn escape_markup(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        escaped.extend("\\`*_[]<>&|~$#".contains(c).then_some('\\'));
        escaped.push(c);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_leave_its_block_and_fits_a_comment() {
        let text = format!("````\n</details>\n{}", "a line of the plan\n".repeat(10_000));
        let markdown = render_markdown(&["prod: installs <b>*".to_owned()], &text, false);
        assert!(
            markdown.contains("- prod: installs \\<b\\>\\*\n") && markdown.contains("\n``````text\n````\n")
        );
        assert!(
            markdown.len() < 65_536 && markdown.contains("plan\n``````\n") && markdown.contains("cut off")
        );
    }
}
