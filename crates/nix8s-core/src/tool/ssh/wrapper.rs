//! The scripts through which other programs run ssh with the options of nix8s, and through which ssh reaches a jump host.

use super::format_shell_line;
use super::list_options;
use crate::model::Ssh;
use crate::secret::delivery::File;
use crate::tool::KNOWN_HOSTS;
use crate::tool::PROGRAMS;

/// The variable with the socket of the agent that the wrapper selects.
pub const AGENT_VARIABLE: &str = "NIX8S_SSH_AGENT";

/// The variable with the path of the script from [`render_jump_shell`]. Nix replaces `SHELL` before it runs ssh.
pub const SHELL_VARIABLE: &str = "NIX8S_SSH_SHELL";

/// The name of the wrapper among the files of a command.
pub fn format_wrapper_path() -> String {
    format!("{PROGRAMS}/ssh")
}

/// Renders a wrapper for `ssh` that sets the mandatory options and `more` first, because the first value of an option wins
/// (`ssh_config`(5)). The wrapper is in [`PROGRAMS`], next to the file with the host keys, and runs the next `ssh` in the PATH.
///
/// The wrapper also names `ssh.keyFile`. With its own `-i`, nixos-anywhere would open the key, and wait for a passphrase
/// even if the agent has the key.
pub fn render_wrapper(ssh: &Ssh, more: &[&str]) -> File {
    let options = list_options(ssh);
    let others =
        options.iter().map(String::as_str).filter(|option| !option.starts_with("UserKnownHostsFile="));
    let key = ssh.key_file.iter().flat_map(|key| ["-i", key]);
    let words =
        format_shell_line(others.chain(more.iter().copied()).flat_map(|option| ["-o", option]).chain(key));
    let text = format!(
        r#"#!/bin/sh
own=${{0%/*}}
rest=
IFS=:
for folder in $PATH; do [ "$folder" = "$own" ] || rest=$rest:$folder; done
unset IFS
PATH=${{rest#:}}
[ -z "${AGENT_VARIABLE}" ] || set -- -o "IdentityAgent=\"${AGENT_VARIABLE}\"" "$@"
[ -z "${SHELL_VARIABLE}" ] || export SHELL="${SHELL_VARIABLE}"
exec ssh -o "UserKnownHostsFile=\"${{own%/*}}/{KNOWN_HOSTS}\"" {words} "$@"
"#
    );
    File { text: text.into(), mode: 0o755 }
}

/// Renders a shell that gives the user's agent back to the ssh for a jump host, which ssh starts with `$SHELL -c`. Since OpenSSH
/// 10.5, ssh exports its `IdentityAgent` before that, so the jump host would be offered only the deploy key.
pub fn render_jump_shell(users_agent: Option<&str>, users_shell: Option<&str>) -> File {
    let agent = users_agent
        .map(|socket| format!("export SSH_AUTH_SOCK={}\n", format_shell_line([socket])))
        .unwrap_or_default();
    let shell = format_shell_line([users_shell.unwrap_or("/bin/sh")]);
    File {
        text: format!("#!/bin/sh\n{agent}export SHELL={shell}\nexec \"$SHELL\" \"$@\"\n").into(),
        mode: 0o755,
    }
}
