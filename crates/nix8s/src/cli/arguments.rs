//! The command line: the list of commands.

use clap::Parser;
use clap::Subcommand;

use crate::commands;
use crate::global::Global;

const EXAMPLES: &str = "\
Examples:
  nix8s validate                        check ./nix8s.yaml for problems
  nix8s plan --simulate                 show the plan for simulated machines
  nix8s apply --simulate --faults many  apply the plan, with injected faults
  nix8s rehearse --runs 100             simulate the next apply 100 times
  nix8s status --simulate               show the state of the machines

Exit codes:
    0  success
    1  failed, or did not converge
    2  changes are pending (plan --detailed-exitcode)
    3  the configuration has errors
    4  refused by a lock, a missing approval, a policy or a safety rule
    5  a required program is missing or too old
    6  a machine was rolled back
   64  invalid command line
  130  interrupted";

/// From bare metal to a Ready Kubernetes cluster on NixOS, with one declarative configuration.
#[derive(Debug, Parser)]
#[command(name = "nix8s", version, after_help = EXAMPLES, max_term_width = 110, infer_long_args = false)]
#[command(disable_help_subcommand = true, subcommand_required = true, arg_required_else_help = false)]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

/// The verbs.
#[derive(Debug, Subcommand)]
pub enum Command {
    Init(commands::init::InitArgs),
    Validate(commands::validate::ValidateArgs),
    Doctor(commands::doctor::DoctorArgs),
    Config(commands::config::ConfigArgs),
    Plan(commands::plan::PlanArgs),
    Apply(commands::apply::ApplyArgs),
    Rehearse(commands::rehearse::RehearseArgs),
    Simulate(commands::simulate::SimulateArgs),
    Run(commands::run::RunArgs),
    Status(commands::status::StatusArgs),
    Events(commands::events::EventsArgs),
    Monitoring(commands::monitoring::MonitoringArgs),
    Report(commands::report::ReportArgs),
    Graph(commands::graph::GraphArgs),
    Explain(commands::explain::ExplainArgs),
    Node(commands::node::NodeArgs),
    #[command(alias = "restart")]
    Reboot(commands::reboot::RebootArgs),
    Rollback(commands::rollback::RollbackArgs),
    Shutdown(commands::shutdown::ShutdownArgs),
    Start(commands::shutdown::StartArgs),
    Pxe(commands::pxe::PxeArgs),
    Discover(commands::discover::DiscoverArgs),
    Lima(commands::lima::LimaArgs),
    Iso(commands::iso::IsoArgs),
    Hive(commands::hive::HiveArgs),
    Ssh(commands::ssh::SshArgs),
    Exec(commands::exec::ExecArgs),
    Logs(commands::logs::LogsArgs),
    Kubeconfig(commands::kubeconfig::KubeconfigArgs),
    Objects(commands::objects::ObjectsArgs),
    Images(commands::images::ImagesArgs),
    Bundle(commands::bundle::BundleArgs),
    Operator(commands::operator::OperatorArgs),
    Secrets(commands::secrets::SecretsArgs),
    Backup(commands::backup::BackupArgs),
    Restore(commands::restore::RestoreArgs),
    Recover(commands::recover::RecoverArgs),
    Certs(commands::certs::CertsArgs),
    Reset(commands::reset::ResetArgs),
    Destroy(commands::destroy::DestroyArgs),
    /// Update the versions of nixpkgs and disko in the nix8s.lock of a YAML project
    Update(commands::update::UpdateArgs),
    State(commands::state::StateArgs),
    Support(commands::support::SupportArgs),
    Completions(commands::completions::CompletionsArgs),
    Man(commands::man::ManArgs),
    Version(commands::version::VersionArgs),
    #[command(hide = true)]
    OnNode(nix8s_node::OnNodeArgs),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    fn all_commands() -> Vec<clap::Command> {
        let mut all = vec![Cli::command()];
        let mut next = 0;
        while let Some(command) = all.get(next) {
            let below: Vec<_> =
                command.get_subcommands().filter(|it| it.get_name() != "on-node").cloned().collect();
            all.extend(below);
            next += 1;
        }
        all
    }

    fn examples(command: &clap::Command) -> String {
        command.get_after_help().map(ToString::to_string).unwrap_or_default()
    }

    #[test]
    fn every_command_has_an_example() {
        for command in all_commands() {
            assert!(examples(&command).contains("Example"), "{} has no example", command.get_name());
        }
    }

    /// clap wraps longer lines, which breaks the columns. Sentences are on one line each, and wrap well.
    #[test]
    fn examples_fit_a_terminal_of_80_columns() {
        for command in all_commands() {
            for line in examples(&command).lines().filter(|line| line.starts_with(' ')) {
                assert!(line.chars().count() <= 80, "{}: {line}", command.get_name());
            }
        }
    }
}
