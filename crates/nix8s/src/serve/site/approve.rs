//! Approval of a new machine. The page shows the new configuration file first, and only that text is written.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Form;
use axum::extract::Path;
use axum::extract::Query;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::StatusCode;
use axum::response::Html;
use axum::response::IntoResponse;
use axum::response::Redirect;
use axum::response::Response;
use axum_extra::extract::CookieJar;
use nix8s_boot::reports::AcceptedReport;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MemberName;
use nix8s_core::value::digest::sha256;
use serde::Deserialize;

use crate::context::Cx;
use crate::context::project;
use crate::context::sources;
use crate::error;
use crate::error::CliError;
use crate::netboot::new_member;
use crate::netboot::new_member::Draft;
use crate::netboot::new_member::MemberRequest;
use crate::netboot::reports;
use crate::report::html::form;
use crate::report::html::form::Approval;
use crate::report::html::form::Change;
use crate::report::html::form::Choices;
use crate::report::html::navigation::Reader;
use crate::serve::login;
use crate::serve::site;
use crate::serve::site::Site;

/// The values in the form. Empty values are derived from the configuration and the machine.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct FormValues {
    name: String,
    ip: String,
    cluster: String,
    template: String,
}

/// A submitted approval.
#[derive(Debug, Deserialize)]
pub struct SubmittedApproval {
    /// The CSRF token.
    form: String,
    /// The digest of the text that was shown.
    seen: String,
    name: String,
    ip: String,
    cluster: String,
    template: String,
}

/// Shows a new machine, and the configuration file that approving it would create.
pub async fn get_approval(
    State(site): State<Arc<Site>>,
    jar: CookieJar,
    Path(mac): Path<MacAddr>,
    Query(chosen): Query<FormValues>,
) -> Response {
    let Some(form) = site.find_csrf_token(&jar) else {
        return Redirect::to(&format!("/login?card={mac}")).into_response();
    };
    site::run_blocking(&site, move |site, cx| {
        Html(render_page(site, cx, &ApprovalRequest { mac, chosen, form }, None))
    })
    .await
}

/// Writes the file that was shown.
pub async fn post_approval(
    State(site): State<Arc<Site>>,
    jar: CookieJar,
    headers: HeaderMap,
    Path(mac): Path<MacAddr>,
    Form(approved): Form<SubmittedApproval>,
) -> Response {
    let SubmittedApproval { form, seen, name, ip, cluster, template } = approved;
    if site.find_csrf_token(&jar).as_ref() != Some(&form) || !login::is_same_origin(&headers) {
        let lines = ["Log in again: this form is from an earlier login or another page.".to_owned()];
        return (StatusCode::FORBIDDEN, Html(form::render_problem("Not approved", &lines, Reader::Anyone)))
            .into_response();
    }
    let asked = ApprovalRequest { mac, chosen: FormValues { name, ip, cluster, template }, form };
    let done = site::run_blocking(&site, move |site, cx| {
        let notice = match write_if_unchanged(site, cx, &asked, &seen) {
            Ok(Some(name)) => return Redirect::to(&format!("/?approved={name}")).into_response(),
            Ok(None) => {
                "The configuration has changed. Review the updated file before you approve.".to_owned()
            }
            Err(error) => error.to_string(),
        };
        Html(render_page(site, cx, &asked, Some(notice))).into_response()
    });
    done.await
}

/// A machine, the values in its form, and the CSRF token of the login.
struct ApprovalRequest {
    mac: MacAddr,
    chosen: FormValues,
    form: String,
}

/// Writes the file if its text is the one that was shown, and returns the machine's name.
fn write_if_unchanged(
    site: &Site,
    cx: &Cx<'_>,
    asked: &ApprovalRequest,
    seen: &str,
) -> Result<Option<String>, CliError> {
    let draft = draft_from_form(cx, asked)?;
    if sha256(draft.text.as_bytes()) != seen {
        return Ok(None);
    }
    draft.write(cx)?;
    // The next page must show the new machine.
    let clusters = project::load_fleet(&cx.reload())?.clusters;
    site.fleet().clusters = clusters;
    Ok(Some(draft.machine.name.to_string()))
}

