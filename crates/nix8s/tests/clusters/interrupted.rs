//! Kills a procedure, and checks that other commands report the unfinished procedure.

use nix8s_lab::Distribution;
use nix8s_lab::Lab;

use crate::background::Apply;
use crate::real::command;
use crate::real::nix8s;
use crate::real::sh;
use crate::real::text;

/// Runs nix8s until it prints these words, and kills it.
#[track_caller]
pub fn kill_procedure_at(lab: &Lab, args: &[&str], words: &str) {
    let mut running = Apply::begin_command(lab, args);
    running.wait_for(words);
    running.gets_killed();
}

/// Leaves the user with the project and the age key: deletes the cluster's state with its host keys, and the open SSH connections.
pub fn move_to_another_computer(lab: &Lab) {
    sh(lab, "rm -rf ~/.local/state/nix8s/prod /tmp/nix8s-0");
}

/// Rotates every secret, kills the delivery three times, and finishes the delivery on another computer.
pub fn deliver_with_interruptions(lab: &Lab, distribution: Distribution) {
    const FILES: &str = "cat /etc/ssh/nix8s_authorized_keys /etc/ssh/ssh_host_ed25519_key.pub; grep -hs . /var/lib/nix8s/secrets/*token || :";
    let before: Vec<String> = lab.hosts().map(|host| host.sh(FILES)).collect();
    let deliver = ["secrets", "deliver", "--yes"];
    nix8s(lab, &["secrets", "rotate", "--all"], 0);
    let moments = match distribution {
        Distribution::K3s => [
            "begins  prod-cp1: write the server token",
            "begins  prod-cp2: write the keys",
            "done    prod-cp1: restart k3s",
        ],
        _ => [
            "begins  prod-cp1: write the keys",
            "begins  prod-cp3: write the keys",
            "begins  prod-cp1: revoke",
        ],
    };
    moments.iter().for_each(|words| kill_procedure_at(lab, &deliver, words));
    move_to_another_computer(lab);
    let plan = text(&command(lab, &["plan"]).output().unwrap());
    assert_eq!(
        plan.contains("a token delivery of prod is unfinished"),
        distribution == Distribution::K3s,
        "{plan}"
    );
    println!("{}", nix8s(lab, &deliver, 0));
    for (host, before) in lab.hosts().zip(before) {
        let after = host.sh(FILES);
        assert_eq!(after.lines().count(), before.lines().count(), "{}", host.name());
        assert!(before.lines().all(|line| !after.contains(line)), "{} has a previous secret", host.name());
    }
    nix8s(lab, &["apply", "--yes"], 0);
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
