//! Imports a hive of NixOS machines: colmena's `hive.nix`, or a directory with one file for each machine.
//!
//! Addresses, SSH options and the k3s role become nix8s settings. Everything else stays in NixOS options, or in the machine's own
//! file, which is then listed as a module.

mod address;
mod own_options;
mod stages;

use serde_json::Value;
use serde_json::json;

use super::draft::Draft;
use super::flags;
use super::note::Why;
use super::source::Part;
use super::source::Source;
use super::source::read_mark;
use crate::model::distribution::k3s::flags::Flag;

/// The path of the cluster in the new document. A hive has no cluster name.
const CLUSTER_PATH: &[&str] = &["clusters", "hive"];

/// The settings whose values are imported unchanged, with their old and new paths.
const MOVES: &[(&[&str], &[&str])] = &[
    (&["deployment", "targetPort"], &["ssh", "port"]),
    (&["deployment", "targetUser"], &["ssh", "user"]),
    (&["networking", "nameservers"], &["network", "nameservers"]),
    (&["networking", "useDHCP"], &["network", "dhcp"]),
    (&["disko", "devices"], &["disko", "devices"]),
    (&["boot", "kernelParams"], &["boot", "kernelParams"]),
    (&["boot", "kernelModules"], &["boot", "kernelModules"]),
    (&["system", "stateVersion"], &["stateVersion"]),
    (&["users", "users", "root", "openssh", "authorizedKeys", "keys"], &["ssh", "authorizedKeys"]),
];

/// Where a machine's other settings go.
#[derive(Clone, Copy, PartialEq)]
enum OtherSettings {
    /// The settings become NixOS options.
    Options,
    /// The settings stay in the machine's own file.
    File,
}

/// Settings that nix8s needs even if the machine's file contains them, too.
const ALWAYS_IMPORTED: &[&str] = &["ssh", "stateVersion"];

/// The options that are not imported, each with the message and the help text of its note.
const UNSUPPORTED_OPTIONS: &[(&[&str], &str, &str)] = &[
    (&["deployment", "allowLocalDeployment"], "nix8s reaches every machine over SSH", "nothing to do"),
    (
        &["deployment", "replaceUnknownProfiles"],
        "nix8s detects which system the machine runs",
        "nothing to do",
    ),
    (
        &["deployment", "sshOptions"],
        "nix8s has no setting for arbitrary SSH options",
        "add the options to your ssh_config",
    ),
    (&["deployment", "tags"], "nix8s has no tags", "select machines with --node, or with exec --role"),
    (
        &["services", "k3s", "package"],
        "the cluster's `version` selects the k3s package",
        "set the cluster's `version`",
    ),
    (&["services", "k3s", "serverAddr"], "nix8s sets the server address itself", "nothing to do"),
    (
        &["services", "k3s", "configPath"],
        "the import does not read files on machines",
        "copy the file's settings to the cluster's k3s.config",
    ),
    (
        &["services", "k3s", "environmentFile"],
        "the import does not read files on machines",
        "set the file's variables under nixos.systemd.services.k3s",
    ),
];

/// Imports every machine.
pub fn import_hive(source: &mut Source, draft: &mut Draft) {
    let mut all = source.root_part();
    note_meta(&mut all);
    draft.put(&[CLUSTER_PATH, &["distribution"]].concat(), "k3s");
    let message = "a hive has no cluster name, so nix8s names the cluster `hive`";
    all.add_note(Why::Added, &["meta", "name"], message, "rename clusters.hive before the first apply");
    let mut found = CollectedSettings::default();
    for key in all.keys().into_iter().filter(|key| key != "meta" && key != "network" && key != "defaults") {
        import_machine(&mut all, &key, draft, &mut found);
    }
    import_defaults(&mut all, draft);
    for kind in &found.provisioners {
        draft.put(
            &["provisioning", kind],
            if *kind == "iso" { json!({ "system": "minimal" }) } else { json!({}) },
        );
    }
    add_default_sudo(&mut all, draft);
    note_missing_token(&mut all, &found);
    move_flags_to_cluster(&mut all, draft, &found);
}

/// Settings of the cluster that a hive repeats for each machine.
#[derive(Default)]
struct CollectedSettings {
    provisioners: Vec<&'static str>,
    /// Each machine's flags of k3s.
    flags: Vec<flags::Machine>,
}

