//! colmena 0.4 and newer: builds and deploys the systems of a flake.

use std::time::Duration;

use super::Command;
use super::FILES;
use super::SHORT_TIMEOUT;
use crate::model::Ssh;

/// Asks for the version.
pub fn print_version() -> Command {
    Command::local(["colmena", "--version"], SHORT_TIMEOUT)
}

/// Runs a colmena verb on the hive of a flake, with the user's `args`. `version` is the output of [`print_version`].
pub fn run_on_hive(version: &str, flake: &str, verb: &str, machines: &[String], args: &[String]) -> Command {
    // colmena reads a flake by a path outside of it, which Nix since 2.21 only allows with this flag (colmena#202).
    let mut argv = vec!["colmena".to_owned(), "--impure".to_owned()];
    // From 0.5 on, colmena looks for a different flake output, which needs colmena itself as an input.
    if !version.split_whitespace().any(|word| word.starts_with("0.4.")) {
        argv.push("--legacy-flake-eval".to_owned());
    }
    argv.extend([verb.to_owned(), "--config".to_owned(), format!("{flake}/flake.nix")]);
    // A flake has the machines of all clusters.
    if parse_selection(args).is_none() {
        argv.extend(["--on".to_owned(), machines.join(",")]);
    }
    argv.extend(args.iter().cloned());
    Command::local(argv, Duration::from_secs(24 * 3600))
}

/// The names, patterns or tags that `--on` selects in the user's arguments.
pub fn parse_selection(args: &[String]) -> Option<Vec<&str>> {
    let at = args.iter().position(|arg| arg == "--on" || arg.starts_with("--on="))?;
    let list = args[at].strip_prefix("--on=").or(args.get(at + 1).map(String::as_str));
    Some(list.unwrap_or_default().split(',').collect())
}

/// The variable that names the file of [`render_ssh_config`].
pub const SSH_CONFIG: &str = "SSH_CONFIG_FILE";

/// How colmena's ssh reaches a machine.
#[derive(Debug)]
pub struct Login<'a> {
    /// The machine's SSH settings.
    pub ssh: &'a Ssh,
    /// The directory with the machine's `known_hosts` file.
    pub files: String,
    /// The socket of the agent with the deploy key, if the machine accepts that key.
    pub agent: Option<String>,
}

/// Renders an OpenSSH configuration with which colmena logs in as nix8s does. The user's own configuration applies to everything
/// else.
pub fn render_ssh_config(logins: &[Login<'_>], project: &str) -> String {
    let whole =
        |key: &String| if key.starts_with(['/', '~']) { key.clone() } else { format!("{project}/{key}") };
    let mut lines = Vec::new();
    for Login { ssh, files, agent } in logins {
        let Some(host) = &ssh.host else { continue };
        lines.push(format!("Host {host}"));
        lines.extend(super::ssh::list_options(ssh).iter().map(|option| option.replace(FILES, files)));
        lines.extend(ssh.key_file.iter().map(|key| format!("IdentityFile=\"{}\"", whole(key))));
        lines.extend(agent.iter().flat_map(|socket| super::ssh::list_agent_options(socket)));
    }
    lines.push("Match all\nInclude ~/.ssh/config /etc/ssh/ssh_config\n".to_owned());
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_are_selected_in_either_form() {
        let of = |args: &str| {
            parse_selection(&args.split(' ').map(str::to_owned).collect::<Vec<_>>()).map(|all| all.join(" "))
        };
        assert_eq!(of("--reboot --on a,b boot").as_deref(), Some("a b"));
        assert_eq!(of("--on=@web").as_deref(), Some("@web"));
        assert_eq!(of("boot"), None);
    }

    #[test]
    fn each_version_gets_the_flags_that_it_needs() {
        let argv =
            |version: &str| run_on_hive(version, "/f", "apply", &["a".to_owned(), "b".to_owned()], &[]).argv;
        let old = argv("Colmena 0.4.0\n");
        assert_eq!(old, ["colmena", "--impure", "apply", "--config", "/f/flake.nix", "--on", "a,b"]);
        assert_eq!(argv("Colmena 0.5.0-pre\n")[2], "--legacy-flake-eval");
    }
}
