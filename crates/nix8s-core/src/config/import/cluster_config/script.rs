//! Hooks, phases, activation scripts and reconcilers of cozystack-bootstrap.

use serde_json::Value;
use serde_json::json;

use super::super::note::Why;
use super::super::source::Part;
use super::super::source::read_mark;
use super::Import;
use super::take_duration;
use crate::model::EXTENSION_RECONCILER;
use crate::value::syntax::tree::Tree;

/// The built-in steps of cozystack-bootstrap, which nix8s replaces with its own steps.
const BUILT_IN_STEPS: &[&str] = &[
    "check-ssh-keys",
    "nixos-anywhere-provision",
    "nixos-anywhere-cleanup",
    "pxe-server-start",
    "pxe-provision",
    "pxe-server-stop",
    "terraform-init",
    "terraform-provision",
    "terraform-nixos-install",
    "drbd-configure",
    "drbd-healthcheck",
];

/// The reconcilers of cozystack-bootstrap, each with its equivalent in nix8s.
const RECONCILERS: &[(&str, &str)] = &[
    ("nixos-anywhere", "machine"),
    ("pxe", "machine"),
    ("terraform", "machine"),
    ("k8s-joiner", "worker"),
    ("cozystack", "platform"),
    ("drbd", EXTENSION_RECONCILER),
];

/// The hooks of cozystack-bootstrap's reconciler, each with the `when` value that it becomes.
const HOOKS: &[(&str, &str)] = &[
    ("preProvision", "pre-provision"),
    ("postProvision", "post-provision"),
    ("preJoin", "pre-join"),
    ("postJoin", "post-join"),
    ("preDrain", "pre-drain"),
    ("postDrain", "post-drain"),
    ("postDelete", "post-delete"),
    ("onError", "on-error"),
];

/// The owner of a hook.
pub enum HookOwner<'n> {
    /// A hook of the whole cluster.
    Cluster,
    /// A hook of the machine with this new name.
    Machine(&'n str),
}

/// The names of every script in phases, and of those that run after all phases.
pub fn list_script_names(part: &Part<'_>) -> Vec<String> {
    let keys = |tree: Option<&Tree>| -> Vec<String> {
        let entries = tree.map(Tree::entries).unwrap_or_default();
        entries.iter().map(|entry| entry.key.to_string()).collect()
    };
    let mut all = keys(part.peek(&["bootstrap", "activationScripts"]));
    for phase in keys(part.peek(&["bootstrap", "phases"])) {
        all.extend(keys(part.peek(&["bootstrap", "phases", &phase, "activationScripts"])));
    }
    all
}

/// Imports `reconciler.hooks`.
pub fn import_hooks(part: &mut Part<'_>, cx: &mut Import<'_>) {
    for (key, when) in HOOKS {
        let (path, before) = (["reconciler", "hooks", key], cx.hooks);
        import_hook(part, &path, when, &HookOwner::Cluster, cx);
        if cx.hooks > before {
            let message = "these hooks run once per cluster, on this computer";
            part.add_note(
                Why::Changed,
                &path,
                message,
                "set `scope: node` on hooks that should run for each machine",
            );
        }
    }
}

/// Imports the commands of one hook; each becomes a script with a name.
pub fn import_hook(part: &mut Part<'_>, path: &[&str], when: &str, of: &HookOwner<'_>, cx: &mut Import<'_>) {
    let items = match part.peek(path) {
        None => return,
        Some(tree) if !matches!(tree.value, crate::value::syntax::tree::Value::List(_)) => {
            part.take(path).into_iter().collect()
        }
        Some(_) => part.take_items(path),
    };
    for (index, item) in items.iter().enumerate() {
        let Some((what, body)) = convert_hook_command(part, path, index, item) else { continue };
        cx.hooks += 1;
        let number = cx.hooks;
        let mut script = json!({ "name": format!("{when}-{number}"), "when": when });
        // cozystack-bootstrap ran hooks locally.
        script["where"] = "local".into();
        script["scope"] = if matches!(of, HookOwner::Machine(_)) { "node" } else { "cluster" }.into();
        script[what] = body;
        let cluster = cx.cluster.clone();
        match of {
            HookOwner::Cluster => cx.draft.push(&["clusters", &cluster, "scripts"], script),
            HookOwner::Machine(name) => {
                cx.draft.push(&["clusters", &cluster, "members", name, "scripts"], script);
            }
        }
    }
}