fn note_meta(all: &mut Part<'_>) {
    for at in ["meta", "network"] {
        let help = "set nixpkgs: nixos-26.11, or the release that the hive pins";
        all.discard_with_note(&[at, "nixpkgs"], "nix8s selects nixpkgs by the name of a release", help);
        for key in ["description", "name"] {
            all.discard_with_note(&[at, key], "nix8s has no such setting", "keep the text as a comment");
        }
        for key in ["specialArgs", "nodeSpecialArgs", "nodeNixpkgs"] {
            all.discard_with_note(
                &[at, key],
                "nix8s sets the arguments of modules itself",
                "move the setting to a module under nixosModules",
            );
        }
        let help = "configure nix.buildMachines where nix8s runs";
        all.discard_with_note(
            &[at, "machinesFile"],
            "remote builders are not part of a nix8s configuration",
            help,
        );
    }
}

/// Sets `ssh.sudo` for SSH users other than root, because colmena uses sudo by default.
fn add_default_sudo(all: &mut Part<'_>, draft: &mut Draft) {
    let template: &[&str] = &["nodes", "hive"];
    let members = draft.get(&[CLUSTER_PATH, &["members"]].concat()).and_then(Value::as_object);
    let members: Vec<String> = members.into_iter().flat_map(|members| members.keys().cloned()).collect();
    let members = members.iter().map(|key| (key.as_str(), [CLUSTER_PATH, &["members", key]].concat()));
    for (key, own) in std::iter::once(("defaults", template.to_vec())).chain(members.collect::<Vec<_>>()) {
        let says = |key| draft.get(&[&own[..], &["ssh", key]].concat());
        let is_root = says("user").is_none_or(|user| user == "root");
        if is_root || says("sudo").is_some() || draft.get(&[template, &["ssh", "sudo"]].concat()).is_some() {
            continue;
        }
        draft.put(&[&own[..], &["ssh", "sudo"]].concat(), "passwordless");
        let message = "colmena uses sudo, so ssh.sudo is set to passwordless";
        let help = "if sudo asks for a password, set ssh.sudo: password";
        all.add_note(Why::Added, &[key, "deployment", "targetUser"], message, help);
    }
}

/// Imports the hive's `defaults` as a template that every machine extends.
fn import_defaults(all: &mut Part<'_>, draft: &mut Draft) {
    draft.put(&["nodes", "hive"], json!({}));
    let mut part = all.below(&["defaults"]);
    import_settings(&mut part, &["nodes", "hive"], OtherSettings::Options, draft);
    import_options(&mut part, &["nodes", "hive", "nixos"], draft);
}

fn import_machine(all: &mut Part<'_>, key: &str, draft: &mut Draft, found: &mut CollectedSettings) {
    let has_own_options = all.peek(&[key, "_value"]).is_some_and(own_options::are_used);
    // Kubernetes allows no capitals in the name of a node.
    let member = if has_own_options { key.to_lowercase() } else { key.to_owned() };
    let own = [CLUSTER_PATH, &["members", &member]].concat();
    draft.put(&own, json!({ "node": "hive" }));
    let file = all.take_value(&[key, "_file"]);
    let shared = all.take_texts(&[key, "_shared"]).into_iter().map(|(_, path)| Value::from(path));
    let modules: Value = file.iter().cloned().chain(shared).collect();
    let inside = [key, "_value"];
    let mut part = all.below(if file.is_some() { &inside } else { &inside[..1] });
    if let Some(what) = part.peek(&[]).and_then(read_mark) {
        part.take_all();
        let message = format!("is {what}, so nothing can be imported from it");
        part.add_note(
            Why::Missing,
            &[],
            message,
            "set ip and role, and list the machine's file under nixosModules",
        );
    }
    let rest = if file.is_some() { OtherSettings::File } else { OtherSettings::Options };
    if rest == OtherSettings::File {
        note_k3s_options(&mut part);
        stages::copy_disk_devices(&mut part.below(&["disko"]), &own, draft);
    }
    let name = part.take_text(&["networking", "hostName"]).unwrap_or_else(|| key.to_owned());
    draft.put(&[&own[..], &["name"]].concat(), if has_own_options { name.to_lowercase() } else { name });
    let flags = take_k3s_flags(&mut part);
    match has_own_options {
        true => own_options::import_machine(&mut part, &own, draft),
        false => address::import_address(&mut part, &own, rest, flags::find_node_ip(&flags), draft),
    }
    import_settings(&mut part, &own, rest, draft);
    stages::choose_admin(&part, &own, draft);
    if !own_options::import_role(&mut part, &own, draft) {
        import_role(&mut part, &member, &own, flags, draft, found);
    }
    let has_layout = draft.get(&[&own[..], &["disko"]].concat()).is_some();
    let kind = match (has_layout, rest) {
        (true, OtherSettings::File) => "iso",
        (true, OtherSettings::Options) => "nixos-anywhere",
        (false, _) => "nixos-rebuild",
    };
    draft.put(&[&own[..], &["provisioner"]].concat(), kind);
    if !found.provisioners.contains(&kind) {
        found.provisioners.push(kind);
    }
    if part.take_bool(&["deployment", "buildOnTarget"]) == Some(true) {
        let (message, help) = (
            "nix8s sets the build location per cluster, not per machine",
            "set `build: remote` in the cluster to build on its machines",
        );
        part.add_note(Why::Changed, &["deployment", "buildOnTarget"], message, help);
    }
    match file {
        // The file contains the other settings, and overrides these.
        Some(_) => {
            draft.put(&[&own[..], &["nixosModules"]].concat(), modules);
            part.take_all();
        }
        None => import_options(&mut part, &[&own[..], &["nixos"]].concat(), draft),
    }
}

