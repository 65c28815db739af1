//! Kills a restore or a recovery, and checks that other commands report the unfinished procedure.

use nix8s_lab::Lab;

use crate::background::Apply;
use crate::real::command;
use crate::real::nix8s;
use crate::real::text;

/// Runs nix8s until it prints these words, and kills it.
#[track_caller]
pub fn kill_procedure_at(lab: &Lab, args: &[&str], words: &str) {
    let mut running = Apply::begin_command(lab, args);
    running.wait_for(words);
    running.gets_killed();
}

/// Deletes the state of the cluster, except for the accepted host keys.
pub fn move_to_another_computer(lab: &Lab) {
    for entry in std::fs::read_dir(lab.home().join(".local/state/nix8s/prod")).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            std::fs::remove_dir_all(path).unwrap();
        } else if !path.ends_with("known_hosts") {
            std::fs::remove_file(path).unwrap();
        }
    }
}

/// Checks that commands refuse to change the cluster, and returns the arguments of the command that `plan` names.
#[track_caller]
pub fn read_finishing_command(lab: &Lab) -> Vec<String> {
    let plan = text(&command(lab, &["plan"]).output().unwrap());
    let (_, advice) = plan.split_once("finish it with `nix8s ").unwrap_or_else(|| panic!("{plan}"));
    let (advice, _) = advice.split_once('`').unwrap();
    let refused = nix8s(lab, &["certs", "rotate", "prod", "--confirm", "prod"], 4);
    assert!(refused.contains(advice), "{refused}");
    advice.split(' ').chain(["--confirm", "prod"]).map(str::to_owned).collect()
}
