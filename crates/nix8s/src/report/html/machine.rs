//! The page of one machine: its problems, its resources, the conditions of its Node, and its recent events.

use maud::Markup;
use maud::html;
use nix8s_core::health::MachineHealth;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::Event;
use nix8s_core::value::format_age;

use super::Page;
use super::health::render_age;
use super::health::render_gauge;
use super::health::render_problems;
use super::health::render_status;
use super::live::render_live_page;
use super::navigation::Reader;
use super::parts::render_stage;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::event;
use crate::report::health;
use crate::report::status;

/// How many events are shown: `nix8s events --node` shows the others.
const EVENTS_MAX: usize = 20;

/// Renders the page of a machine that the overview has. `events` are the cluster's recent events, oldest first.
pub fn render_machine_page(
    page: &Page<'_>,
    name: &MachineName,
    events: &[Event],
    reader: Reader<'_>,
) -> String {
    let overview = page.overview;
    let (machine, health) = (&overview.machines[name], health::find_machine_health(overview, name));
    let own = events.iter().rev().filter(|it| event::find_machine(&it.what) == Some(name)).take(EVENTS_MAX);
    let own: Vec<&Event> = own.collect();
    let now = status::find_time(overview);
    let content = html! {
        header {
            h1 { (name) @if let Some(health) = health { " is " (render_status(health.status)) } }
            p.soft {
                (status::format_role(machine)) " of " a href={ "/clusters/" (overview.cluster) } { (overview.cluster) }
                @if let Some(address) = &machine.address { " at " span.mono { (address) } }
                ", as of " (status::format_date(now))
            }
            (render_age(page))
        }
        main {
            (super::adapt_commands(page, render_problems(&health::list_problems_near(overview, name))))
            @if let Some(health) = health { (render_resources(health)) }
            @if let Some(health) = health.filter(|health| !health.conditions.is_empty()) {
                h2 { "Conditions of the Node" }
                table {
                    thead { tr { th { "type" } th { "status" } th { "for" } th { "reason" } th { "message" } } }
                    tbody { @for it in &health.conditions {
                        @let is_bad = it.is_pressure() || it.kind == "Ready" && it.status != "True";
                        tr {
                            td.short { b { (it.kind) } }
                            td.short.bad[is_bad] data-is="status" { (it.status) }
                            td.short data-is="for" { @if let Some(since) = it.since { (format_age(now, since)) } }
                            td data-is="reason" { (it.reason) }
                            td data-is="message" { (it.message) }
                        }
                    } }
                }
            }
            h2 { "System" }
            table.facts { tbody {
                @for (label, text) in health.map(health::describe_parts).unwrap_or_default() { tr { th { (label) } td { (text) } } }
                @if let Some(version) = &machine.version { tr { th { "Kubernetes" } td { (version) } } }
                @if let Some(system) = &machine.system { tr { th { "system" } td.mono { (escape_controls(system.as_str())) } } }
                @if !render_stage(overview, name).0.is_empty() { tr { th { "stage" } td { (render_stage(overview, name)) } } }
            } }
            h2 { "Recent events" }
            @if own.is_empty() { p.soft { "There are none." } }
            ul.list { @for it in own { li.small { (event::render_line(it, Paint::PLAIN)) } } }
        }
    };
    render_live_page(&format!("nix8s: {name}"), reader, &content)
}

fn render_resources(machine: &MachineHealth) -> Markup {
    html! {
        @if let Some(resources) = &machine.resources {
            h2 { "Resources" }
            table.facts { tbody {
                tr { th { "load" } td { (render_gauge(resources.load_percent())) " " (health::describe_load(resources)) } }
                tr { th { "memory" } td { (render_gauge(resources.memory_percent())) " " (health::describe_memory(resources)) } }
                @for disk in &machine.disks {
                    tr { th { "disk " span.mono { (disk.path) } } td { (render_gauge(disk.percent())) " " (health::describe_disk(disk)) } }
                }
                tr { th { "uptime" } td { (health::format_uptime(resources)) } }
            } }
        }
    }
}