/// Notes settings in the machine's file that nix8s sets as well.
fn note_k3s_options(part: &mut Part<'_>) {
    if part
        .below(&["services", "k3s"])
        .keys()
        .iter()
        .any(|key| !["enable", "role", "_nix8s"].contains(&key.as_str()))
    {
        let message = "the machine's file and nix8s now both configure k3s";
        part.add_note(Why::Changed, &["services", "k3s"], message, "keep only enable and role in the file");
    }
}

/// Takes the k3s flags, including the flags that newer NixOS modules express as options.
fn take_k3s_flags(part: &mut Part<'_>) -> Vec<Flag> {
    let mut all = flags::take_flags(part, &["services", "k3s", "extraFlags"]);
    for (option, name) in [
        ("nodeIP", "node-ip"),
        ("nodeName", "node-name"),
        ("nodeLabel", "node-label"),
        ("nodeTaint", "node-taint"),
    ] {
        let path = ["services", "k3s", option];
        let one = part.take_text(&path).into_iter();
        let values: Vec<String> =
            one.chain(part.take_texts(&path).into_iter().map(|(_, text)| text)).collect();
        all.extend(values.into_iter().map(|value| Flag { name: name.to_owned(), value: Some(value) }));
    }
    all
}

/// Imports the settings that machines and defaults share.
fn import_settings(part: &mut Part<'_>, own: &[&str], rest: OtherSettings, draft: &mut Draft) {
    for (from, to) in
        MOVES.iter().filter(|(_, to)| rest == OtherSettings::Options || ALWAYS_IMPORTED.contains(&to[0]))
    {
        if let Some(value) = part.take_value(from) {
            draft.put(&[own, to].concat(), value);
        }
    }
    let login = part.take_text(&["services", "openssh", "settings", "PermitRootLogin"]);
    match login.as_deref() {
        Some("no") => draft.put(&[own, &["ssh", "rootLogin"]].concat(), "no"),
        Some("prohibit-password" | "without-password") => {
            draft.put(&[own, &["ssh", "rootLogin"]].concat(), "key");
        }
        Some(other) => {
            let message = format!("{other:?} is not supported: root logs in with a key or not at all");
            part.add_note(
                Why::Changed,
                &["services", "openssh", "settings", "PermitRootLogin"],
                message,
                "nothing to do",
            );
        }
        None => {}
    }
    if let Some(command) = part.take_value(&["deployment", "privilegeEscalationCommand"]) {
        let word = if command.to_string().contains("\"-S\"") { "password" } else { "passwordless" };
        draft.put(&[own, &["ssh", "sudo"]].concat(), word);
        let message = format!("{command} is now ssh.sudo: {word}");
        part.add_note(
            Why::Changed,
            &["deployment", "privilegeEscalationCommand"],
            message,
            "check whether sudo asks for a password",
        );
    }
    for (path, message, help) in UNSUPPORTED_OPTIONS {
        part.discard_with_note(path, message, help);
    }
    for key in part.below(&["deployment", "keys"]).keys() {
        part.take(&["deployment", "keys", &key]);
        let message = "the secrets of a hive are not imported";
        let help = "store the secret in a file, and copy the file with a script after provisioning";
        part.add_note(Why::Secret, &["deployment", "keys", &key], message, help);
    }
}

