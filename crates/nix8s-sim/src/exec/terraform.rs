//! Terraform and OpenTofu, which manage virtual machines by name in a simulated cloud.

use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::terraform::EXIT_CODE_CHANGES;
use nix8s_core::tool::terraform::VARIABLES_FILE;
use serde_json::json;

use super::SimExec;
use super::fail_with;
use super::reject_unknown_command;
use super::succeed_with;
use crate::world::World;

impl SimExec {
    /// Runs a Terraform command. `words` are the arguments after the program and its directory.
    pub(super) async fn run_terraform_command(&self, words: &[&str], command: &Command) -> Output {
        match words {
            ["init", ..] => {
                self.wait_random_seconds("terraform", (1, 5)).await;
                succeed_with("")
            }
            ["plan", ..] => {
                self.wait_random_seconds("terraform", (2, 10)).await;
                let variables = command.files.get(VARIABLES_FILE).map_or("", |file| file.text.expose());
                let variables: serde_json::Value = serde_json::from_str(variables).unwrap_or_default();
                let Some(machines) = variables["machines"].as_object() else {
                    return fail_with(1, "\nError: No value for required variable\n");
                };
                let names: BTreeSet<MachineName> =
                    machines.keys().filter_map(|name| name.parse().ok()).collect();
                self.shared.with_world(|w| {
                    let is_same = w.common.vms.keys().eq(names.iter());
                    w.common_mut().vms_planned = Some(names);
                    Output { status: if is_same { 0 } else { EXIT_CODE_CHANGES }, ..succeed_with("") }
                })
            }
            ["show", "-json", _] => self.shared.with_world(|w| succeed_with(render_plan(w))),
            ["apply", ..] => {
                self.wait_random_seconds("terraform", (20, 60)).await;
                self.shared.with_world(apply_plan)
            }
            ["output", .., "machines"] => self.shared.with_world(|w| {
                succeed_with(serde_json::to_string(&w.common.vms).expect("names and addresses"))
            }),
            _ => reject_unknown_command(command),
        }
    }
}

fn render_plan(world: &World) -> String {
    let planned = world.common.vms_planned.iter().flatten();
    let is_there = |name: &MachineName| world.common.vms.contains_key(name);
    let change = |name: &MachineName, does: &str| json!({ "address": format!("cloud_server.machine[\"{name}\"]"), "mode": "managed", "change": { "actions": [does] } });
    let wanted = planned.map(|name| change(name, if is_there(name) { "no-op" } else { "create" }));
    let is_gone =
        |name: &&MachineName| !world.common.vms_planned.iter().flatten().any(|wanted| wanted == *name);
    let gone = world.common.vms.keys().filter(is_gone).map(|name| change(name, "delete"));
    json!({ "resource_changes": wanted.chain(gone).collect::<Vec<_>>() }).to_string()
}

fn apply_plan(world: &mut World) -> Output {
    let Some(planned) = world.common_mut().vms_planned.take() else {
        return fail_with(1, "\nError: Saved plan is stale\n");
    };
    let there: BTreeSet<MachineName> = world.common.vms.keys().cloned().collect();
    for name in there.difference(&planned) {
        world.destroy_vm(name);
        world.common_mut().vms.remove(name);
    }
    for name in planned.difference(&there) {
        let address = world.create_vm(name);
        world.common_mut().vms.extend(address.map(|address| (name.clone(), address)));
    }
    succeed_with("")
}
