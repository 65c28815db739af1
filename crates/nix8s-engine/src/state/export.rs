//! Exports the desired and the observed state to files, for users and their own programs. nix8s reads only one thing
//! from them: how to reach machines that have left the configuration.
//!
//! Only changes are written. Only files of machines are ever removed, by the names that nix8s gives them.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::state::history::History;
use nix8s_core::state::history::MachineHistory;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::observed::Os;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::value::digest;
use serde::Deserialize;
use serde::Serialize;

use super::layout;
use crate::port::Store;

/// The version of the format of every export.
const SCHEMA: u32 = 1;

/// A machine's configuration, as stored in `nodes/<node>/config.json`.
#[derive(Serialize, Deserialize)]
struct Config<M> {
    schema: u32,
    machine: M,
}

/// The desired state of a machine, as stored in `desired/<node>.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Desired<'a> {
    schema: u32,
    role: Role,
    system: &'a StorePath,
    version: Option<&'a Version>,
}

/// A machine's observed state, as stored in `nodes/<node>/state.json`. The file has no timestamps, so it changes only when the
/// machine does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    schema: u32,
    /// How the machine answered.
    pub reach: SshReachability,
    os: Option<Os>,
    system: Option<StorePath>,
    /// The machine's Node object.
    pub node: Option<NodeState>,
    installation: Option<String>,
    joined: Option<Role>,
    removed: bool,
    errors: Vec<String>,
    /// The content of `config-hash`; if this is set and the file is missing, a user removed it.
    #[serde(rename = "configHash")]
    config_hash: Option<String>,
}

/// The last observation of a Node object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// The Ready condition.
    pub ready: bool,
    /// Who cordoned the node, if it is cordoned.
    pub cordon: Cordon,
    /// The kubelet's version.
    pub version: Version,
}

/// A machine's membership, as stored in `k8s/members/<node>`.
#[derive(Serialize, Deserialize)]
struct Member {
    schema: u32,
    machine: MachineName,
    role: Role,
}

/// Writes the exports, and remembers their content.
#[derive(Debug, Default)]
pub struct Exporter {
    machines: BTreeMap<MachineName, Written>,
    files: BTreeMap<String, String>,
    /// The member files that are up to date.
    members: BTreeMap<MachineName, Role>,
    members_were_listed: bool,
}

#[derive(Debug, Default)]
struct Written {
    machine: Option<Arc<Machine>>,
    system: Option<StorePath>,
    desired_hash: Option<String>,
    state: Option<State>,
}

/// Machines that are no longer configured, with their last configuration.
///
/// # Errors
/// When the state directory could not be read. An unreadable file is ignored: the machine's address is then unknown,
/// which its removal reports.
pub fn read_former_machines(
    store: &dyn Store,
    cluster: &Cluster,
) -> io::Result<BTreeMap<MachineName, Arc<Machine>>> {
    let mut former = BTreeMap::new();
    for name in store.list(layout::NODES)? {
        let Ok(name) = name.parse::<MachineName>() else { continue };
        if cluster.machines.contains_key(&name) {
            continue;
        }
        let Some(bytes) = store.read(&layout::config_path(&name))? else { continue };
        let Ok(config) = serde_json::from_slice::<Config<Machine>>(&bytes) else { continue };
        if config.schema == SCHEMA && config.machine.name == name {
            former.insert(name, Arc::new(config.machine));
        }
    }
    Ok(former)
}

/// Records a machine that only other computers have seen in their configuration.
///
/// # Errors
/// When the file could not be written.
pub fn save_former(store: &dyn Store, machine: &Machine) -> io::Result<()> {
    store.write(&layout::config_path(&machine.name), &to_json(&Config { schema: SCHEMA, machine }))
}

/// The last recorded state of a machine.
#[derive(Debug, Clone, Default)]
pub struct MachineRecord {
    /// The machine's last configuration.
    pub machine: Option<Machine>,
    /// The machine's last observed state.
    pub state: Option<State>,
}

/// Reads the last recorded state of a machine. An unreadable file counts as missing.
///
/// # Errors
/// When the state directory could not be read.
pub fn read_machine_record(store: &dyn Store, name: &MachineName) -> io::Result<MachineRecord> {
    let config = store.read(&layout::config_path(name))?;
    let config = config.and_then(|bytes| serde_json::from_slice::<Config<Machine>>(&bytes).ok());
    let state = store.read(&layout::observation_path(name))?;
    let state = state.and_then(|bytes| serde_json::from_slice::<State>(&bytes).ok());
    Ok(MachineRecord {
        machine: config.filter(|config| config.schema == SCHEMA).map(|config| config.machine),
        state: state.filter(|state| state.schema == SCHEMA),
    })
}

/// The digest to restore, if a user removed a machine's `config-hash`.
///
/// # Errors
/// When the state directory could not be read.
pub fn find_removed_hash(store: &dyn Store, name: &MachineName) -> io::Result<Option<(MachineName, String)>> {
    if store.exists(&layout::config_hash_path(name))? {
        return Ok(None);
    }
    let Some(bytes) = store.read(&layout::observation_path(name))? else { return Ok(None) };
    let state: Option<State> = serde_json::from_slice(&bytes).ok();
    Ok(state.and_then(|state| state.config_hash).map(|hash| (name.clone(), hash)))
}

