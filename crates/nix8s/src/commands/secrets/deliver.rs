//! `nix8s secrets deliver`: copies new keys and tokens to the machines, and then deletes the previous values.

use std::collections::BTreeSet;

use nix8s_core::model::Cluster;
use nix8s_core::model::approval::Risk;
use nix8s_core::secret::Secret;
use nix8s_core::secret::is_key;
use nix8s_core::secret::procedure::Credentials;
use nix8s_core::secret::rotation_plan;
use nix8s_engine::procedure::Request;

use super::ClusterArgument;
use super::describe_deleted_values;
use super::format_next_steps;
use super::list_secret_names;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::secrets::DeliveryOutput;
use crate::json::secrets::DeliveryPlanOutput;
use crate::output::Format;
use crate::procedures;
use crate::procedures::Delivery;
use crate::procedures::Order;
use crate::report::json::VERSION;
use crate::report::words::format_sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s secrets rotate --only deploy-key && nix8s secrets deliver
  nix8s secrets rotate --only host-key/prod-w1 && nix8s secrets deliver --yes
  nix8s secrets deliver --plan           only show what would be done

k3s reads its tokens only at startup, so nix8s restarts k3s on one machine at a time, control planes first. Pods keep running. If the \
command is interrupted, run it again. The previous key stays valid until a machine has the new key.";

/// Deliver changed keys and tokens to the machines, and delete the previous values
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct DeliverArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// Only show what would be done, and why
    #[arg(long)]
    plan: bool,
    /// Do not ask for confirmation
    #[arg(long, conflicts_with = "plan")]
    yes: bool,
    /// Abandon an unfinished token delivery, so that `apply` can run again; nothing is undone
    #[arg(long, conflicts_with = "plan")]
    cancel: bool,
}

/// Delivers the new keys and tokens.
pub fn run(cx: &Cx<'_>, args: &DeliverArgs) -> Result<Exit, CliError> {
    let DeliverArgs { of, plan, yes, cancel } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, of.cluster.as_deref())?;
    let confirm = |risk| {
        confirmation::confirm_plan(
            cx.out,
            confirmation::choose_approver(*yes),
            risk,
            "`--yes` delivers the secrets without asking.",
        )
    };
    if *cancel {
        cx.out.print_message(
            "A k3s server that has not received the new token cannot restart until you repeat the delivery.",
        );
        confirm(Risk::None)?;
        let name = cluster.name.to_string();
        return Order::new(cx, cluster, Request::Cancel(Credentials::Tokens)).confirm_and_run(Some(&name));
    }
    let (changed, supplies) = procedures::open_delivery_supplies(cx, &cluster)?;
    if *plan {
        print_plan(cx, &cluster, &changed);
        return Ok(Exit::Done);
    }
    procedures::ensure_secrets_are_writable(cx, &cluster)?;
    if cx.out.format == Format::Text {
        print_plan(cx, &cluster, &changed);
    } else if !*yes {
        // The result is the only JSON document, so the plan for the question goes to stderr.
        cx.out.print_message(
            format_next_steps(&rotation_plan::list_consequences(&cluster, &changed)).trim_end(),
        );
    }
    confirm(if changed.iter().all(is_key) { Risk::None } else { Risk::Interrupts })?;
    let order = Order { cx, cluster, request: Request::DeliverSecrets, supplies };
    let delivery = procedures::deliver_secrets(&order)?;
    print_result(cx, &order.cluster, &delivery);
    delivery.error.map_or(Ok(Exit::Done), Err)
}

/// Prints the planned steps.
fn print_plan(cx: &Cx<'_>, cluster: &Cluster, changed: &BTreeSet<Secret>) {
    let follows = rotation_plan::list_consequences(cluster, changed);
    if cx.out.format == Format::Json {
        return cx.out.print_json(&DeliveryPlanOutput {
            version: VERSION,
            file: &cluster.secrets.file,
            changed: list_secret_names(changed),
            follows: &follows,
        });
    }
    let why = match changed.len() {
        0 => "No secret has changed. Machines get their current keys again:".to_owned(),
        1 => format!(
            "{} has a new value, which some machines may not have yet:",
            format_sentence_list(&list_secret_names(changed))
        ),
        _ => format!(
            "{} have new values, which some machines may not have yet:",
            format_sentence_list(&list_secret_names(changed))
        ),
    };
    cx.out.print_data(&format!("{why}\n{}", format_next_steps(&follows)));
}

fn print_result(cx: &Cx<'_>, cluster: &Cluster, delivery: &Delivery) {
    let Delivery { reached, completed, failed, plan, .. } = delivery;
    match cx.out.format {
        Format::Json => cx.out.print_json(&DeliveryOutput {
            version: VERSION,
            file: &cluster.secrets.file,
            machines: reached,
            forgotten: list_secret_names(completed),
            failed,
            steps: &plan.steps,
        }),
        Format::Text => {
            let reached: Vec<String> = reached.iter().map(ToString::to_string).collect();
            let mut text = String::new();
            if !reached.is_empty() {
                text.push_str(&format!("Delivered to {}.\n", format_sentence_list(&reached)));
            }
            text.push_str(&describe_deleted_values(completed));
            cx.out.print_data(&text);
        }
    }
}
