//! curl(1): nix8s passes curl's configuration on standard input (`--config -`), which keeps URLs and passwords out of the process
//! list.

/// Quotes a value for the configuration.
pub fn quote_value(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            other => quoted.push(other),
        }
    }
    quoted + "\""
}
