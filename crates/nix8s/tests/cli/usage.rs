//! Help, version, wrong usage, and output without a reader.

use std::process::Stdio;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

#[test]
fn version_is_one_line_or_one_document() {
    let project = Project::new(SMALL);
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(project.run(&["--version"]).stdout, format!("nix8s {version}\n"));
    assert_eq!(project.run(&["version"]).stdout, format!("nix8s {version} ({})\n", env!("NIX8S_BUILD")));
    assert_eq!(project.run(&["version", "-o", "json"]).json()["nix8s"], version);
}

#[test]
fn help_shows_every_command() {
    insta::assert_snapshot!(Project::new(SMALL).run(&["--help"]).all());
}

#[test]
fn help_of_every_command_has_an_example() {
    let project = Project::new(SMALL);
    let commands = [
        "validate",
        "config show",
        "plan",
        "apply",
        "rehearse",
        "status",
        "events",
        "node list",
        "node show",
        "node delete",
        "node undelete",
        "node rebuild",
        "node reinstall",
        "node retry",
        "explain",
        "completions",
        "man",
    ];
    for command in commands {
        let mut args: Vec<&str> = command.split(' ').collect();
        args.push("--help");
        let ran = project.run(&args);
        assert_eq!(ran.code, 0, "{}", ran.all());
        assert!(ran.stdout.contains(&format!("nix8s {command}")), "{}", ran.all());
    }
}

#[test]
fn wrong_usage_exits_with_64() {
    let project = Project::new(SMALL);
    let wrong: &[&[&str]] = &[
        &[],
        &["frobnicate"],
        &["plan", "--frobnicate"],
        &["plan", "--seed", "3"],
        &["--faults", "many", "validate"],
        &["plan", "--simulate", "--pace", "0"],
        &["plan", "--simulate", "--pace", "NaN"],
        &["validate", "-q", "-v"],
        &["node"],
        &["-o", "xml", "version"],
    ];
    for args in wrong {
        let ran = project.run(args);
        assert_eq!(ran.code, 64, "{args:?}: {}", ran.all());
        assert_eq!(ran.stdout, "", "{args:?}");
    }
}

#[test]
fn a_similar_command_is_suggested_for_a_mistyped_one() {
    let ran = Project::new(SMALL).run(&["aply"]);
    assert!(ran.stderr.contains("'apply'"), "{}", ran.all());
}

#[test]
fn equivalents_are_suggested_for_commands_of_other_tools() {
    let project = Project::new(SMALL);
    let stderr = |word: &str| project.run(&[word]).stderr;
    assert!(stderr("upgrade").contains("change its `version`") && !stderr("upgrade").contains("'update'"));
    assert!(
        stderr("deploy").contains("hint: `nix8s apply` makes all pending changes"),
        "{}",
        stderr("deploy")
    );
    let second_word = Project::new("").run(&["etcd", "status"]).stderr;
    assert!(second_word.contains("`nix8s backup now`"), "{second_word}");
    assert!(stderr("down").contains("`nix8s destroy CLUSTER`"), "{}", stderr("down"));
    assert!(
        stderr("list").contains("`nix8s status`") && !stderr("list").contains("'validate'"),
        "{}",
        stderr("list")
    );
    for word in ["restore", "reboot", "rescue", "rest"] {
        assert!(!stderr(word).contains("'reset'") || word == "rest", "{}", stderr(word));
    }
    let remove = project.run(&["node", "remove", "w1"]).stderr;
    assert!(remove.contains("`nix8s node delete NODE`") && !remove.contains("undrain"), "{remove}");
    let flag = |args: &[&str]| project.run(args).stderr;
    for (args, hint) in [
        (&["apply", "--check"][..], "`nix8s plan`"),
        (&["apply", "--auto-approve"], "`nix8s apply --yes`"),
        (&["apply", "--target=w1"], "`nix8s apply --node NODE`"),
        (&["plan", "-f", "nix8s.yaml"], "--config"),
        (&["validate", "nix8s.yaml"], "`--config nix8s.yaml`"),
        (&["plan", "nix8s.yaml", "--simulate"], "`--config nix8s.yaml`"),
    ] {
        assert!(flag(args).contains(hint), "{args:?}: {}", flag(args));
        assert!(!flag(args).contains("as a value"), "{args:?}: {}", flag(args));
    }
}

/// clap reads `-auto-approve` as `-a -u -t …`, and `-out` as `-o ut`.
#[test]
fn long_flags_with_one_dash_get_the_same_hint_as_with_two() {
    let project = Project::new(SMALL);
    for flag in [
        "-auto-approve",
        "-target=w1",
        "-target w1",
        "-out plan",
        "-out=plan",
        "-var-file=x",
        "-var a=b",
        "-destroy",
        "-json",
        "-no-color",
        "-refresh=false",
        "-parallelism=3",
        "-lock=false",
        "-replace=w1",
        "-chdir=x",
    ] {
        let one: Vec<&str> = ["apply"].into_iter().chain(flag.split(' ')).collect();
        let two = format!("-{flag}");
        let two: Vec<&str> = ["apply"].into_iter().chain(two.split(' ')).collect();
        let (one, two) = (project.run(&one), project.run(&two));
        let name = flag.split(' ').next().unwrap_or_default();
        assert!(one.stderr.contains(&format!("unexpected argument '{name}' found")), "{}", one.all());
        let hint = |stderr: &str| stderr.lines().find(|line| line.starts_with("hint:")).map(str::to_owned);
        assert!(hint(&one.stderr).is_some(), "{}", one.all());
        assert_eq!(hint(&one.stderr), hint(&two.stderr), "{flag}");
        assert!(!two.stderr.contains("--erase"), "{}", two.all());
    }
    for (args, hint) in [
        (&["apply", "-simulate"][..], "`--simulate`"),
        (&["report", "-out", "x"], "`--out`"),
        (&["-version"], "`--version`"),
        (&["destroy", "prod", "-auto-approve"], "`nix8s destroy CLUSTER --confirm CLUSTER`"),
        (&["destroy", "prod", "--yes"], "`nix8s destroy CLUSTER --confirm CLUSTER`"),
    ] {
        let ran = project.run(args);
        assert!(ran.code == 64 && ran.stderr.contains(hint), "{args:?}: {}", ran.all());
    }
    let wide = project.run(&["node", "list", "-owide"]);
    assert!(wide.stderr.contains("invalid value 'wide' for '--output <FORMAT>'"), "{}", wide.all());
    let programs = project.run(&["-o", "json", "apply", "-auto-approve"]).json();
    assert!(programs["error"]["hints"][0].as_str().is_some_and(|hint| hint.contains("--yes")), "{programs}");
}