fn draft_from_form(cx: &Cx<'_>, asked: &ApprovalRequest) -> Result<Draft, CliError> {
    let FormValues { name, ip, cluster, template } = &asked.chosen;
    let given = |text: &String| (!text.trim().is_empty()).then(|| text.trim().to_owned());
    let wrong = |what: &str, why: String| {
        CliError::new(error::ErrorKind::Usage, format!("the {what} cannot be used: {why}"))
    };
    let name = given(name).map(|name| name.parse::<MemberName>()).transpose();
    let ip = given(ip).map(|ip| ip.parse::<IpAddr>()).transpose();
    let wish = MemberRequest {
        mac: asked.mac,
        name: name.map_err(|error| wrong("name", error.to_string()))?,
        cluster: given(cluster),
        template: given(template),
        ip: ip.map_err(|error| wrong("address", error.to_string()))?,
    };
    new_member::draft_member(cx, &wish)
}

fn render_page(site: &Site, cx: &Cx<'_>, asked: &ApprovalRequest, notice: Option<String>) -> String {
    let fleet = site.fleet().clone();
    let found = reports::list_discovered(cx, &fleet).unwrap_or_default();
    let Some(found) = found.iter().find(|found| found.mac == asked.mac) else {
        let lines = [format!(
            "There is no new machine with the MAC address {}. It may already be approved.",
            asked.mac
        )];
        return form::render_problem("Nothing to approve", &lines, Reader::LoggedIn(&asked.form));
    };
    let choices = fill_choices(cx, &fleet, found, &asked.chosen);
    let change = if choices.template.is_empty() {
        Change::Wrong(vec!["No rule assigns a template to this machine: choose a template above.".to_owned()])
    } else {
        let asked = ApprovalRequest { mac: asked.mac, chosen: to_form_values(&choices), form: String::new() };
        // `draft_from_form` prints problems of the configuration, which are shown on the page instead.
        let out = cx.out.fork_collecting();
        match draft_from_form(&Cx::new(cx.global, &out), &asked) {
            Ok(draft) => Change::Written {
                path: draft.path.display().to_string(),
                digest: sha256(draft.text.as_bytes()),
                text: draft.text,
                next: draft.next,
            },
            Err(error) => {
                let messages = out.into_messages();
                Change::Wrong([error.to_string()].into_iter().chain(messages).chain(error.hints).collect())
            }
        }
    };
    form::render_approval(&Approval { found, choices, change, form: &asked.form, notice })
}

fn to_form_values(choices: &Choices) -> FormValues {
    let Choices { name, ip, cluster, template, .. } = choices;
    FormValues { name: name.clone(), ip: ip.clone(), cluster: cluster.clone(), template: template.clone() }
}

/// The values for the form. Values that the user has not set are derived from the configuration and the machine.
fn fill_choices(
    cx: &Cx<'_>,
    fleet: &nix8s_core::model::Fleet,
    found: &AcceptedReport,
    chosen: &FormValues,
) -> Choices {
    let or = |text: &str, usual: String| if text.trim().is_empty() { usual } else { text.trim().to_owned() };
    let clusters: Vec<String> = fleet.clusters.keys().map(ToString::to_string).collect();
    Choices {
        name: or(&chosen.name, new_member::derive_member_name(found.mac).to_string()),
        ip: or(&chosen.ip, found.ip.to_string()),
        cluster: or(&chosen.cluster, clusters.first().cloned().unwrap_or_default()),
        clusters,
        template: or(
            &chosen.template,
            reports::match_template(fleet, found).ok().flatten().unwrap_or_default(),
        ),
        templates: sources::read_sources(cx)
            .map(|sources| new_member::list_templates(&sources))
            .unwrap_or_default(),
    }
}
