//! Plays many sequences on all processors, and reduces those that fail.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::play::Play;
use crate::play::Problem;
use crate::sequence::Move;
use crate::sequence::Sequence;
use crate::site::Site;

/// Plays a sequence to its end. The error has the problem, and the commands with their answers.
fn play_sequence(site: &mut Site, sequence: &Sequence) -> Result<(), (Problem, Vec<String>)> {
    let mut play = Play::new(site, sequence);
    let result = play.make_moves(sequence).and_then(|()| play.settle());
    result.map_err(|problem| (problem, play.log))
}

/// Fails if any sequence fails. The first sequence with each problem is reduced and printed.
pub fn assert_all_pass(sequences: &[Sequence]) {
    let (pending, found) = (Mutex::new(sequences.iter()), Mutex::new(BTreeMap::<Problem, u32>::new()));
    // One finding is enough to show that a mutant is noticed.
    let is_done = || std::env::var_os("NIX8S_MUTANT").is_some() && !found.lock().unwrap().is_empty();
    let take_next = || pending.lock().unwrap().next().filter(|_| !is_done());
    let search = || {
        let site = &mut Site::new();
        while let Some(sequence) = take_next() {
            let Err((problem, log)) = play_sequence(site, sequence) else { continue };
            let count =
                *found.lock().unwrap().entry(problem.clone()).and_modify(|count| *count += 1).or_insert(1);
            let (sequence, log) = if count == 1 {
                reduce_sequence(site, sequence.clone(), &problem, log)
            } else {
                (sequence.clone(), Vec::new())
            };
            let log: String = log.iter().flat_map(|line| ["\n  ", line]).collect();
            println!("FOUND {problem}: NIX8S_SEQUENCE='{}'{log}", serde_json::to_string(&sequence).unwrap());
        }
    };
    std::thread::scope(|scope| {
        (0..std::thread::available_parallelism().map_or(2, usize::from))
            .for_each(|_| drop(scope.spawn(search)));
    });
    println!("{} sequences were played.", sequences.len() - pending.into_inner().unwrap().len());
    assert_eq!(found.into_inner().unwrap(), BTreeMap::new());
}

/// Leaves out each move and each circumstance that the problem does not need.
fn reduce_sequence(
    site: &mut Site,
    mut sequence: Sequence,
    problem: &Problem,
    mut log: Vec<String>,
) -> (Sequence, Vec<String>) {
    let simplifications: [fn(&mut Vec<Move>, usize); 4] = [
        |moves, at| drop(moves.remove(at)),
        |moves, at| moves[at].fault = None,
        |moves, at| moves[at].outdated = false,
        |moves, at| moves[at].elsewhere = false,
    ];
    for simplify in simplifications.into_iter().filter(|_| std::env::var_os("NIX8S_SEQUENCE").is_none()) {
        for at in (0..sequence.1.len()).rev() {
            let mut simpler = sequence.clone();
            simplify(&mut simpler.1, at);
            if simpler != sequence
                && let Err((other, shorter)) = play_sequence(site, &simpler)
                && other == *problem
            {
                (sequence, log) = (simpler, shorter);
            }
        }
    }
    (sequence, log)
}
