//! Advice solves the problem that it is given for: the commands that waits and errors recommend are run in the
//! simulation where they appeared, and the problem is gone afterwards.

use std::collections::BTreeSet;
use std::path::Path;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

/// A problem of a machine or a cluster.
struct Trouble {
    /// The commands that cause it. `yaml` before a line replaces a string in the configuration; `fails` expects an error.
    story: &'static [&'static str],
    /// The command that reports it.
    reported_by: &'static str,
    /// A part of the sentence that reports it.
    sentence: &'static str,
}

const TROUBLES: &[Trouble] = &[
    Trouble {
        story: &["simulate replace cp1"],
        reported_by: "plan",
        sentence: "no control plane has its etcd data any more: first let `apply` install prod-cp1",
    },
    Trouble {
        story: &["simulate power-off w1"],
        reported_by: "plan",
        sentence: "prod-w1 does not answer at",
    },
    Trouble {
        story: &["simulate replace w1"],
        reported_by: "plan",
        sentence: "prod-w1 is not the machine that was installed",
    },
    Trouble {
        story: &["node delete w1", "apply --yes"],
        reported_by: "plan -v",
        sentence: "prod-w1 was removed: ",
    },
    Trouble { story: &["simulate new-mainboard w1"], reported_by: "plan", sentence: "but the hardware UUID" },
    Trouble { story: &["node drain w1"], reported_by: "plan", sentence: "prod-w1 is paused" },
    Trouble {
        story: &["node delete --lost w1"],
        reported_by: "plan",
        sentence: "prod-w1 was declared lost, but answers",
    },
    Trouble {
        story: &["node replace w1"],
        reported_by: "plan",
        sentence: "prod-w1 is to be replaced, and the former machine still answers",
    },
    Trouble {
        story: &["simulate power-off w1", "node delete w1"],
        reported_by: "plan",
        sentence: "prod-w1 is to be removed, and does not answer",
    },
    Trouble {
        story: &[
            "yaml nodes:|nodes:\n  other: { extends: metal, install: { profile: lvm } }",
            "yaml w1: { node: metal|w1: { node: other",
        ],
        reported_by: "plan",
        sentence: "at installation",
    },
    Trouble {
        story: &["apply --yes --erase w1"],
        reported_by: "plan --erase w1",
        sentence: "prod-w1 is already installed",
    },
    Trouble {
        story: &["simulate power-off w1"],
        reported_by: "destroy prod --confirm prod",
        sentence: "prod-w1 does not answer",
    },
    Trouble {
        story: &["simulate power-off w1", "fails destroy prod --confirm prod", "simulate power-on w1"],
        reported_by: "plan",
        sentence: "prod was removed from all machines except prod-w1",
    },
    Trouble {
        story: &["reset prod --confirm prod --machines"],
        reported_by: "simulate power-off w1",
        sentence: "there are no simulated machines",
    },
    Trouble { story: &[], reported_by: "reset prod", sentence: "this computer forgets it" },
];

/// These need virtual machines or real clusters (`tests/clusters/recovery.rs`), or are tested with their commands.
const TESTED_ELSEWHERE: [&str; 9] =
    ["backup", "reboot", "rollback", "shutdown", "start", "certs", "lima", "recover", "restore"];

fn typed(project: &Project, line: &str) -> Ran {
    let words: Vec<&str> = line.split(' ').collect();
    let mut args = words.clone();
    if !words.contains(&"--simulate") && words[0] != "simulate" {
        args.push("--simulate");
    }
    project.run(&args)
}

/// A cluster with the problem.
fn in_trouble(trouble: &Trouble) -> Project {
    let yaml = format!("{SMALL}policy: {{ remove: true }}\n");
    let project = Project::new(&yaml);
    assert_eq!(typed(&project, "apply --yes").code, 0);
    for line in trouble.story {
        if let Some(change) = line.strip_prefix("yaml ") {
            let (from, to) = change.split_once('|').unwrap();
            let yaml = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
            assert!(yaml.contains(from), "{line}");
            project.write("nix8s.yaml", yaml.replacen(from, to, 1).as_bytes());
            continue;
        }
        let (fails, line) = line.strip_prefix("fails ").map_or((false, *line), |line| (true, line));
        let ran = typed(&project, line);
        assert_eq!(ran.code != 0, fails, "{line}: {}", ran.all());
    }
    project
}

/// The line that reports the problem.
fn find_problem_line(project: &Project, trouble: &Trouble, by: &str) -> Option<String> {
    let ran = typed(project, by);
    let all = format!("{}{}", ran.stdout, ran.stderr);
    let lines: Vec<&str> = all.lines().collect();
    let at = lines.iter().position(|line| line.contains(trouble.sentence))?;
    // Hints are below an error, on lines of their own.
    let hints = lines[at + 1..].iter().filter(|line| line.starts_with("hint: "));
    Some([&lines[at..=at], &hints.copied().collect::<Vec<_>>()].concat().join("\n"))
}

