//! Everything that can happen in a sequence: the commands that change something, edits of the configuration, and accidents.

/// One thing that a user does, or that happens to a machine. Its parts are separated by `; `, and `NODE` is a member.
/// A part is a command of nix8s, unless it begins with `edit` or `accident`.
pub type Action = &'static str;

pub const APPLY: Action = "apply --yes";

/// The actions, each with its weight in random sequences.
pub const ACTIONS: &[(u64, Action)] = &[
    (2, APPLY),
    (1, "apply --yes --node NODE"),
    (1, "apply --yes --erase NODE"),
    (3, "edit kernel"),
    (2, "edit setting"),
    (2, "edit version"),
    (2, "edit defaults"),
    (1, "edit chart"),
    (1, "edit add-control-planes"),
    (1, "edit drop NODE"),
    (1, "edit skip NODE"),
    (1, "edit card"),
    (1, "edit role NODE"),
    (1, "edit role NODE; apply --yes --node NODE --remove NODE"),
    (2, "edit add-worker; apply --yes"),
    (1, "edit no-reboots; edit kernel; apply --yes; edit no-reboots"),
    // This `apply` gets no approval.
    (2, "edit kernel; apply; edit undo"),
    (1, "edit kernel; plan --out saved.plan"),
    (1, "apply --yes --plan saved.plan"),
    (2, "run"),
    (1, "edit window; run"),
    (2, "node delete NODE"),
    (2, "node delete NODE; apply --yes"),
    (1, "node delete NODE; apply --yes --remove NODE"),
    (1, "node delete NODE --cancel"),
    (1, "simulate power-off NODE; node delete --lost NODE"),
    (1, "node undelete NODE"),
    (2, "simulate replace NODE; node replace NODE"),
    (3, "node reinstall NODE"),
    (2, "node reinstall NODE --erase all"),
    (1, "node reinstall cp1; node reinstall cp2; node reinstall cp3"),
    (1, "node reinstall NODE --undo"),
    (1, "simulate new-disk w1; simulate swap-disks w1; node reinstall w1"),
    (1, "simulate swap-disks w1"),
    (1, "edit data-disk; simulate add-disk w2"),
    (1, "simulate hardware w2 other-interface"),
    (1, "simulate new-mainboard NODE"),
    (1, "simulate new-mainboard NODE; node accept NODE"),
    (1, "node rebuild NODE"),
    (2, "node rebuild NODE --action test"),
    (1, "node rebuild NODE --action boot"),
    (1, "node rebuild NODE --cancel"),
    (1, "node retry w1"),
    (2, "node drain NODE"),
    (1, "node undrain NODE"),
    (1, "node out-of-service NODE"),
    (1, "simulate new-machine; node approve 52:54:00:5e:00:01 --name w9 --template machine --yes"),
    (1, "reboot --all --yes"),
    (1, "reboot --all --later"),
    (1, "reboot --all --cancel"),
    (3, "rollback --yes"),
    (1, "rollback --release"),
    (2, "shutdown --yes"),
    (2, "start"),
    (1, "simulate power-off cp1; simulate power-off cp2; simulate power-off cp3; start --on cp1"),
    (1, "backup now; backup check"),
    (2, "restore c --from newest --confirm c"),
    (1, "backup now; edit setting; restore c --from newest --renumber --confirm c"),
    (1, "edit version; apply --yes; edit undo; edit kernel; restore c --from newest --confirm c"),
    (2, "simulate power-off cp2; simulate power-off cp3; recover c --confirm c --lost cp2 --lost cp3"),
    (1, "certs renew"),
    (1, "certs renew --cancel"),
    (2, "accident offline; certs renew; accident online"),
    (1, "accident offline; node delete NODE; accident online"),
    (1, "certs rotate c --confirm c"),
    (1, "certs rotate c --confirm c; certs rotate c --finish --confirm c"),
    (1, "secrets rotate --only token; secrets deliver --yes"),
    (2, "secrets rotate --only deploy-key; secrets deliver --yes"),
    (1, "reset c --confirm c"),
    (1, "destroy c --confirm c"),
    (2, "destroy c --confirm c; apply --yes"),
    (1, "simulate power-off NODE"),
    (1, "simulate cut NODE"),
    (2, "simulate new-disk NODE"),
    (1, "simulate new-disk cp2; simulate new-disk cp3"),
    (1, "simulate boot-installer NODE"),
    (1, "simulate new-disk cp1; simulate boot-installer cp2; simulate boot-installer cp3"),
    (1, "accident rescue NODE"),
    (
        1,
        "accident rescue cp1; accident rescue cp2; accident rescue cp3; apply --yes --erase cp1 --erase cp2 --erase cp3",
    ),
    (1, "accident crash-etcd cp2"),
    (2, "accident other-cluster NODE"),
];

/// The commands that change neither a machine, nor a cluster, nor what the next run does.
const READ_ONLY: &str = "validate, doctor, config show, config export, config schema, rehearse, status, events, monitoring, report, graph, \
    explain, node list, node show, pxe images, pxe settings, discover, lima status, iso build, hive build, logs, kubeconfig, objects, images, \
    bundle create, operator manifests, operator chart, operator plan, secrets check, secrets show, backup list, backup show, certs check, \
    state clean, support, completions, man, version";

/// The commands that change something and have no action, with the reason. docs/concepts/testing.md has the same list.
const NOT_EXPLORED: &[(&str, &str)] = &[
    (
        "init, node add, node hardware, config import, update",
        "they only write project files, as the edits do",
    ),
    ("secrets generate, secrets set, secrets remove, secrets edit", "a simulation has no secrets file"),
    ("ssh, exec, hive deploy", "they run other programs on real machines, outside the safety rules"),
    ("bundle load, pxe serve, lima up, lima down", "they need a Nix store, a network or virtual machines"),
    (
        "operator run, operator exec, state push, state migrate",
        "they need a management cluster, or the state of another tool",
    ),
];

/// The reference page is generated from the command line, so a new command appears there.
#[test]
fn every_command_that_changes_something_has_an_action() {
    let reference = include_str!("../../../../docs/reference/commands.md");
    let headings = reference.lines().filter(|line| line.starts_with("##"));
    let all: Vec<&str> =
        headings.filter_map(|line| Some(line.split_once("nix8s ")?.1.trim_end_matches('`'))).collect();
    let begins_with = |line: &str, command: &str| format!("{line} ").starts_with(&format!("{command} "));
    let is_group = |command: &str| all.iter().any(|other| *other != command && begins_with(other, command));
    let excused: Vec<&str> = NOT_EXPLORED
        .iter()
        .map(|(commands, _)| *commands)
        .chain([READ_ONLY])
        .flat_map(|list| list.split(", "))
        .collect();
    for command in all.iter().filter(|command| !is_group(command) && !begins_with(command, "simulate")) {
        let has_action =
            ACTIONS.iter().flat_map(|(_, action)| action.split("; ")).any(|part| begins_with(part, command));
        assert_ne!(
            has_action,
            excused.contains(command),
            "`nix8s {command}` needs either an action or a reason"
        );
    }
    assert_eq!(Vec::from_iter(excused.iter().filter(|command| !all.contains(command))), [&""; 0]);
}