#[test]
fn help_is_a_command_too() {
    let project = Project::new(SMALL);
    for (asked, same) in [
        (&["help"][..], &["--help"][..]),
        (&["help", "node"], &["node", "--help"]),
        (&["node", "help"], &["node", "--help"]),
        (&["help", "node", "drain"], &["node", "drain", "--help"]),
    ] {
        assert_eq!(project.run(asked).all(), project.run(same).all());
    }
    let alone = project.run(&[]);
    assert!(
        alone.code == 64 && alone.stderr.contains("Show the changes that `apply` would make, and why"),
        "{}",
        alone.all()
    );
}

#[test]
fn real_machines_need_nix_and_the_refusal_says_how_to_simulate() {
    let project = Project::new(SMALL);
    for command in ["plan", "apply"] {
        let ran = project.run(&[command]);
        assert_eq!(ran.code, 5, "{}", ran.all());
        assert!(ran.stderr.contains("--simulate` works without Nix"), "{}", ran.all());
        let error = project.run(&[command, "-o", "json"]).json();
        assert_eq!(error["error"]["kind"], "program");
    }
}

#[test]
fn what_cannot_be_simulated_is_not_reported_as_simulated() {
    let ran = Project::new(SMALL).run(&["update"]);
    assert_eq!(ran.code, 5, "{}", ran.all());
    assert!(!ran.stderr.contains("--simulate"), "{}", ran.all());
}

#[test]
fn operator_exec_refuses_what_it_would_not_honour() {
    for (words, why) in [
        (&["-o", "json", "--", "status"][..], "are not passed to the command"),
        (&["--", "reset", "prod"], "would be lost"),
    ] {
        let ran = Project::new(SMALL).run(&[&["operator", "exec", "prod"], words].concat());
        assert!(ran.code == 64 && ran.all().contains(why), "{}", ran.all());
    }
}

#[test]
fn commands_for_the_operator_say_which_kubeconfig_they_need() {
    for words in [&["operator", "exec", "prod", "--", "status"][..], &["operator", "plan"]] {
        let project = Project::new(SMALL);
        let output =
            Ran::from(project.command(words).env("KUBECONFIG", "missing.yaml").output().unwrap()).all();
        assert!(output.contains("Set $KUBECONFIG") && output.contains("missing.yaml"), "{output}");
        assert!(!output.contains("in-cluster"), "{output}");
    }
}

#[test]
fn closing_the_output_is_not_a_failure() {
    let project = Project::new(SMALL);
    for args in [&["validate", "-q"][..], &["config", "show"], &["--help"], &["version"]] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = project.command(args).stdout(writer).stderr(Stdio::piped()).output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{args:?}: {output:?}");
        assert!(output.stderr.is_empty(), "{args:?}: {output:?}");
    }
}

#[test]
fn a_full_disk_is_a_failure() {
    let project = Project::new(SMALL);
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let output = project.command(&["config", "show"]).stdout(full).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("could not write to stdout"), "{output:?}");
}

#[test]
fn colour_is_used_where_it_is_wanted() {
    let project = Project::new("clusters: 3\n");
    let coloured = |args: &[&str], no_color: Option<&str>| {
        let mut command = project.command(args);
        command.envs(no_color.map(|value| ("NO_COLOR", value)));
        command.output().unwrap().stdout.contains(&0x1b)
    };
    assert!(!coloured(&["validate"], None), "stdout is no terminal here");
    assert!(coloured(&["validate", "--color", "always"], None));
    assert!(
        coloured(&["validate", "--color", "always"], Some("1")),
        "the flag is nearer than the environment"
    );
    assert!(!coloured(&["validate", "--color", "never"], None));
    assert!(!coloured(&["validate", "-o", "json", "--color", "always"], None), "programs read no colour");
}

#[test]
fn only_commands_that_contact_machines_accept_ask_sudo_password() {
    let project = Project::new(SMALL);
    let ran = project.run(&["plan", "--simulate", "--ask-sudo-password"]);
    assert_eq!(ran.code, 64, "{}", ran.all());
    let ran = project.run(&["secrets", "logins", "prod"]);
    assert_eq!(ran.code, 64, "keys are for programs: {}", ran.all());
}

#[test]
fn programs_get_the_error_of_an_invalid_command_line_too() {
    let project = Project::new(SMALL);
    let ran = project.run(&["plan", "--nope", "-o", "json"]);
    assert_eq!((ran.code, ran.json()["error"]["kind"].as_str()), (64, Some("usage")), "{}", ran.all());
}
