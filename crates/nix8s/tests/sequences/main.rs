//! Explores sequences of commands with the real binary on simulated machines. development/simulation.md says how to use it.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod account;
mod action;
mod config;
mod judge;
mod play;
mod rival;
mod search;
mod sequence;
mod settle;
mod site;

use nix8s_sim::random::Random;

use crate::action::APPLY;
use crate::play::Play;
use crate::play::name_machine;
use crate::search::assert_all_pass;
use crate::sequence::Fault;
use crate::sequence::Sequence;
use crate::sequence::Shape;
use crate::site::Site;

fn read_number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

/// Takes a seeded slice of this size, or all sequences in a seeded order if `NIX8S_EXHAUSTIVE` is set.
fn take_slice(mut all: Vec<Sequence>, size: usize) -> Vec<Sequence> {
    let mut random = Random::new(read_number("NIX8S_FIRST_SEED", 0), "slice");
    all.sort_by_cached_key(|_| random.next_bits());
    if std::env::var_os("NIX8S_EXHAUSTIVE").is_none() {
        all.truncate(size);
    }
    all
}

#[test]
fn random_sequences_do_no_harm() {
    let first = read_number("NIX8S_FIRST_SEED", 0);
    assert_all_pass(&Vec::from_iter(
        (first..first + read_number("NIX8S_SEQUENCES", 25)).map(sequence::draw_sequence),
    ));
}

#[test]
fn pairs_of_actions_do_no_harm() {
    assert_all_pass(&take_slice(sequence::list_pairs(), 25));
}

#[test]
fn a_fault_at_any_step_does_no_harm() {
    let site = &mut Site::new();
    let mut all = Vec::new();
    for single in take_slice(sequence::list_single_actions(), 8) {
        let mut play = Play::new(site, &single);
        play.make_moves(&single).unwrap_or_else(|problem| panic!("{problem}: {single:?}"));
        all.extend(sequence::list_step_faults(&single, play.steps));
    }
    assert_all_pass(&take_slice(all, 25));
}

/// An action that is always refused does no harm either, and would leave its command unexplored.
#[test]
fn the_actions_work_on_a_healthy_cluster() {
    let (site, mut refused) = (&mut Site::new(), Vec::new());
    for single in sequence::list_single_actions().iter().filter(|single| single.0.control_planes == 3) {
        let mut play = Play::new(site, single);
        play.make_moves(single).unwrap();
        let commands = play.log.iter().filter_map(|line| line.strip_prefix("$ nix8s "));
        refused.extend(
            commands
                .filter(|line| !line.ends_with(": 0"))
                .map(|line| format!("{} => {line}", single.1[0].action)),
        );
    }
    insta::assert_snapshot!(refused.join("\n"));
}

/// Each line of `found.jsonl` once showed a bug. `NIX8S_SEQUENCE` replaces that file, and prints the output of every command.
#[test]
fn earlier_findings_stay_fixed() {
    let lines = std::env::var("NIX8S_SEQUENCE").unwrap_or_else(|_| include_str!("found.jsonl").to_owned());
    let sequences = lines.lines().map(|line| serde_json::from_str(line).unwrap());
    assert_all_pass(&Vec::from_iter(sequences));
}

#[test]
fn a_removal_that_is_cancelled_during_the_drain_does_not_happen() {
    let site = &mut Site::new();
    for (request, elsewhere) in
        [("node delete w1", true), ("node reinstall w1", true), ("node delete w1", false)]
    {
        let shape = Shape { kubeadm: false, control_planes: 3, default_policy: false };
        let mut play = Play::new(site, &Sequence(shape, Vec::new()));
        let (w1, fault) = (name_machine("w1"), Fault::AtStep("suspend-after".to_owned(), 2));
        let uid = play.world.nodes[&w1].uid.clone();
        play.run(request).unwrap();
        let mut apply = play.start_job(APPLY, &play.config, Some(&fault));
        assert!(play.take_turn(&mut apply).unwrap().is_none());
        assert!(play.world.nodes[&w1].unschedulable.is_some());
        play.site.move_to(elsewhere);
        assert_eq!(play.run(&format!("{request} --cancel")).unwrap().code, Some(0));
        assert_eq!(play.take_turn(&mut apply).unwrap().unwrap().code, Some(0));
        let node = &play.world.nodes[&w1];
        assert_eq!((&node.uid, node.unschedulable), (&uid, None));
    }
}