/// The commands that a string recommends, each once.
fn recommended(text: &str) -> Vec<String> {
    let quoted = text.split('`').skip(1).step_by(2);
    let commands = quoted.filter_map(|quoted| quoted.strip_prefix("nix8s "));
    let mut all: Vec<String> = commands.map(|command| command.replace(" --simulate", "")).collect();
    all.dedup();
    all
}

/// The verb of a command, with its subcommand: `node delete`, `destroy`.
fn verb(line: &str) -> String {
    let words = line.split(' ').take_while(|word| word.chars().all(|c| c.is_ascii_lowercase() || c == '-'));
    let many = if ["node", "secrets", "config"].iter().any(|group| line.starts_with(group)) { 2 } else { 1 };
    words.filter(|word| !word.starts_with('-')).take(many).collect::<Vec<_>>().join(" ")
}

/// A command with the answer of a user at the terminal.
fn answered(command: &str) -> String {
    match verb(command).as_str() {
        "destroy" | "reset" => format!("{command} --confirm prod"),
        "apply" => format!("{command} --yes"),
        _ => command.to_owned(),
    }
}

#[test]
fn recommended_commands_solve_the_problem() {
    let mut tried = BTreeSet::new();
    for trouble in TROUBLES {
        let project = in_trouble(trouble);
        let text = find_problem_line(&project, trouble, trouble.reported_by).unwrap_or_else(|| {
            panic!(
                "{:?} is not reported by {}: {}",
                trouble.sentence,
                trouble.reported_by,
                typed(&project, trouble.reported_by).all()
            )
        });
        let mut commands = recommended(&text);
        commands.retain(|command| !TESTED_ELSEWHERE.contains(&verb(command).as_str()));
        assert!(!commands.is_empty(), "no way out: {text}");
        tried.extend(commands.iter().map(|command| verb(command)));
        let are_steps = text.contains("; then run `nix8s ");
        let ways = if are_steps { vec![commands] } else { commands.into_iter().map(|c| vec![c]).collect() };
        for way in ways {
            let project = in_trouble(trouble);
            for command in &way {
                let ran = typed(&project, &answered(command));
                assert_eq!(ran.code, 0, "{command}, for {text}: {}", ran.all());
            }
            if !way.iter().any(|command| command.starts_with("destroy")) {
                let applied = typed(&project, "apply --yes");
                assert_eq!(applied.code, 0, "after {way:?}, for {text}: {}", applied.all());
            }
            // Flags of a plan have to be approved each time.
            let by = if trouble.reported_by.starts_with("plan") { "plan -v" } else { trouble.reported_by };
            let again = find_problem_line(&project, trouble, by);
            assert!(again.is_none_or(|again| again != text), "{way:?} leads in a circle: {text}");
        }
    }
    // Every command in the planner's advice that changes something is tested above.
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../nix8s-core/src");
    let mut left = vec![source.join("planner/reconcile"), source.join("planner/plan")];
    let mut untried = BTreeSet::new();
    while let Some(path) = left.pop() {
        if path.is_dir() {
            left.extend(std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let text = std::fs::read_to_string(path).unwrap();
        let lines = text.lines().map(str::trim_start).filter(|line| !line.starts_with("//"));
        // A sentence may go on in the next line.
        let code = lines.collect::<Vec<_>>().join("\n").replace("\\\n", "");
        untried.extend(recommended(&code).iter().map(|way| verb(way)).filter(|verb| !tried.contains(verb)));
    }
    let observing = ["apply", "doctor", "logs", "secrets check"];
    let needs_more = ["node rebuild", "node retry"];
    untried.retain(|verb| !TESTED_ELSEWHERE.contains(&verb.as_str()));
    untried.retain(|verb| !observing.contains(&verb.as_str()) && !needs_more.contains(&verb.as_str()));
    assert_eq!(untried, BTreeSet::new(), "these recommendations are not tested");
}

#[test]
fn after_a_power_cut_no_control_plane_is_blamed_for_the_missing_quorum() {
    let project = Project::new(&SMALL.replace("role: worker", "role: control-plane"));
    assert_eq!(project.run(&["apply", "--simulate", "--yes"]).code, 0);
    for member in ["cp1", "w1", "w2"] {
        project.run(&["simulate", "power-off", member]);
    }
    let plan = project.run(&["plan", "--simulate"]).stdout;
    assert!(plan.contains("nix8s restore") && !plan.contains("nix8s recover"), "{plan}");
    project.run(&["simulate", "power-on", "cp1"]);
    let applied = project.run(&["apply", "--simulate", "--yes"]).stdout;
    assert!(
        applied.contains("prod-cp1 is running, and cannot") && !applied.contains("restart Kubernetes"),
        "{applied}"
    );
}