impl Exporter {
    /// Writes what has changed since the last time, and removes the files of forgotten machines.
    ///
    /// # Errors
    /// When a file could not be written; the next call tries again.
    pub fn export(
        &mut self,
        store: &dyn Store,
        cluster: &Cluster,
        former: &BTreeMap<MachineName, Arc<Machine>>,
        seen: &Observed,
    ) -> io::Result<()> {
        let mut out = Vec::new();
        for machine in cluster.machines.values() {
            self.load_previous_state(store, machine)?;
            self.add_machine_files(machine, seen, &mut out);
        }
        self.add_cluster_files(seen, &mut out);
        let out = self.select_changed(store, out)?;
        if !out.is_empty() {
            // `machines` already describes these files, and would keep the next call from writing them.
            store.write_all(&out).inspect_err(|_| self.machines.clear())?;
        }
        for (path, bytes) in &out {
            self.files.insert(path.clone(), digest::short_sha256(bytes));
        }
        let joined = seen
            .history
            .machines
            .iter()
            .filter_map(|(name, history)| Some((name, history.joined.as_ref()?.role)));
        self.members.extend(joined.map(|(name, role)| (name.clone(), role)));
        self.remove_former_member_files(store, &seen.history)?;
        remove_absent_platform_files(store, seen)?;
        remove_forgotten_machine_files(store, former, &seen.history)
    }

    /// Reads what an earlier run wrote for a machine.
    fn load_previous_state(&mut self, store: &dyn Store, machine: &Machine) -> io::Result<()> {
        if !self.machines.contains_key(&machine.name) {
            let bytes = store.read(&layout::observation_path(&machine.name))?;
            let state = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
            self.machines.insert(machine.name.clone(), Written { state, ..Written::default() });
        }
        Ok(())
    }

    /// Adds those files of a machine that may have changed.
    fn add_machine_files(
        &mut self,
        machine: &Arc<Machine>,
        seen: &Observed,
        out: &mut Vec<(String, Vec<u8>)>,
    ) {
        let name = &machine.name;
        let written = self.machines.entry(name.clone()).or_default();
        if !written.machine.as_ref().is_some_and(|before| Arc::ptr_eq(before, machine)) {
            out.push((layout::config_path(name), to_json(&Config { schema: SCHEMA, machine: &**machine })));
            written.machine = Some(machine.clone());
        }
        let wanted = seen.wanted.as_option().and_then(|systems| systems.get(name));
        if let Some(wanted) = wanted
            && written.system.as_ref() != Some(&wanted.path)
        {
            let desired = Desired {
                schema: SCHEMA,
                role: machine.role,
                system: &wanted.path,
                version: wanted.version.as_ref(),
            };
            let bytes = to_json(&desired);
            written.desired_hash = Some(digest::short_sha256(&bytes));
            written.system = Some(wanted.path.clone());
            out.push((layout::desired_state_path(name), bytes));
        }
        let running = seen.machines.get(name).and_then(|m| m.probe.as_ref()?.running.as_ref());
        let runs_wanted =
            running.is_some_and(|running| wanted.is_some_and(|wanted| wanted.path == running.path));
        let before = written.state.as_ref().and_then(|state| state.config_hash.clone());
        let hash = if runs_wanted { written.desired_hash.clone() } else { before };
        let state = build_state(seen, name, hash);
        if written.state.as_ref() != Some(&state) {
            out.push((layout::observation_path(name), to_json(&state)));
            out.extend(
                state.config_hash.clone().map(|hash| (layout::config_hash_path(name), hash.into_bytes())),
            );
            written.state = Some(state);
        }
    }

    fn add_cluster_files(&mut self, seen: &Observed, out: &mut Vec<(String, Vec<u8>)>) {
        let history = &seen.history;
        out.extend(
            history.initialized.map(|at| (layout::INITIALIZED.to_owned(), at.to_string().into_bytes())),
        );
        let first = history.first_server.as_ref();
        out.extend(first.map(|name| (layout::FIRST_SERVER.to_owned(), name.to_string().into_bytes())));
        let bad: BTreeMap<&MachineName, _> = history
            .machines
            .iter()
            .filter(|(_, history)| !history.bad.is_empty())
            .map(|(name, history)| (name, &history.bad))
            .collect();
        if !bad.is_empty() || self.files.contains_key(layout::BAD_SYSTEMS) {
            let content = serde_json::json!({ "schema": SCHEMA, "machines": bad });
            out.push((layout::BAD_SYSTEMS.to_owned(), to_json(&content)));
        }
        for (machine, history) in &history.machines {
            if let Some(joined) =
                history.joined.as_ref().filter(|j| self.members.get(machine) != Some(&j.role))
            {
                let member = Member { schema: SCHEMA, machine: machine.clone(), role: joined.role };
                out.push((layout::member_path(machine), to_json(&member)));
            }
        }
        if let Some(version) = seen.api.as_option().and_then(|api| api.platforms.get("cozystack")) {
            out.push((layout::platform_path("cozystack", "installed"), b"true".to_vec()));
            out.push((layout::platform_path("cozystack", "version"), version.clone().into_bytes()));
        }
    }

