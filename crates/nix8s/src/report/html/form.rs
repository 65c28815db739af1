//! Pages with forms: the login, and the approval of a new machine, which shows the new configuration file first.

use maud::Markup;
use maud::html;
use nix8s_boot::reports::AcceptedReport;
use nix8s_core::model::MacAddr;

use super::render_document;
use super::render_prose;
use crate::output::escape_controls;
use crate::report::html::navigation::Reader;
use crate::report::html::navigation::render_bar;
use crate::report::names::pluralise;
use crate::report::status;

/// Why login is refused: the password would cross the network unencrypted.
pub struct InsecureConnection {
    /// The server's port, for an SSH tunnel.
    pub port: u16,
}

/// The data for the login page.
pub struct Login<'a> {
    /// The new machine to approve after login.
    pub card: Option<MacAddr>,
    /// The path of the password file.
    pub place: &'a str,
    /// Set if login is not possible from this address.
    pub refused: Option<InsecureConnection>,
    /// Whether a wrong password was entered.
    pub is_wrong: bool,
}

/// The login page.
pub fn render_login(login: &Login<'_>) -> String {
    let Login { card, place, refused, is_wrong } = login;
    let body = html! {
        (render_bar(Reader::Anyone))
        main.narrow {
            h1 { "Log in" }
            @if let Some(InsecureConnection { port }) = refused {
                p.notice.warn-edge { "The password would cross the network where others can read it, so it is not asked for here." }
                p { "On this device, run" }
                pre { "ssh -L " (port) ":127.0.0.1:" (port) " USER@SERVER" }
                p { "and open " code { "http://127.0.0.1:" (port) "/" } ". A web server with HTTPS on the same computer works as well." }
            } @else {
                @if *is_wrong { p.notice.bad-edge role="alert" { "That is not the password." } }
                form.fields method="post" action="/login" {
                    @if let Some(card) = card { input type="hidden" name="card" value=(card); }
                    label for="password" { "Password" }
                    input #password type="password" name="password" autocomplete="current-password" required autofocus;
                    button { "Log in" }
                }
                p.soft.small { "The password is in " code { (place) } " on the computer that runs nix8s." }
            }
        }
    };
    render_document("nix8s: log in", &html! {}, &body)
}

/// The values in the form for a new machine, and the options to choose from.
#[derive(Debug, Default)]
pub struct Choices {
    /// The machine's name.
    pub name: String,
    /// The machine's IP address.
    pub ip: String,
    /// The selected cluster.
    pub cluster: String,
    /// All clusters.
    pub clusters: Vec<String>,
    /// The selected template; empty if none is selected.
    pub template: String,
    /// All templates.
    pub templates: Vec<String>,
}

/// The effect of approving a machine.
pub enum Change {
    /// A file would be created.
    Written {
        /// The file's path.
        path: String,
        /// The file's content.
        text: String,
        /// The digest of the content, so that only this text can be approved.
        digest: String,
        /// What the user has to do afterwards.
        next: Vec<String>,
    },
    /// A value is missing or invalid. The variant holds the error messages.
    Wrong(Vec<String>),
}

/// The data for the page about a new machine.
pub struct Approval<'a> {
    /// The machine's report.
    pub found: &'a AcceptedReport,
    /// The values in the form.
    pub choices: Choices,
    /// The effect of approving the machine with these values.
    pub change: Change,
    /// The CSRF token.
    pub form: &'a str,
    /// A message for the user.
    pub notice: Option<String>,
}

