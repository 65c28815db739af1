//! Reads scripts, phases and users' reconcilers into the model.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::super::get;
use super::super::get::Table;
use super::super::schema::bootstrap::RECONCILER;
use super::super::schema::script::SCRIPT_TABLE;
use super::member::Member;
use crate::model::BUILT_IN_PHASES;
use crate::model::Bootstrap;
use crate::model::FINAL_PHASE;
use crate::model::MachineName;
use crate::model::OnFailure;
use crate::model::PHASE_DEFAULT;
use crate::model::Phase;
use crate::model::Provisioner;
use crate::model::Repeat;
use crate::model::RunsOn;
use crate::model::Scope;
use crate::model::Script;
use crate::model::ScriptBody;
use crate::model::ScriptTrigger;
use crate::model::Transition;
use crate::model::UserReconciler;
use crate::model::provision::external;
use crate::model::setting::Kind;
use crate::value::digest;
use crate::value::syntax::code;
use crate::value::syntax::json;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// The order of a user's phase that sets no `order`. Such a phase runs after all phases that have an order.
const DEFAULT_PHASE_ORDER: u32 = u32::MAX - 1;

/// The events of `when`, without `phase`.
const MOMENTS: &[(&str, ScriptTrigger)] = &[
    ("pre-provision", ScriptTrigger::Before(Transition::Provision)),
    ("post-provision", ScriptTrigger::After(Transition::Provision)),
    ("pre-join", ScriptTrigger::Before(Transition::Join)),
    ("post-join", ScriptTrigger::After(Transition::Join)),
    ("pre-drain", ScriptTrigger::Before(Transition::Drain)),
    ("post-drain", ScriptTrigger::After(Transition::Drain)),
    ("pre-update", ScriptTrigger::Before(Transition::Update)),
    ("post-update", ScriptTrigger::After(Transition::Update)),
    ("post-delete", ScriptTrigger::After(Transition::Delete)),
    ("on-error", ScriptTrigger::OnError),
];

/// The place where a script is defined.
#[derive(Clone, Copy)]
enum Owner<'a> {
    /// A phase, or the scripts that run after all phases.
    Phase(&'a str),
    Cluster,
    Member(&'a MachineName),
}

struct Reader<'a, 'd> {
    phases: Vec<Phase>,
    members: &'a [Member<'d>],
    first_server: &'a MachineName,
    scripts: Vec<Script>,
    report: &'a mut Report,
}

