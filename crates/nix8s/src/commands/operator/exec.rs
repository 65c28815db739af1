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

The command runs on this computer, with the configuration, secrets and state of the cluster. The operator pauses meanwhile.";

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
    if args
        .command
        .iter()
        .find(|word| !word.as_encoded_bytes().starts_with(b"-"))
        .is_some_and(|word| word == "reset")
    {
        let message =
            "`reset` is not possible with `operator exec`: the state that it moves aside would not be kept";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    let Global { output, color, verbose, ask_sudo_password, .. } = *cx.global;
    if output != Format::Text || color != Colour::Auto || verbose || ask_sudo_password {
        return Err(CliError::new(ErrorKind::Usage, "flags before `--` do not reach the command")
            .hint("Put --output, --color, --verbose and --ask-sudo-password after `--`."));
    }
    let ExecArgs { cluster, namespace, default_git_repo, command } = args.clone();
    execute_command(cx, &Request { cluster, namespace, default_git_repo, command })
}
