//! The health check with which machines test their registries.

use std::process::Command;

use serde_json::json;

/// Replaces curl. The name of a server is its HTTP status, or curl's exit code.
const CURL: &str = r#"curl() { local url=${*: -1}; local code=${url%/v2/}; ((code > 99)) || return "$code"; echo "HTTP/2 $code"; }"#;
const CHECK: &str = include_str!("../../../../nix/access/check-registries.sh");

#[test]
fn a_mirror_that_is_down_is_a_warning_while_a_fallback_answers() {
    if Command::new("jq").arg("--version").output().is_err() {
        nix8s_lab::report_skipped("jq is not installed");
        return;
    }
    for (mirror, fallback, code, message) in [
        ("7", "401", 0, "warning: 7 is unreachable"),
        ("503", "200", 0, "warning: 503 is unreachable"),
        ("404", "200", 0, "warning: 404 is unreachable"),
        ("7", "28", 1, "7 is unreachable"),
        ("7", "403", 1, "7 is unreachable"),
        ("60", "200", 1, "the TLS certificate"),
        ("401", "200", 1, "401 requires a login"),
    ] {
        let server =
            json!({ "name": "a", "server": mirror, "isMirror": true, "fallbacks": [{ "server": fallback }] });
        let script = format!("{CURL}\nexec <<<'{server}'\n{CHECK}");
        let output = Command::new("bash").arg("-c").arg(script).output().unwrap();
        assert!(
            output.status.code() == Some(code) && output.stdout.starts_with(message.as_bytes()),
            "{output:?}"
        );
    }
}