/// The page about a new machine.
pub fn render_approval(approval: &Approval<'_>) -> String {
    let Approval { found, choices, change, form, notice } = approval;
    let action = format!("/approve/{}", found.mac);
    let body = html! {
        (render_bar(Reader::LoggedIn(form)))
        main {
            h1 { (describe_hardware(found)) }
            @if let Some(notice) = notice { p.notice.warn-edge { (notice) } }
            (render_hardware(found))
            h2 { "Configuration" }
            form.fields method="get" action=(action) {
                (render_text_field("name", "Name", &choices.name))
                (render_text_field("ip", "Address", &choices.ip))
                @if choices.clusters.len() > 1 { (render_select("cluster", "Cluster", &choices.cluster, &choices.clusters)) }
                (render_select("template", "Template", &choices.template, &choices.templates))
                button.plain { "Show the change" }
            }
            h2 { "The change" }
            @match change {
                Change::Written { path, text, digest, next } => {
                    p { "A new file, " code { (path) } ":" }
                    (render_added_lines(text))
                    @for next in next { p.notice.warn-edge { "After approving: " (render_prose(next)) } }
                    form.fields method="post" action=(action) {
                        input type="hidden" name="form" value=(form);
                        input type="hidden" name="seen" value=(digest);
                        @for (name, value) in [("name", &choices.name), ("ip", &choices.ip), ("cluster", &choices.cluster), ("template", &choices.template)] {
                            input type="hidden" name=(name) value=(value);
                        }
                        button #approve { "Approve" }
                    }
                    p.soft.small { "nix8s looks at its disks before it installs anything. Erasing existing data needs a separate approval." }
                },
                Change::Wrong(lines) => {
                    @for line in lines { p.notice.warn-edge.lines { (render_prose(line)) } }
                },
            }
        }
    };
    render_document(&format!("nix8s: approve {}", found.mac), &html! {}, &body)
}

/// A page with an error message.
pub fn render_problem(title: &str, lines: &[String], reader: Reader<'_>) -> String {
    let body = html! {
        (render_bar(reader))
        main.narrow {
            h1 { (title) }
            @for line in lines { p.lines { (render_prose(line)) } }
            p { a href="/" { "Back" } }
        }
    };
    render_document(&format!("nix8s: {title}"), &html! {}, &body)
}

/// Returns the vendor and the product name of a machine, or its MAC address if both are empty.
pub fn describe_hardware(found: &AcceptedReport) -> String {
    let hardware = &found.report.hardware;
    let name = format!("{} {}", escape_controls(&hardware.vendor), escape_controls(&hardware.product));
    if name.trim().is_empty() { found.mac.to_string() } else { name.trim().to_owned() }
}

fn render_hardware(found: &AcceptedReport) -> Markup {
    let it = &found.report.hardware;
    let gigabytes = |bytes: u64| format!("{} GB", bytes / 1_000_000_000);
    let row = |name: &str, value: &Markup| html! { tr { th scope="row" { (name) } td { (value) } } };
    html! {
        table.facts {
            tbody {
                (row("card", &html! { span.mono { (found.mac) } " at " span.mono { (found.ip) } }))
                (row("processor", &html! {
                    (escape_controls(&it.cpu.model)) ", " (pluralise(it.cpu.cores, "core")) ", " (pluralise(it.cpu.threads, "thread"))
                }))
                (row("memory", &html! { (it.memory_gb()) " GB" }))
                (row("disks", &html! {
                    @if it.disks.is_empty() { "none" }
                    @for disk in &it.disks {
                        div {
                            (gigabytes(disk.size)) " " (escape_controls(&disk.model)) " "
                            span.soft.mono { (escape_controls(disk.by_id.first().unwrap_or(&disk.device))) }
                        }
                    }
                }))
                (row("network", &html! {
                    @for nic in &it.nics {
                        div {
                            span.mono { (escape_controls(&nic.name)) " " (escape_controls(&nic.mac)) }
                            @if let Some(speed) = nic.speed { ", " (speed) " Mbit/s" } @else if !nic.link { ", no link" }
                        }
                    }
                }))
                @if !it.gpus.is_empty() {
                    (row("GPU", &html! { @for gpu in &it.gpus { div { (escape_controls(&gpu.vendor)) " " (escape_controls(&gpu.device)) } } }))
                }
                @if !it.serial.is_empty() { (row("serial number", &html! { (escape_controls(&it.serial)) })) }
                (row("reported", &html! { (status::format_date(found.at)) }))
            }
        }
    }
}

/// Renders text as the added lines of a diff.
fn render_added_lines(text: &str) -> Markup {
    html! { pre.diff { @for line in text.lines() { ins { "+ " (escape_controls(line)) } } } }
}

fn render_text_field(name: &str, label: &str, value: &str) -> Markup {
    html! {
        label for=(name) { (label) }
        input id=(name) name=(name) value=(value) autocomplete="off" autocapitalize="none" spellcheck="false";
    }
}

fn render_select(name: &str, label: &str, value: &str, all: &[String]) -> Markup {
    html! {
        label for=(name) { (label) }
        select id=(name) name=(name) {
            @if value.is_empty() { option value="" selected { "choose one" } }
            @for one in all { option value=(one) selected[one == value] { (one) } }
        }
    }
}
