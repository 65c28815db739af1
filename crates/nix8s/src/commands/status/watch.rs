//! `nix8s status --watch`: a live view on a terminal, and a line for each change elsewhere.

use std::io;
use std::io::IsTerminal;
use std::time::Duration;
use std::time::Instant;

use nix8s_engine::state::newest_events::NewestEvents;
use nix8s_engine::state::overview::Overview;

use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::state_dir;
use crate::context::watch::watch_state;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::health::HealthAsker;
use crate::operations::health::NotAsked;
use crate::operations::health::describe_not_asked;
use crate::operations::health::print_not_asked;
use crate::output::Format;
use crate::output::measure_terminal;
use crate::report::change;
use crate::report::dashboard;
use crate::report::json::Message;
use crate::report::json::VERSION;

/// The pause between two questions to the machines.
const INTERVAL: Duration = Duration::from_secs(2);

/// More events than any terminal has room for.
const EVENTS_MAX: usize = 60;

const NO_STATE: &str = "There is no state yet; the first `apply` will appear here.\n";

/// Shows the status until the user ends the command.
pub fn run(cx: &Cx<'_>, cluster: Option<&str>, mut asker: HealthAsker<'_>) -> Result<Exit, CliError> {
    let is_dashboard = cx.out.format == Format::Text && io::stdout().is_terminal();
    let (mut shown, mut not_asked, mut asked): (Option<Vec<Overview>>, _, _) =
        (None, NotAsked::new(), Instant::now());
    let ended = watch_state(cx, INTERVAL, || {
        let mut now = known_clusters::read_overviews(cx, cluster)?;
        // A run changes the state many times a second.
        if let Some(shown) = shown.as_ref().filter(|_| asked.elapsed() < INTERVAL && !cx.global.simulate) {
            for overview in now.iter_mut().filter(|overview| !not_asked.contains_key(&overview.cluster)) {
                overview.health =
                    shown.iter().find(|it| it.cluster == overview.cluster).and_then(|it| it.health.clone());
            }
        } else {
            let before = std::mem::replace(&mut not_asked, asker.update_overviews(&mut now, None));
            asked = Instant::now();
            if !is_dashboard && before != not_asked {
                print_not_asked(cx, &not_asked);
            }
        }
        match is_dashboard {
            true => draw_dashboard(cx, &now, &not_asked, shown.is_none()),
            false => print_changes(cx, shown.as_deref(), &now),
        }
        shown = Some(now);
        Ok(())
    });
    if let Some(last) = shown.filter(|_| is_dashboard) {
        cx.out.print_data(dashboard::LEAVE_SCREEN);
        cx.out.print_report(&(describe_not_asked(cx, &not_asked) + &super::render_overviews(cx, &last)));
    }
    ended
}

fn draw_dashboard(cx: &Cx<'_>, overviews: &[Overview], not_asked: &NotAsked, is_first: bool) {
    let mut events = Vec::new();
    for state in overviews.iter().filter_map(|overview| state_dir::open_to_read(cx, &overview.cluster).ok()) {
        events
            .extend(NewestEvents::open(&state).into_iter().flatten().take(EVENTS_MAX).map_while(Result::ok));
    }
    events.sort_by_key(|event| (event.at, event.seq));
    let notice = if overviews.is_empty() { NO_STATE.to_owned() } else { describe_not_asked(cx, not_asked) };
    let size = measure_terminal(io::stdout()).unwrap_or((80, 24));
    let screen = dashboard::render_screen(
        &dashboard::Content { notice: &notice, overviews, events: &events },
        size,
        cx.out,
    );
    cx.out.print_data(&format!("{}{screen}", if is_first { dashboard::ENTER_SCREEN } else { "" }));
}

fn print_changes(cx: &Cx<'_>, before: Option<&[Overview]>, after: &[Overview]) {
    match (cx.out.format, before) {
        (Format::Json, _) if before.is_some_and(|before| !change::has_changed(before, after)) => {}
        (Format::Json, _) => cx.out.print_json_line(&Message::Status { version: VERSION, clusters: after }),
        (Format::Text, None) if after.is_empty() => cx.out.print_data(NO_STATE),
        (Format::Text, None) => cx.out.print_data(&super::render_overviews(cx, after)),
        (Format::Text, Some(before)) => {
            change::render_lines(before, after, cx.out.paint)
                .iter()
                .for_each(|line| cx.out.print_data(&format!("{line}\n")));
        }
    }
}
