//! `nix8s certs`: checks, renews and replaces certificates.

mod rotate;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::model::Role;
use nix8s_core::secret::authority::certificate::RENEWAL_MARGIN;
use nix8s_core::state::request::RequestKind;
use nix8s_core::state::request::Work;

use crate::catch_up;
use crate::context::Cx;
use crate::context::complete;
use crate::context::known_clusters;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::secrets::AuthorityExpiry;
use crate::json::secrets::CertificateExpiry;
use crate::json::secrets::CertsCheckOutput;
use crate::operations::requests;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::names::compare_naturally;
use crate::report::table;
use crate::report::table::Cell;

const EXAMPLES: &str = "\
Examples:
  nix8s certs check
  nix8s certs renew prod && nix8s apply

`apply` renews certificates 30 days before they expire, one control plane at a time.";

/// Check, renew and replace certificates
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct CertsArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Show when certificates expire; exit with 1 if a certificate expires within 30 days
    #[command(after_help = EXAMPLES)]
    Check(ClusterArgument),
    /// Make the next `apply` renew the certificates of the control planes
    #[command(after_help = EXAMPLES)]
    Renew(RenewArgs),
    Rotate(rotate::RotateArgs),
}

#[derive(Debug, clap::Args)]
struct RenewArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// Cancel the pending renewals
    #[arg(long)]
    cancel: bool,
}

/// Whose certificates.
#[derive(Debug, clap::Args)]
struct ClusterArgument {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: Option<String>,
}

/// Runs a subcommand of `nix8s certs`.
pub fn run(cx: &Cx<'_>, args: &CertsArgs) -> Result<Exit, CliError> {
    let CertsArgs { verb } = args;
    match verb {
        Verb::Check(ClusterArgument { cluster }) => check_certificates(cx, cluster.as_deref()),
        Verb::Renew(RenewArgs { of, cancel: false }) => request_renewal(cx, of.cluster.as_deref()),
        Verb::Renew(RenewArgs { of, cancel: true }) => requests::cancel_and_print(
            cx,
            &requests::list_members(cx, of.cluster.as_deref())?,
            RequestKind::Renew,
        ),
        Verb::Rotate(args) => rotate::run(cx, args),
    }
}

fn check_certificates(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Exit, CliError> {
    let (mut all, mut authorities) = (Vec::new(), Vec::new());
    catch_up::ensure_state_exists(cx, cluster)?;
    for cluster in known_clusters::open_clusters(cx, cluster)? {
        let Some(overview) = cluster.read_overview()? else { continue };
        // In a simulation, the time is that of the last observation.
        let now = if cx.global.simulate { overview.at } else { Timestamp::now() };
        authorities.extend(overview.authority_end.map(|end| (overview.cluster.clone(), end, now)));
        let ends = overview
            .machines
            .into_iter()
            .filter_map(|(name, machine)| Some((name, machine.certificates_end?, now)));
        all.extend(ends);
    }
    if all.is_empty() {
        return Err(CliError::new(
            ErrorKind::NotKnownYet,
            "no control plane has reported when its certificates expire",
        )
        .hint("Run `nix8s apply`, which reads the expiry dates from the control planes."));
    }
    all.sort_by(|(a, ..), (b, ..)| compare_naturally(a.as_str(), b.as_str()));
    match cx.out.format {
        Format::Json => {
            let machines: Vec<_> =
                all.iter().map(|(name, end, _)| CertificateExpiry { machine: name, ends: *end }).collect();
            let authorities: Vec<_> = authorities
                .iter()
                .map(|(name, end, _)| AuthorityExpiry { cluster: name, ends: *end })
                .collect();
            cx.out.print_json(&CertsCheckOutput { version: VERSION, machines, authorities });
        }
        Format::Text => {
            let row = |(name, end, now): &(nix8s_core::model::MachineName, Timestamp, Timestamp)| {
                let days = end.duration_since(*now).as_hours() / 24;
                let left = if *end < *now { "expired".to_owned() } else { format!("in {days} days") };
                vec![
                    Cell::new(name.as_str()),
                    Cell::new(end.strftime("%Y-%m-%d").to_string()),
                    Cell::new(left),
                ]
            };
            let rows: Vec<_> = all.iter().map(row).collect();
            let lines = table::render(&["MACHINE", "EXPIRES", ""], &rows, "", cx.out.paint);
            cx.out.print_data(&format!("{}\n", lines.join("\n")));
            for (cluster, end, _) in &authorities {
                let end = end.strftime("%Y-%m-%d");
                cx.out.print_data(&format!("The certificate authority of {cluster} expires on {end}.\n"));
            }
        }
    }
    let is_late = all.iter().any(|(_, end, now)| *end < *now + RENEWAL_MARGIN)
        || authorities.iter().any(|(_, end, now)| *end < *now + RENEWAL_MARGIN);
    Ok(if is_late { Exit::Failed } else { Exit::Done })
}

fn request_renewal(cx: &Cx<'_>, cluster: Option<&str>) -> Result<Exit, CliError> {
    let mut found = requests::list_members(cx, cluster)?;
    found.retain(|found| {
        found
            .overview
            .machines
            .get(&found.machine)
            .is_some_and(|machine| machine.role == Some(Role::ControlPlane))
    });
    if found.is_empty() {
        return Err(CliError::new(ErrorKind::NotKnownYet, "no control plane has been checked yet")
            .hint("Run `nix8s apply`, which reads the expiry dates from the control planes."));
    }
    requests::open_requests(cx, &found, "certs renew", &Work::Renew)?;
    for found in &found {
        requests::print_request(cx, found, "renew", "will get new certificates during the next apply");
    }
    Ok(Exit::Done)
}
