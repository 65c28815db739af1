//! The content of a page, and the escaping of text from machines.

use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::Failure;
use nix8s_core::state::event::What;
use nix8s_engine::state::overview::ErrorOverview;

use super::*;
use crate::report::history;
use crate::report::sample;

const HOSTILE: &str = "</td><script>alert(1)</script><img src=x onerror=alert(1)> \"' & \u{202e}\u{1b}[2J";

fn overview() -> Overview {
    sample::build_overview(["ready", "error"])
}

fn events(message: &str) -> Vec<Event> {
    let effect = |name: &str| Effect::Cordon { machine: name.parse().unwrap() };
    let failure = Failure {
        class: FailureClass::Permanent,
        message: message.to_owned(),
        hint: Some(message.to_owned()),
        bad_system: None,
        needs_reboot: false,
    };
    let whats = [
        (0, What::RunStarted { command: message.to_owned() }),
        (10, What::Started { effect: effect("prod-w1") }),
        (70, What::Done { effect: effect("prod-w1"), took_ms: 60_000, note: Some(message.to_owned()) }),
        (80, What::LostSight { machine: "prod-w2".parse().unwrap() }),
        (
            82,
            What::WaitBegan {
                machine: Some("prod-w2".parse().unwrap()),
                cause: Cause::Silent,
                text: message.to_owned(),
            },
        ),
        (90, What::Started { effect: effect("prod-w2") }),
        (200, What::Failed { effect: effect("prod-w2"), failure }),
        (300, What::RunEnded { outcome: message.to_owned() }),
    ];
    let event = |(at, what)| Event {
        v: EVENT_VERSION,
        seq: 1,
        at: jiff::Timestamp::from_second(1_767_225_600_i64 + at).unwrap(),
        run: "r1".to_owned(),
        author: None,
        what,
    };
    whats.into_iter().map(event).collect()
}

fn shown(message: &str) -> String {
    let mut overview = overview();
    overview.waits.push(Wait {
        machine: Some("prod-w2".parse().unwrap()),
        cause: Cause::GivenUp,
        text: message.to_owned(),
        until: None,
        reason: None,
        kind: Default::default(),
        remedies: Vec::new(),
    });
    overview.machines.get_mut(&"prod-w2".parse().unwrap()).unwrap().errors.push(ErrorOverview {
        step: EffectKind::Cordon,
        count: 3,
        last: overview.at,
        class: FailureClass::Permanent,
        message: message.to_owned(),
    });
    let runs = history::group_into_runs(&events(message));
    render_standalone_page(&Page {
        overview: &overview,
        runs: &runs,
        has_earlier_runs: false,
        plan: None,
        served_at: None,
        is_simulated: true,
    })
}

#[test]
fn the_page_shows_the_state_what_is_blocked_and_what_happened() {
    // The style sheet is checked in a browser, not here.
    let text = shown("the disk is full").replace(style::STYLE, "…").replace("><", ">\n<");
    insta::assert_snapshot!(text);
}

#[test]
fn text_from_machines_is_escaped() {
    let text = shown(HOSTILE);
    assert!(!text.contains("<script") && !text.contains("<img"), "{text}");
    assert!(text.contains("&lt;script&gt;"), "it is shown all the same");
    assert!(!text.contains('\u{202e}') && !text.contains('\u{1b}'), "nothing turns the reading direction");
    // Text from machines does not end an attribute.
    assert_eq!(text.matches("onerror=alert(1)>").count(), 0, "{text}");
}

#[test]
fn the_page_forbids_scripts_and_everything_from_outside() {
    let text = shown("x");
    assert!(text.contains("default-src 'none'"));
    for outside in ["http://", "https://", "<link", "@import", "url("] {
        assert!(!text.contains(outside), "{outside}");
    }
}

#[test]
fn an_unfinished_procedure_is_announced_in_the_heading_with_its_command() {
    let record = serde_json::json!({ "cluster": "prod", "sequence": 1, "stage": "begun", "on": "cp1", "lost": ["cp2"] });
    let mut overview = overview();
    overview.waits.push(Wait::for_unfinished(&serde_json::from_value(record).unwrap()));
    let text = render_heading(&Page {
        overview: &overview,
        runs: &[],
        has_earlier_runs: false,
        plan: None,
        served_at: None,
        is_simulated: false,
    })
    .into_string();
    assert!(text.contains("a recovery of prod is unfinished"), "{text}");
    assert!(text.contains("<code>nix8s recover prod --lost cp2</code>"), "{text}");
}
