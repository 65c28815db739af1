//! Makes external text safe for HTML and SVG.

use crate::output::escape_controls;

/// Escapes a string for use between tags and in quoted attributes.
pub fn escape(text: &str) -> String {
    let text = escape_controls(text);
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_with_a_meaning_in_html_are_escaped() {
        let hostile = "</text><script>alert('x')</script> & \"q\" \u{1b}[31m\u{202e}";
        let safe = escape(hostile);
        assert_eq!(
            safe,
            "&lt;/text&gt;&lt;script&gt;alert(&#39;x&#39;)&lt;/script&gt; &amp; &quot;q&quot; \\u{1b}[31m\\u{202e}"
        );
    }
}
