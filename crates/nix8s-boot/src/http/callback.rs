//! Accepts an installer's report, and responds once the report is on disk.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::Path;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::response::Response;
use jiff::Timestamp;
use nix8s_core::model::MacAddr;
use nix8s_core::tool::on_node::report::Report;
use nix8s_core::value::digest;

use super::connection::CLIENT_TIMEOUT;
use super::connection::Client;
use crate::news::News;
use crate::news::Problem;
use crate::reports::AcceptedReport;
use crate::reports::Change;
use crate::server::Server;
use crate::token::Claim;
use crate::token::Refused;
use crate::token::Usage;

/// The maximum size of a report, which is enough for a machine with two hundred disks.
const REPORT_MAX: usize = 64 << 10;

/// Why a report is refused: the HTTP status for the machine, the problem for the metrics, and a message for the user.
struct Refusal(StatusCode, Problem, String);

/// Answers a report.
pub async fn handle_discovery_report(
    State(server): State<Arc<Server>>,
    Extension(Client(from)): Extension<Client>,
    Path((mac, token)): Path<(String, String)>,
    body: Body,
) -> Response {
    let mac = mac.parse::<MacAddr>().ok();
    let outcome = match mac {
        Some(mac) => accept_report(&server, (mac, &token), from, body).await,
        None => Err(refuse_as_malformed("that is not a MAC address".to_owned())),
    };
    let machine = mac.and_then(|mac| server.with_state(|state| Some(state.find_machine(mac)?.name.clone())));
    let news = |got, why| News { mac, machine, ..News::new("a report", got, why).with_ip(from) };
    match outcome {
        Ok(accepted)
            if accepted.report.is_installed
                && server.with_state(|state| state.record_identity_mark(&accepted)) =>
        {
            server.report_news(news(
                "its own disk",
                "the installer has found a nix8s installation on the disk, and reboots".to_owned(),
            ));
            StatusCode::RESET_CONTENT.into_response()
        }
        Ok(accepted) => {
            server.report_news(news("accepted", accepted.report.hardware.to_string()));
            StatusCode::NO_CONTENT.into_response()
        }
        Err(Refusal(status, problem, why)) => {
            server.report_news(news("refused", why.clone()).with_problem(problem));
            (status, why + "\n").into_response()
        }
    }
}

/// Checks a report and its token, and stores the report.
async fn accept_report(
    server: &Server,
    (mac, token): (MacAddr, &str),
    ip: IpAddr,
    body: Body,
) -> Result<Arc<AcceptedReport>, Refusal> {
    let body = tokio::time::timeout(CLIENT_TIMEOUT, axum::body::to_bytes(body, REPORT_MAX)).await;
    let Ok(Ok(body)) = body else {
        return Err(refuse_as_malformed(format!(
            "the report is incomplete, or longer than {} KiB",
            REPORT_MAX >> 10
        )));
    };
    // The message of the parser would repeat what the client sent.
    let report: Report = serde_json::from_slice(&body).map_err(|error| {
        refuse_as_malformed(format!(
            "the report is invalid at line {}, column {}",
            error.line(),
            error.column()
        ))
    })?;
    let digest = digest::short_sha256(&[ip.to_string().as_bytes(), &body].concat());
    let (claim, at) = (Claim { host_key: report.host_key.as_str().to_owned(), digest }, Timestamp::now());
    let (taken, machine) = server.with_state(|state| {
        let machine = state.find_machine(mac).map(|known| (known.cluster.clone(), known.name.clone()));
        (state.tokens.redeem(mac, token, claim, at), machine)
    });
    let not_stored = |why: String| {
        Refusal(
            StatusCode::INSUFFICIENT_STORAGE,
            Problem::NotStored,
            format!("the report could not be stored: {why}"),
        )
    };
    let refused = |status, why: Refused| Refusal(status, Problem::Token, why.to_string());
    match taken {
        Ok(()) => server.record_token(mac).map_err(|error| not_stored(error.to_string()))?,
        Err(why @ (Refused::Wrong | Refused::Ended)) => return Err(refused(StatusCode::FORBIDDEN, why)),
        Err(why @ Refused::Used) => return Err(refused(StatusCode::CONFLICT, why)),
        Err(why @ Refused::Contested) => {
            server
                .record_change(Change::Forgotten(mac))
                .await
                .map_err(|error| not_stored(format!("{error}; {why}")))?;
            server.record_token(mac).map_err(|error| not_stored(format!("{error}; {why}")))?;
            return Err(refused(StatusCode::CONFLICT, why));
        }
    }
    let accepted = Arc::new(AcceptedReport { mac, machine, ip, at, report });
    if !server.reports().has_room(&accepted) {
        let why =
            "too many unknown machines are waiting for approval; machines that stop answering are removed from the list".to_owned();
        return Err(Refusal(StatusCode::TOO_MANY_REQUESTS, Problem::Limit, why));
    }
    server.record_change(Change::Reported(Arc::clone(&accepted))).await.map_err(not_stored)?;
    // Another machine may have used the token meanwhile, and its change may have come first.
    if server.with_state(|state| state.tokens.get(mac).is_some_and(|token| token.usage == Usage::Contested)) {
        server.record_change(Change::Forgotten(mac)).await.map_err(not_stored)?;
        return Err(refused(StatusCode::CONFLICT, Refused::Contested));
    }
    Ok(accepted)
}

fn refuse_as_malformed(why: String) -> Refusal {
    Refusal(StatusCode::BAD_REQUEST, Problem::Malformed, why)
}