/// Reads the scripts, phases and reconcilers of a cluster.
pub fn read_bootstrap(
    document: &Tree,
    cluster: &Tree,
    path: &Path<'_>,
    members: &[Member<'_>],
    first_server: &MachineName,
    report: &mut Report,
) -> Bootstrap {
    let phases = read_phases(document);
    let mut reader = Reader { phases, members, first_server, scripts: Vec::new(), report };
    let at = |keys: &[&str]| document.get_path(keys).map(Tree::entries).unwrap_or_default();
    let above = Path::Root;
    let above = above.key("bootstrap");
    let (all_phases, last) = (above.key("phases"), above.key("activationScripts"));
    for phase in at(&["bootstrap", "phases"]) {
        let path = all_phases.key(&phase.key);
        let path = path.key("activationScripts");
        for entry in phase.tree.get("activationScripts").map(Tree::entries).unwrap_or_default() {
            reader.read_script(
                &entry.tree,
                Some(&entry.key),
                Owner::Phase(&phase.key),
                &path.key(&entry.key),
            );
        }
    }
    for entry in at(&["bootstrap", "activationScripts"]) {
        reader.read_script(&entry.tree, Some(&entry.key), Owner::Phase(FINAL_PHASE.0), &last.key(&entry.key));
    }
    reader.read_list(cluster, Owner::Cluster, path);
    let above = path.key("members");
    for member in members {
        reader.read_list(
            &member.entry.tree,
            Owner::Member(&member.machine.name),
            &above.key(&member.entry.key),
        );
        if member.machine.provisioner == Provisioner::External {
            reader.add_provisioner_calls(document, member, &above.key(&member.entry.key));
        }
    }
    let Reader { phases, scripts, .. } = reader;
    Bootstrap { phases, scripts: sort_scripts(scripts), reconcilers: read_reconcilers(document) }
}

/// The built-in phases with the user's changes, and the user's own phases, sorted by order.
fn read_phases(document: &Tree) -> Vec<Phase> {
    let mut all = Bootstrap::default().phases;
    for entry in document.get_path(&["bootstrap", "phases"]).map(Tree::entries).unwrap_or_default() {
        let order = get::number(&entry.tree, &["order"]);
        let condition = entry.tree.get("condition").and_then(read_body);
        match all.iter_mut().find(|phase| phase.name == *entry.key) {
            Some(phase) => (phase.order, phase.condition) = (order.unwrap_or(phase.order), condition),
            None => all.push(Phase {
                name: entry.key.to_string(),
                order: order.unwrap_or(DEFAULT_PHASE_ORDER),
                condition,
                is_built_in: false,
            }),
        }
    }
    all.sort_by(|a, b| (a.order, &a.name).cmp(&(b.order, &b.name)));
    all
}

impl Reader<'_, '_> {
    /// Adds the calls of an external provisioner as scripts, so that the calls are planned, recorded and retried like any script.
    fn add_provisioner_calls(&mut self, document: &Tree, member: &Member<'_>, path: &Path<'_>) {
        let tables = [document.get_path(&["provisioning", "external"]), member.settings.tree.get("external")];
        let find_table = |key| tables.into_iter().flatten().rfind(|table| table.get(key).is_some());
        let program = find_table("run").map(|table| get::texts(table, &["run"])).unwrap_or_default();
        if program.is_empty() {
            let message = "has the provisioner external, but no program".to_owned();
            let help = Some("set provisioning.external.run".to_owned());
            return self.report.add_error(Problem {
                code: code::MISSING,
                span: member.entry.key_span,
                path,
                message,
                help,
            });
        }
        let entries =
            tables.into_iter().flatten().filter_map(|table| table.get("settings")).flat_map(Tree::entries);
        let settings: serde_json::Value =
            entries.map(|entry| (entry.key.to_string(), json::convert_without_nulls(&entry.tree))).collect();
        for (verb, when) in
            [("create", ScriptTrigger::Absent), ("delete", ScriptTrigger::After(Transition::Delete))]
        {
            let body = ScriptBody::Run([&program[..], &[verb.to_owned()]].concat());
            self.scripts.push(Script {
                digest: digest_script(&body, &[settings.to_string()].into()),
                settings: Some(settings.clone()),
                name: format!("external-{verb}"),
                when,
                scope: Scope::Node,
                nodes: Some([member.machine.name.clone()].into()),
                on: None,
                place: RunsOn::Local,
                body,
                deps: BTreeSet::new(),
                condition: None,
                timeout: Table::new(find_table("timeout"), &Kind::Table(&[external::PROGRAM]))
                    .duration("timeout"),
                on_failure: OnFailure::Stop,
                repeat: Repeat::Never,
            });
        }
    }

    /// Reads the scripts of a `scripts` list, in which each script has a `name` key.
    fn read_list(&mut self, tree: &Tree, owner: Owner<'_>, path: &Path<'_>) {
        let path = path.key("scripts");
        for (index, tree) in tree.get("scripts").map(Tree::items).unwrap_or_default().iter().enumerate() {
            self.read_script(tree, None, owner, &path.item(index));
        }
    }

    fn read_script(&mut self, tree: &Tree, key: Option<&str>, owner: Owner<'_>, path: &Path<'_>) {
        let named = get::text(tree, &["name"]);
        if let (Some(key), Some(named)) = (key, &named)
            && key != named
        {
            self.warn_about_ignored_key(
                tree,
                path,
                "name",
                &format!("the script is named after its key, {key}"),
            );
        }
        let Some(name) = key.map(str::to_owned).or(named) else { return };
        let Some(body) = tree.get("run").or_else(|| tree.get("text")).and_then(read_body) else { return };
        let Some(when) = self.read_moment(tree, owner, path) else { return };
        let nodes = self.read_nodes(tree, owner);
        // The script only names machines of other clusters.
        if nodes.as_ref().is_some_and(Vec::is_empty) {
            return;
        }
        let table = Table::new(Some(tree), &SCRIPT_TABLE);
        let place = table.word("where", &[("local", RunsOn::Local), ("node", RunsOn::Node)]);
        let scope = self.read_scope(tree, owner, nodes.is_some() || place == RunsOn::Node, path);
        if tree.get("repeat").is_some() && !matches!(when, ScriptTrigger::Phase { .. }) {
            self.warn_about_ignored_key(tree, path, "repeat", "a hook runs once for each event");
        }
        let deps: BTreeSet<String> = get::texts(tree, &["deps"]).into_iter().collect();
        let first = nodes.as_ref().and_then(|nodes| nodes.first());
        let on = match (scope, place) {
            (Scope::Node, _) => None,
            (Scope::Cluster, RunsOn::Node) => Some(first.unwrap_or(self.first_server).clone()),
            (Scope::Cluster, RunsOn::Local) => first.cloned(),
        };
        let failures = [("stop", OnFailure::Stop), ("continue", OnFailure::Continue)];
        let repeats = [("each-apply", Repeat::EachApply)];
        self.scripts.push(Script {
            settings: None,
            digest: digest_script(&body, &deps),
            name,
            when,
            scope,
            nodes: nodes.map(|nodes| nodes.into_iter().collect()),
            on,
            place,
            body,
            deps,
            condition: tree.get("condition").and_then(read_body),
            timeout: table.duration("timeout"),
            on_failure: table.word("onFailure", &failures),
            repeat: get::word(tree, &["repeat"], &repeats).unwrap_or(Repeat::Never),
        });
    }

    /// The event of `when`, or else the phase in which the script is defined.
    fn read_moment(&mut self, tree: &Tree, owner: Owner<'_>, path: &Path<'_>) -> Option<ScriptTrigger> {
        let when = get::text(tree, &["when"]);
        if let Some(when) = when.as_deref().filter(|when| *when != "phase") {
            if tree.get("phase").is_some() {
                self.warn_about_ignored_key(
                    tree,
                    path,
                    "phase",
                    &format!("a script with `when: {when}` runs in any phase"),
                );
            }
            return MOMENTS.iter().find(|(word, _)| *word == when).map(|(_, moment)| moment.clone());
        }
        let own = get::text(tree, &["phase"]);
        let name = match (own, owner) {
            (Some(own), _) => own,
            (None, Owner::Phase(phase)) => phase.to_owned(),
            (None, Owner::Cluster | Owner::Member(_)) => PHASE_DEFAULT.to_owned(),
        };
        let order = match name == FINAL_PHASE.0 {
            true => FINAL_PHASE.1,
            false => self.phases.iter().find(|phase| phase.name == name)?.order,
        };
        Some(ScriptTrigger::Phase { name, order })
    }

    /// The machines in the script's `nodes`, in the written order. `None` if the script is not limited to certain machines.
    fn read_nodes(&self, tree: &Tree, owner: Owner<'_>) -> Option<Vec<MachineName>> {
        if let Owner::Member(name) = owner {
            return Some(vec![name.clone()]);
        }
        tree.get("nodes")?;
        let machines = self.members.iter().map(|member| &member.machine);
        let is_it = |name: &str| {
            machines.clone().find(|m| m.name.as_str() == name || m.member.as_str() == name).map(|m| &m.name)
        };
        let named = get::texts(tree, &["nodes"]);
        Some(named.iter().filter_map(|name| is_it(name).cloned()).collect())
    }

    fn read_scope(&mut self, tree: &Tree, owner: Owner<'_>, names_machines: bool, path: &Path<'_>) -> Scope {
        let written = get::word(tree, &["scope"], &[("cluster", Scope::Cluster), ("node", Scope::Node)]);
        match (owner, written) {
            (Owner::Member(_), Some(Scope::Cluster)) => {
                self.warn_about_ignored_key(
                    tree,
                    path,
                    "scope",
                    "a member's scripts always have the scope node",
                );
                Scope::Node
            }
            (Owner::Member(_), _) => Scope::Node,
            (Owner::Phase(_) | Owner::Cluster, Some(scope)) => scope,
            (Owner::Phase(_) | Owner::Cluster, None) if names_machines => Scope::Node,
            (Owner::Phase(_) | Owner::Cluster, None) => Scope::Cluster,
        }
    }

    fn warn_about_ignored_key(&mut self, tree: &Tree, path: &Path<'_>, key: &str, why: &str) {
        let span = tree.get(key).map_or(tree.span, |tree| tree.span);
        let (path, message) = (&path.key(key), format!("has no effect: {why}"));
        self.report.add_warning(Problem { code: code::NO_EFFECT, span, path, message, help: None });
    }
}

/// A command: a list of arguments, or a script for bash.
fn read_body(tree: &Tree) -> Option<ScriptBody> {
    match tree.text() {
        Some(text) => Some(ScriptBody::Text(text.into_owned())),
        None => {
            let argv: Vec<String> = get::texts(tree, &[]);
            (!argv.is_empty()).then_some(ScriptBody::Run(argv))
        }
    }
}

fn digest_script(body: &ScriptBody, deps: &BTreeSet<String>) -> String {
    digest::short_sha256(serde_json::to_string(&(body, deps)).expect("strings are JSON").as_bytes())
}

/// Sorts scripts by phase and dependencies, and otherwise keeps the order of the document. Cycles have already been reported.
fn sort_scripts(mut left: Vec<Script>) -> Vec<Script> {
    left.sort_by_key(|script| match script.when {
        ScriptTrigger::Phase { order, .. } => order,
        ScriptTrigger::Before(_)
        | ScriptTrigger::After(_)
        | ScriptTrigger::Absent
        | ScriptTrigger::OnError => 0,
    });
    let mut sorted: Vec<Script> = Vec::with_capacity(left.len());
    while !left.is_empty() {
        let waits = |script: &Script| left.iter().any(|other| script.deps.contains(&other.name));
        let next = left.iter().position(|script| !waits(script)).unwrap_or(0);
        sorted.push(left.remove(next));
    }
    sorted
}

fn read_reconcilers(document: &Tree) -> BTreeMap<String, UserReconciler> {
    let entries = document.get_path(&["bootstrap", "reconcilers"]).map(Tree::entries).unwrap_or_default();
    let read = |tree: &Tree| UserReconciler {
        enable: Table::new(Some(tree), &RECONCILER).flag("enable"),
        after: get::texts(tree, &["after"]),
        run: get::texts(tree, &["run"]),
        interval: get::duration(tree, &["interval"]),
        watch_paths: get::texts(tree, &["watchPaths"]),
        is_daemon: tree.get("daemon").and_then(Tree::as_bool) == Some(true),
    };
    entries.iter().map(|entry| (entry.key.to_string(), read(&entry.tree))).collect()
}

/// The built-in phases with their orders, for the checks.
pub fn list_built_in_phases() -> impl Iterator<Item = (&'static str, i64)> {
    BUILT_IN_PHASES.iter().map(|(name, order)| (*name, i64::from(*order)))
}
