//! `nix8s monitoring`: alerts for Prometheus and a dashboard for Grafana, for the metrics of `nix8s run` and of the operator.

use nix8s_core::config::export::yaml;
use nix8s_core::objects::monitoring;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::output::Format;

const EXAMPLES: &str = "\
Examples:
  nix8s monitoring alerts > alerts.yaml        for Prometheus's rule_files
  nix8s monitoring dashboard > dashboard.json  for import into Grafana
  nix8s monitoring alerts --resource | kubectl apply -f -";

/// Print alerts for Prometheus, or a dashboard for Grafana
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct MonitoringArgs {
    /// What to print
    what: MonitoringFile,
    /// Print a Kubernetes resource: a PrometheusRule, or a ConfigMap for Grafana's sidecar
    #[arg(long)]
    resource: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum MonitoringFile {
    /// Alerting rules for Prometheus
    Alerts,
    /// A dashboard for Grafana
    Dashboard,
}

/// Prints the alert rules or the dashboard.
pub fn run(cx: &Cx<'_>, args: &MonitoringArgs) -> Result<Exit, CliError> {
    let value = match (args.what, args.resource) {
        (MonitoringFile::Alerts, false) => monitoring::build_rules(),
        (MonitoringFile::Alerts, true) => monitoring::build_rules_resource(),
        (MonitoringFile::Dashboard, false) => monitoring::build_dashboard(),
        (MonitoringFile::Dashboard, true) => monitoring::build_dashboard_resource(),
    };
    // Grafana imports JSON only.
    if cx.out.format == Format::Json || (args.what == MonitoringFile::Dashboard && !args.resource) {
        cx.out.print_external_json(&value);
    } else {
        cx.out.print_data(&yaml::render(&value));
    }
    Ok(Exit::Done)
}
