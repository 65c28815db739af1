//! A request is carried out once, and only with the plan that was confirmed.

use serde_json::json;

use super::*;

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

fn make_request(id: &str) -> ProcedureRequest {
    serde_json::from_value(json!({ "id": id, "action": "Restore", "backup": "newest" })).unwrap()
}

fn make_point(backup: &str) -> RestartPoint {
    RestartPoint { control_plane: "cp1".to_owned(), backup: Some(backup.to_owned()) }
}

fn make_finished(sequence: i64, backup: &str) -> ObservedProcedure {
    ObservedProcedure { sequence, is_finished: true, point: Some(make_point(backup)) }
}

fn make_unfinished(sequence: i64, backup: &str) -> ObservedProcedure {
    ObservedProcedure { is_finished: false, ..make_finished(sequence, backup) }
}

/// A plan to restore a backup that has been restored once before.
fn make_proposal() -> Proposal {
    let baseline = Some(make_finished(5, "monday"));
    Proposal { point: make_point("monday"), steps: vec!["restore".to_owned()], preview: Vec::new(), baseline }
}

/// A ticket with a plan, and the request that confirms the plan.
fn confirm_plan() -> (Ticket, ProcedureRequest) {
    let mut ticket = Ticket::new(&make_request("a"));
    ticket.propose_plan(make_proposal(), u64::MAX, NOW);
    let request = ProcedureRequest { confirm: ticket.status.confirmation.clone(), ..make_request("a") };
    (ticket, request)
}

fn advance_to(phase: RequestPhase) -> (Ticket, ProcedureRequest) {
    let (mut ticket, request) = confirm_plan();
    ticket.enter_phase(phase, "", NOW);
    (ticket, request)
}

#[test]
fn only_the_code_of_the_plan_confirms_and_only_for_the_same_request() {
    let (ticket, request) = confirm_plan();
    assert!(ticket.is_confirmed_by(&request));
    assert!(!ticket.is_confirmed_by(&make_request("a")));
    assert!(
        !ticket.is_confirmed_by(&ProcedureRequest { confirm: Some("prod".to_owned()), ..request.clone() })
    );
    assert!(!ticket.is_confirmed_by(&ProcedureRequest { lost: vec!["cp2".to_owned()], ..request }));
    assert!(!Ticket::new(&make_request("a")).is_confirmed_by(&make_request("a")));
}

#[test]
fn a_request_that_has_ended_stays_ended_when_it_is_applied_again() {
    for phase in [RequestPhase::Succeeded, RequestPhase::Failed, RequestPhase::Refused] {
        let (ticket, request) = advance_to(phase);
        assert!(!ticket.is_confirmed_by(&request));
        assert_eq!(update_ticket(Some(ticket.clone()), Some(&request), NOW), Some(ticket));
    }
}

#[test]
fn an_old_code_is_useless_after_a_removal_another_request_or_the_loss_of_the_state() {
    let (ticket, request) = confirm_plan();
    let withdrawn = update_ticket(Some(ticket.clone()), None, NOW);
    let replaced = update_ticket(Some(ticket), Some(&make_request("b")), NOW);
    for saved in [withdrawn, replaced, None] {
        let mut ticket = update_ticket(saved, Some(&request), NOW).unwrap();
        assert_eq!(ticket.status.phase, RequestPhase::Pending);
        ticket.propose_plan(make_proposal(), 0, NOW);
        assert!(!ticket.is_confirmed_by(&request));
    }
}

#[test]
fn a_confirmation_covers_no_other_data_no_further_step_and_no_second_run() {
    for (ticket, _) in [confirm_plan(), advance_to(RequestPhase::Running)] {
        assert_eq!(ticket.backup_name(), Some("monday"));
        assert!(
            ticket.covers_plan(&Proposal { preview: vec!["a minute older".to_owned()], ..make_proposal() })
        );
        assert!(!ticket.covers_plan(&Proposal { point: make_point("tuesday"), ..make_proposal() }));
        assert!(!ticket.covers_plan(&Proposal { steps: vec!["stop etcd".to_owned()], ..make_proposal() }));
        assert!(
            !ticket.covers_plan(&Proposal { baseline: Some(make_finished(6, "monday")), ..make_proposal() })
        );
        let begun = Proposal { baseline: Some(make_unfinished(6, "monday")), ..make_proposal() };
        assert_eq!(ticket.covers_plan(&begun), ticket.status.phase == RequestPhase::Running);
    }
}

#[test]
fn the_record_on_the_machines_decides_how_a_running_request_continues() {
    let (ticket, request) = advance_to(RequestPhase::Running);
    for (latest, expected) in [
        (Some(make_finished(5, "monday")), Resumption::Continue),
        (Some(make_unfinished(6, "monday")), Resumption::Continue),
        (Some(make_finished(6, "monday")), Resumption::Finished),
        (Some(make_unfinished(7, "tuesday")), Resumption::Superseded),
        (Some(make_finished(7, "tuesday")), Resumption::Superseded),
        (None, Resumption::Superseded),
    ] {
        assert_eq!(ticket.decide_resumption(Some(&request), latest.as_ref(), NOW), expected, "{latest:?}");
    }
}

#[test]
fn a_late_or_removed_request_is_finished_but_never_started() {
    let (ticket, request) = advance_to(RequestPhase::Running);
    for (request, now) in [(None, NOW), (Some(&request), NOW + START_DELAY_MAX * 2)] {
        assert_eq!(update_ticket(Some(ticket.clone()), request, now).as_ref(), Some(&ticket));
        let decide = |latest| ticket.decide_resumption(request, Some(&latest), now);
        assert_eq!(decide(make_finished(5, "monday")), Resumption::Unconfirmed);
        assert_eq!(decide(make_unfinished(6, "monday")), Resumption::Continue);
    }
}
