//! `nix8s operator exec`: runs a nix8s command, such as `restore`, on a cluster that the operator manages.

use std::ffi::OsString;

use crate::context::Cx;
use crate::context::access;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::global::Global;
use crate::operator::exec::Request;
use crate::operator::exec::execute_command;
use crate::operator::names::parse_resource_name;
use crate::output::Colour;
use crate::output::Format;

const EXAMPLES: &str = "\
Examples:
  nix8s operator exec prod -- restore prod --from newest
  kubectl nix8s exec -n edge prod -- recover prod --lost cp2 --lost cp3

The command runs on this computer, with the configuration, secrets and state of the cluster. The operator pauses until the command exits.";

/// Run a nix8s command on a cluster that the operator manages
#[derive(Debug, Clone, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExecArgs {
    /// The KubernetesCluster
    #[arg(value_parser = parse_resource_name)]
    cluster: String,
    /// The namespace of the KubernetesCluster [default: the kubeconfig's namespace]
    #[arg(short, long, value_name = "NAME", value_parser = parse_resource_name)]
    namespace: Option<String>,
    /// The operator's default Git repository, for a cluster that does not set a repository
    #[arg(long, value_name = "URL")]
    default_git_repo: Option<String>,
    /// The command, without `nix8s`
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

/// Checks the flags, and runs the command.
pub fn run(cx: &Cx<'_>, args: &ExecArgs) -> Result<Exit, CliError> {
    access::refuse_simulated(cx, "operator exec")?;
    if find_subcommand(&args.command).is_some_and(|name| name == "reset") {
        let message = "`reset` cannot run through `operator exec`, because the state that `reset` moves aside would be lost";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    let Global { output, color, verbose, ask_sudo_password, .. } = *cx.global;
    if output != Format::Text || color != Colour::Auto || verbose || ask_sudo_password {
        return Err(CliError::new(ErrorKind::Usage, "flags before `--` are not passed to the command")
            .hint("Put --output, --color, --verbose and --ask-sudo-password after `--`."));
    }
    let ExecArgs { cluster, namespace, default_git_repo, command } = args.clone();
    execute_command(cx, &Request { cluster, namespace, default_git_repo, command })
}

/// Returns the name of the nix8s command in `words`, which may begin with global flags and their values.
fn find_subcommand(words: &[OsString]) -> Option<String> {
    let parser = clap::Command::new("nix8s").no_binary_name(true).allow_external_subcommands(true);
    let matches = <Global as clap::Args>::augment_args(parser).try_get_matches_from(words).ok()?;
    matches.subcommand_name().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_of_a_global_flag_is_not_mistaken_for_the_command() {
        let find = |line: &str| find_subcommand(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        assert_eq!(find("-o json reset prod").as_deref(), Some("reset"));
        assert_eq!(find("--state-dir reset status").as_deref(), Some("status"));
        assert_eq!(find("exec prod -- kubeadm reset").as_deref(), Some("exec"));
    }
}
