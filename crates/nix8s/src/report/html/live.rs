//! The self-updating pages of a running server: all clusters, the machines that boot over the network, and new machines that wait
//! for approval.

use jiff::Timestamp;
use maud::Markup;
use maud::html;
use nix8s_boot::reports::AcceptedReport;
use nix8s_core::model::MacAddr;

use super::Page;
use super::parts;
use super::render_cluster;
use super::render_document;
use super::render_heading;
use super::render_history;
use super::render_state;
use crate::report::html::navigation::Reader;
use crate::report::html::navigation::render_bar;
use crate::report::names::pluralise;
use crate::report::status;

/// The script that updates the page.
pub const SCRIPT: &str = include_str!("live.js");

/// How many machines are shown at once. If there are more, those that boot from their own disks are folded.
const MACHINES_MAX: usize = 12;

/// How many unknown machines are shown: anyone on the network can make up more.
pub const UNKNOWN_MAX: usize = 100;

/// The data for the start page.
pub struct Home<'a> {
    /// The user who views the page.
    pub reader: Reader<'a>,
    /// A message about the last action.
    pub notice: Option<String>,
    /// Clusters that have been observed.
    pub clusters: Vec<Page<'a>>,
    /// The names of the clusters that have not been observed yet.
    pub unseen: Vec<String>,
    /// Unconfigured machines that have reported, with the templates that rules assign.
    pub found: Vec<(&'a AcceptedReport, Option<String>)>,
    /// Machines that boot over the network.
    pub boots: Vec<BootingMachine>,
    /// Errors from reading the data.
    pub wrong: Vec<String>,
}

/// A machine that boots over the network.
pub struct BootingMachine {
    /// The machine's name, if the machine is configured.
    pub name: Option<String>,
    /// The machine's MAC address.
    pub mac: MacAddr,
    /// What the machine will boot next.
    pub boots: String,
    /// Whether the machine boots from its own disk.
    pub is_own_disk: bool,
    /// Why the machine gets this boot target.
    pub why: String,
    /// The time of the machine's last boot request, and the server's response.
    pub asked: Option<(Timestamp, String)>,
}

/// The start page.
pub fn render_home(home: &Home<'_>) -> String {
    let Home { reader, notice, clusters, unseen, found, boots, wrong } = home;
    let title = match clusters.as_slice() {
        [one] if unseen.is_empty() => format!("nix8s: {}", one.overview.cluster),
        _ => "nix8s".to_owned(),
    };
    let content = html! {
        @if let Some(notice) = notice { p.notice.good-edge role="status" { (super::render_prose(notice)) } }
        @for wrong in wrong { p.notice.bad-edge { (super::render_prose(wrong)) } }
        @if let [one] = clusters.as_slice() { header { (render_heading(one)) } }
        main {
            (render_new_machines(found, *reader))
            @for name in unseen {
                h2 { (name) }
                p.soft { "It has not been checked yet: " code { "nix8s apply" } " installs it." }
            }
            @match clusters.as_slice() {
                [one] => { (render_cluster_details(one, boots)) },
                several => {
                    (render_network_boot(boots))
                    @for page in several { (render_cluster_summary(page)) }
                },
            }
        }
    };
    render_live_page(&title, *reader, &content)
}

/// The page of a single cluster.
pub fn render_cluster_page(page: &Page<'_>, reader: Reader<'_>) -> String {
    let content = html! {
        header { (render_heading(page)) }
        main { (render_cluster(page)) }
    };
    render_live_page(&format!("nix8s: {}", page.overview.cluster), reader, &content)
}

/// A page whose content updates itself.
pub fn render_live_page(title: &str, reader: Reader<'_>, content: &Markup) -> String {
    let head = html! {
        script src="/live.js" defer {}
        noscript { meta http-equiv="refresh" content="15"; }
    };
    let body = html! {
        (render_bar(reader))
        p.notice.bad-edge #lost hidden { "The server does not answer, so this page may be out of date." }
        div #live { (content) }
    };
    render_document(title, &head, &body)
}

fn render_cluster_details(page: &Page<'_>, boots: &[BootingMachine]) -> Markup {
    html! {
        (render_state(page))
        (parts::render_plan(page.overview, page.plan))
        (render_network_boot(boots))
        (super::adapt_commands(page, render_history(page.runs)))
    }
}

/// Renders a cluster's state and its last run, for a page with several clusters.
fn render_cluster_summary(page: &Page<'_>) -> Markup {
    let last = page.runs.iter().rposition(|run| !run.is_between).unwrap_or(0);
    html! {
        section.cluster {
            (render_heading(page))
            (render_state(page))
            (render_history(page.runs.get(last..).unwrap_or_default()))
            p { a href={ "/clusters/" (page.overview.cluster) } { "Its plan and its recent runs" } }
        }
    }
}

/// Renders the list of new machines that wait for approval.
fn render_new_machines(found: &[(&AcceptedReport, Option<String>)], reader: Reader<'_>) -> Markup {
    html! {
        @if !found.is_empty() {
            h2 { "New machines" }
            ul.list {
                @for (found, template) in found.iter().take(UNKNOWN_MAX) {
                    @let name = super::form::describe_hardware(found);
                    li.warn-edge {
                        b { (name) } ": " (found.report.hardware)
                        div.soft.small {
                            span.mono { (found.mac) } " at " span.mono { (found.ip) } ", reported " (status::format_date(found.at)) ". "
                            @match template {
                                Some(template) => { "The discovery rules assign the template " code { (template) } "." },
                                None => { "No rule assigns a template to it." },
                            }
                            @if found.report.is_installed { " Its disk has a system of nix8s, which it boots." }
                        }
                        @match reader {
                            Reader::Anyone => {
                                a.button href={ "/login?card=" (found.mac) } { "Log in to approve" }
                            },
                            Reader::LoggedIn(_) => {
                                a.button href={ "/approve/" (found.mac) } { "Look at it and approve" }
                            },
                        }
                    }
                }
            }
            @if found.len() > UNKNOWN_MAX {
                p.soft { "And " (found.len() - UNKNOWN_MAX) " more: " code { "nix8s discover" } " lists all." }
            }
        }
    }
}

/// What machines boot, and their last requests. If there are many, those that boot from their own disks are folded.
fn render_network_boot(boots: &[BootingMachine]) -> Markup {
    let (first, rest): (Vec<&BootingMachine>, Vec<&BootingMachine>) =
        boots.iter().partition(|it| !it.is_own_disk || boots.len() <= MACHINES_MAX);
    html! {
        @if !boots.is_empty() {
            h2 { "Network boot" }
            (render_boot_table(&first))
            @if !rest.is_empty() {
                details data-is="boots" {
                    summary { "From their own disks: " (pluralise(rest.len(), "machine")) }
                    (render_boot_table(&rest))
                }
            }
        }
    }
}

fn render_boot_table(boots: &[&BootingMachine]) -> Markup {
    html! {
        @if !boots.is_empty() {
            table {
                thead { tr { th { "machine" } th { "card" } th { "boots" } th { "because" } th { "last asked" } } }
                tbody {
                    @for BootingMachine { name, mac, boots, is_own_disk: _, why, asked } in boots {
                        tr {
                            td { b { (name.as_deref().unwrap_or("unknown")) } }
                            td.mono.short data-is="card" { (mac) }
                            td data-is="boots" { (boots) }
                            td data-is="because" { (super::render_prose(why)) }
                            td data-is="last asked" {
                                @match asked {
                                    Some((at, got)) => { (status::format_date(*at)) ", got " (super::render_prose(got)) },
                                    None => span.soft { "not yet" },
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}