    /// The files that differ from what this or an earlier run has written.
    fn select_changed(
        &mut self,
        store: &dyn Store,
        out: Vec<(String, Vec<u8>)>,
    ) -> io::Result<Vec<(String, Vec<u8>)>> {
        let mut changed = Vec::new();
        for (path, bytes) in out {
            let hash = digest::short_sha256(&bytes);
            let is_same = match self.files.get(&path) {
                Some(before) => *before == hash,
                None => store.read(&path)?.is_some_and(|there| there == bytes),
            };
            if is_same {
                self.files.insert(path, hash);
            } else {
                changed.push((path, bytes));
            }
        }
        Ok(changed)
    }

    /// Removes the files of machines that are no longer members, if the files say that nix8s wrote them.
    fn remove_former_member_files(&mut self, store: &dyn Store, history: &History) -> io::Result<()> {
        let is_member =
            |name: &MachineName| history.machines.get(name).is_some_and(|history| history.joined.is_some());
        let left: Vec<MachineName> = if self.members_were_listed {
            self.members.keys().filter(|name| !is_member(name)).cloned().collect()
        } else {
            let listed = store.list(layout::MEMBERS)?;
            let names = listed.iter().filter_map(|name| name.parse().ok());
            names.filter(|name| !is_member(name)).collect()
        };
        self.members_were_listed = true;
        for name in left {
            let path = layout::member_path(&name);
            let is_managed =
                store.read(&path)?.and_then(|bytes| serde_json::from_slice::<Member>(&bytes).ok());
            if is_managed.is_some_and(|member| member.machine == name) {
                store.remove(&path)?;
            }
            self.files.remove(&path);
            self.members.remove(&name);
        }
        Ok(())
    }
}

/// Removes the export about Cozystack when the API server reports that it is not installed.
fn remove_absent_platform_files(store: &dyn Store, seen: &Observed) -> io::Result<()> {
    let is_absent = seen.api.as_option().is_some_and(|api| !api.platforms.contains_key("cozystack"));
    let installed = layout::platform_path("cozystack", "installed");
    if is_absent && store.read(&installed)?.is_some_and(|bytes| bytes == b"true") {
        store.remove(&layout::platform_path("cozystack", "version"))?;
        store.remove(&installed)?;
    }
    Ok(())
}

/// Removes the files of forgotten machines that are no longer configured, each by its name; other files in their
/// directories stay, and so do those directories.
fn remove_forgotten_machine_files(
    store: &dyn Store,
    former: &BTreeMap<MachineName, Arc<Machine>>,
    history: &History,
) -> io::Result<()> {
    for name in former.keys().filter(|name| !history.machines.contains_key(*name)) {
        if store.read(&layout::config_path(name))?.is_none() {
            continue;
        }
        store.remove(&layout::desired_state_path(name))?;
        store.remove(&layout::observation_path(name))?;
        store.remove(&layout::config_hash_path(name))?;
        store.remove(&layout::delete_marker_path(name))?;
        store.remove(&layout::undelete_marker_path(name))?;
        // This file is removed last, because it shows that the others belong to nix8s.
        store.remove(&layout::config_path(name))?;
        if store.list(&layout::node_directory(name))?.is_empty() {
            store.remove(&layout::node_directory(name))?;
        }
    }
    Ok(())
}

fn build_state(seen: &Observed, name: &MachineName, config_hash: Option<String>) -> State {
    static NO_HISTORY: std::sync::LazyLock<MachineHistory> =
        std::sync::LazyLock::new(MachineHistory::default);
    let machine = seen.machines.get(name);
    let probe = machine.and_then(|m| m.probe.as_ref());
    let history = seen.history.machines.get(name).unwrap_or(&NO_HISTORY);
    let node = seen.api.as_option().and_then(|api| api.nodes.get(name));
    let errors =
        history.failures.iter().map(|(kind, failures)| format!("{}: {}", kind.as_str(), failures.message));
    State {
        schema: SCHEMA,
        reach: machine.map_or(SshReachability::Unknown, |m| m.reach.clone()),
        os: probe.map(|p| p.os.clone()),
        system: probe.and_then(|p| p.running.as_ref()).map(|s| s.path.clone()),
        node: node.map(|n| NodeState { ready: n.ready, cordon: n.cordon, version: n.version.clone() }),
        installation: history.provisioned.as_ref().map(|p| p.installation.clone()),
        joined: history.joined.as_ref().map(|j| j.role),
        removed: history.removed,
        errors: errors.collect(),
        config_hash,
    }
}

fn to_json<T: Serialize>(content: &T) -> Vec<u8> {
    serde_json::to_vec_pretty(content).expect("exports have string keys")
}