fn import_role(
    part: &mut Part<'_>,
    key: &str,
    own: &[&str],
    k3s_arguments: Vec<Flag>,
    draft: &mut Draft,
    found: &mut CollectedSettings,
) {
    if stages::note_unknown_role(part) {
        return;
    }
    let enable = part.take_bool(&["services", "k3s", "enable"]);
    let role = part.take_text(&["services", "k3s", "role"]);
    if enable != Some(true) {
        draft.put(&[own, &["role"]].concat(), "none");
        return;
    }
    let role = match role.as_deref() {
        Some("agent") => "worker",
        Some("server") | None => "control-plane",
        Some(other) => {
            let message = format!("k3s has no role {other:?}; the machine is imported as a control plane");
            part.add_note(Why::Changed, &["services", "k3s", "role"], message, "set the member's role");
            "control-plane"
        }
    };
    draft.put(&[own, &["role"]].concat(), role);
    let begins = k3s_arguments.iter().any(|flag| flag.name == "cluster-init");
    if part.take_bool(&["services", "k3s", "clusterInit"]) == Some(true) || begins {
        draft.put(&[CLUSTER_PATH, &["ha", "firstServer"]].concat(), key);
    }
    drop_tokens(part);
    let flags = flags::import_machine_flags(k3s_arguments, own, part, draft);
    found.flags.push(flags::Machine { key: key.to_owned(), role, flags });
    for item in part.take_items(&["services", "k3s", "disable"]) {
        let Some(value) = part.convert_to_json(&["services", "k3s", "disable"], &item) else { continue };
        let at = [CLUSTER_PATH, &["k3s", "disable"]].concat();
        if !draft.get(&at).and_then(Value::as_array).is_some_and(|list| list.contains(&value)) {
            draft.push(&at, value);
        }
    }
}

/// Removes the k3s token options, with a note for each, because nix8s manages tokens itself.
fn drop_tokens(part: &mut Part<'_>) {
    for key in ["token", "agentToken", "tokenFile", "agentTokenFile"] {
        let path = ["services", "k3s", key];
        if part.take(&path).is_none() {
            continue;
        }
        let (why, message) = if key.ends_with("File") {
            (
                Why::Left,
                "is not imported: nix8s manages the cluster's tokens itself, and copies them to the machines",
            )
        } else {
            (Why::Secret, "is a secret in the configuration; its value was not imported")
        };
        part.add_note(
            why,
            &path,
            message,
            "import the running cluster's token: see the note on clusters.hive.secrets",
        );
    }
}

/// Notes that the token of a running cluster has to be kept, because k3s does not start with a different token.
fn note_missing_token(all: &mut Part<'_>, found: &CollectedSettings) {
    if found.flags.iter().any(|machine| machine.role == "control-plane") {
        let message = "if this cluster already runs, import its token: otherwise nix8s generates a new token, and k3s does not start";
        let help = "before the first apply, print the token on a server (`sudo cat /var/lib/rancher/k3s/server/token`), run \
                    `nix8s secrets generate`, and store the token as `token` with `nix8s secrets edit`";
        all.add_note(Why::Missing, &["clusters", "hive", "secrets"], message, help);
    }
}

/// Moves the flags that every machine repeats to the cluster's settings.
fn move_flags_to_cluster(all: &mut Part<'_>, draft: &mut Draft, found: &CollectedSettings) {
    flags::import_shared_flags(&found.flags, CLUSTER_PATH, all, draft);
}

/// Imports everything else: modules by their paths, and NixOS options.
fn import_options(part: &mut Part<'_>, to: &[&str], draft: &mut Draft) {
    let above = &to[..to.len() - 1];
    for (index, module) in part.take_items(&["imports"]).iter().enumerate() {
        if let Some(path) = part.convert_to_json(&[&format!("imports[{index}]")], module) {
            match path {
                Value::String(_) => draft.push(&[above, &["nixosModules"]].concat(), path),
                Value::Object(_) => draft.put(to, path),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
                    let help = "use the path of a file, or a map of NixOS options";
                    part.add_note(Why::Left, &[&format!("imports[{index}]")], "is not a NixOS module", help);
                }
            }
        }
    }
    for key in part.keys().into_iter().filter(|key| key != "deployment") {
        if let Some(value) = part.take_value(&[&key]) {
            let is_nothing = value.as_object().is_some_and(|map| map.values().all(is_empty));
            if !is_nothing {
                draft.put(&[to, &[&key]].concat(), value);
            }
        }
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Object(map) => map.values().all(is_empty),
        Value::Null => true,
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => false,
    }
}