/// Converts a hook's command (a file, a program with arguments, or a bash script) to a script's `run` or `text` key and its value.
fn convert_hook_command(
    part: &mut Part<'_>,
    path: &[&str],
    index: usize,
    item: &Tree,
) -> Option<(&'static str, Value)> {
    let (last, above) = path.split_last()?;
    let key = format!("{last}[{index}]");
    let key: &str = &key;
    if let Some(what) = read_mark(item) {
        let message = format!("is {what}, which YAML cannot represent");
        let help = "write the program and its arguments as a list, or a script for bash";
        part.add_note(Why::Left, &[above, &[key]].concat(), message, help);
        return None;
    }
    if item.entries().is_empty() {
        return Some(match part.convert_to_json(&[above, &[key]].concat(), item)? {
            run @ Value::Array(_) => ("run", run),
            Value::String(text) if text.contains([' ', '\n']) => ("text", text.into()),
            Value::String(file) => ("run", json!([file])),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => return None,
        });
    }
    let mut above = part.below(above);
    above.put_back(key, item.clone());
    ["text", "run"].into_iter().find_map(|what| Some((what, above.take_value(&[key, what])?)))
}

/// Imports `bootstrap`.
pub fn import_bootstrap(part: &mut Part<'_>, cx: &mut Import<'_>) {
    for phase in part.below(&["bootstrap", "phases"]).keys() {
        let mut own = part.below(&["bootstrap", "phases", &phase]);
        for key in ["order", "condition"] {
            if let Some(value) = own.take_value(&[key]) {
                cx.draft.put(&["bootstrap", "phases", &phase, key], value);
            }
        }
        import_activation_scripts(&mut own, &["bootstrap", "phases", &phase], cx);
    }
    import_activation_scripts(&mut part.below(&["bootstrap"]), &["bootstrap"], cx);
    for key in part.below(&["bootstrap", "reconcilers"]).keys() {
        import_reconciler(&mut part.below(&["bootstrap", "reconcilers", &key]), &key, cx);
    }
}

fn import_activation_scripts(part: &mut Part<'_>, at: &[&str], cx: &mut Import<'_>) {
    for name in part.below(&["activationScripts"]).keys() {
        let to = [at, &["activationScripts", &name]].concat();
        let mut own = part.below(&["activationScripts", &name]);
        if let Some(text) = own.take_value(&["text"]) {
            cx.draft.put(&[&to[..], &["text"]].concat(), text);
        }
        for (index, dep) in own.take_texts(&["deps"]) {
            if cx.scripts.contains(&dep) {
                cx.draft.push(&[&to[..], &["deps"]].concat(), dep.into());
                continue;
            }
            let message = match BUILT_IN_STEPS.contains(&dep.as_str()) {
                true => {
                    format!("{dep} is a built-in step of cozystack-bootstrap, which nix8s runs automatically")
                }
                false => format!("there is no script {dep}"),
            };
            let help = "put the script in a later phase than its dependency: phases run in order";
            own.add_note(Why::Left, &[&format!("deps[{index}]")], message, help);
        }
        let help = "nothing to do: the plan shows the script";
        own.discard_with_note(&["supportsDryRun"], "a dry run never runs scripts", help);
    }
}

fn import_reconciler(part: &mut Part<'_>, key: &str, cx: &mut Import<'_>) {
    if let Some((_, managed)) = RECONCILERS.iter().find(|(name, _)| *name == key) {
        let message = format!("belongs to a reconciler that is built into nix8s ({managed})");
        for setting in part.keys() {
            part.discard_with_note(&[&setting], &message, "nothing to do");
        }
        return;
    }
    let to = ["bootstrap", "reconcilers", key];
    let run = match part.take_value(&["run"]) {
        Some(run) => Some(run),
        // Such a package loops by itself, and sleeps for its interval.
        None => {
            part.take_value(&["package"]).inspect(|_| cx.draft.put(&[&to[..], &["daemon"]].concat(), true))
        }
    };
    let Some(run) = run else {
        for setting in part.keys() {
            part.discard_with_note(
                &[&setting],
                "the reconciler is left out, because its program could not be imported",
                "set `run` to the reconciler's command",
            );
        }
        return;
    };
    cx.draft.put(&[&to[..], &["run"]].concat(), if run.is_array() { run } else { json!([run]) });
    for setting in ["enable", "watchPaths"] {
        if let Some(value) = part.take_value(&[setting]) {
            cx.draft.put(&[&to[..], &[setting]].concat(), value);
        }
    }
    if let Some(interval) = take_duration(part, &["interval"]) {
        cx.draft.put(&[&to[..], &["interval"]].concat(), interval);
    }
    for (_, after) in part.take_texts(&["after"]) {
        let today = RECONCILERS
            .iter()
            .find(|(name, _)| *name == after)
            .map_or(after.as_str(), |(_, managed)| *managed);
        cx.draft.push(&[&to[..], &["after"]].concat(), today.into());
    }
}
