//! Imports node configurations as templates, and the machines of provisioners as members.

use serde_json::Value;

use super::super::note::Why;
use super::super::source::Part;
use super::super::source::read_mark;
use super::Import;
use super::Move;

const MACHINE_MOVES: &[Move] = &[
    (&["role"], &["role"]),
    (&["profiles"], &["profiles"]),
    (&["mac"], &["network", "mac"]),
    (&["ssh", "host"], &["ssh", "host"]),
    (&["ssh", "port"], &["ssh", "port"]),
    (&["ssh", "user"], &["ssh", "user"]),
    (&["ssh", "keyFile"], &["ssh", "keyFile"]),
];

const EXTENSION_MOVES: &[Move] = &[
    (&["drbd", "enable"], &["extensions", "drbd", "enable"]),
    (&["gpu", "enable"], &["extensions", "gpu", "enable"]),
    (&["gpu", "vendor"], &["extensions", "gpu", "vendor"]),
    (&["storage", "enable"], &["extensions", "storage", "enable"]),
    (&["monitoring", "enable"], &["extensions", "monitoring", "enable"]),
    (&["monitoring", "nodeExporter"], &["extensions", "monitoring", "nodeExporter"]),
];

const DISKO_MOVES: &[Move] = &[
    (&["enable"], &["install", "enable"]),
    (&["profile"], &["install", "profile"]),
    (&["disks", "main"], &["install", "disks", "main"]),
    (&["disks", "etcd"], &["install", "disks", "etcd"]),
    (&["disks", "data"], &["install", "disks", "data"]),
    (&["partitions", "boot"], &["install", "bootSize"]),
    (&["encryption", "enable"], &["install", "encryption", "enable"]),
    (&["encryption", "keyFile"], &["install", "encryption", "keyFile"]),
];

/// Imports a node configuration.
pub fn import_template(part: &mut Part<'_>, key: &str, cx: &mut Import<'_>) {
    let Some(name) = cx.templates.find_new_name(key).map(str::to_owned) else { return };
    let at = ["nodes", name.as_str()];
    cx.draft.put(&at, Value::Object(serde_json::Map::new()));
    if let Some(parent) = part.take_text(&["extends"]) {
        let today = cx.templates.find_new_name(&parent).map(str::to_owned);
        cx.draft.put(&["nodes", &name, "extends"], today.unwrap_or(parent));
    }
    import_shared_settings(part, &at, cx);
}

/// Imports a machine of a provisioner.
pub fn import_member(part: &mut Part<'_>, kind: &str, key: &str, cx: &mut Import<'_>) {
    let Some(name) = cx.machines.find_new_name(key).map(str::to_owned) else { return };
    if let Some(template) = part.take_text(&["configuration"]) {
        let today = cx.templates.find_new_name(&template).map(str::to_owned);
        cx.set_in_member(&name, &["node"], today.unwrap_or(template));
    }
    // cozystack-bootstrap uses host names without the cluster's name, and Kubernetes knows the nodes by them.
    cx.set_in_member(&name, &["name"], name.as_str());
    cx.set_in_member(&name, &["provisioner"], kind);
    match part.take_value(&["ip"]) {
        Some(ip) => {
            if ip != "auto"
                && !matches!(kind, "terraform" | "lima")
                && !std::mem::replace(&mut cx.has_noted_dhcp, true)
            {
                let message = "cozystack-bootstrap makes each `ip` a static address, but nix8s needs the prefix length for that, and uses DHCP without it";
                let help = "reserve the addresses in your DHCP server, or set network.interface, network.prefixLength and network.gateway";
                part.add_note(Why::Missing, &["ip"], message, help);
            }
            cx.set_in_member(&name, &["ip"], ip);
        }
        None if matches!(kind, "terraform" | "lima") => cx.set_in_member(&name, &["ip"], "auto"),
        None => part.add_note(Why::Missing, &["ip"], "the machine has no address", "set the member's ip"),
    }
    let cluster = cx.cluster.clone();
    let at = ["clusters", cluster.as_str(), "members", name.as_str()];
    if part.peek(&["modules"]).is_some() {
        // cozystack-bootstrap appends a node's modules to its template's modules, but in nix8s a member's list replaces the
        // template's list.
        let inherited = find_inherited(cx, &at, &["nixosModules"]).and_then(Value::as_array).cloned();
        for module in inherited.unwrap_or_default() {
            cx.draft.push(&[&at[..], &["nixosModules"]].concat(), module);
        }
    }
    import_shared_settings(part, &at, cx);
    if matches!(kind, "nixos-rebuild" | "manual") && !has_root_file_system(cx, &at) {
        let message =
            "the machine's root file system is not configured, and nix8s did not partition its disk";
        let help = format!("run `nix8s node hardware {name}` to detect the file systems");
        part.add_note(Why::Missing, &["disko"], message, &help);
    }
    if kind == "lima" {
        for key in ["cpus", "memory", "disk", "vmType", "image"] {
            if let Some(value) = part.take_value(&[key]) {
                cx.set_in_member(&name, &["lima", key], value);
            }
        }
    }
    if matches!(kind, "terraform" | "external") {
        // Everything else is for the program that creates the machine.
        let above: &[&str] = if kind == "terraform" { &["terraform"] } else { &["external", "settings"] };
        for key in part.keys() {
            if part.is_empty(&[&key]) {
                part.take(&[&key]);
            } else if let Some(value) = part.take_value(&[&key]) {
                cx.set_in_member(&name, &[above, &[&key]].concat(), value);
            }
        }
    }
}

/// Whether a machine, or a template that it extends, defines file systems or names a module that may do so.
fn has_root_file_system(cx: &Import<'_>, member: &[&str]) -> bool {
    let says: [&[&str]; 4] =
        [&["install", "disks", "main"], &["disko"], &["nixosModules"], &["nixos", "fileSystems"]];
    says.iter().any(|keys| find_inherited(cx, member, keys).is_some())
}

/// A setting of a machine, or else of the nearest template that has the setting.
fn find_inherited<'a>(cx: &'a Import<'_>, member: &[&str], keys: &[&str]) -> Option<&'a Value> {
    let mut at = member.to_vec();
    let mut seen = Vec::new();
    loop {
        let of = |keys: &[&str]| cx.draft.get(&[&at, keys].concat());
        if let Some(value) = of(keys) {
            return Some(value);
        }
        let above = of(&["node"]).or_else(|| of(&["extends"])).and_then(Value::as_str);
        // Templates that extend each other are reported when the result is validated.
        let above = above.filter(|name| !seen.contains(name))?;
        seen.push(above);
        at = vec!["nodes", above];
    }
}

/// Sets `ssh.sudo` for an SSH user other than root. Such a user needs sudo, and cozystack-bootstrap had no setting for it.
pub fn add_default_sudo(part: &mut Part<'_>, at: &[&str], cx: &mut Import<'_>) {
    let of = |key| cx.draft.get(&[at, &["ssh", key]].concat());
    if of("sudo").is_none() && of("user").is_some_and(|user| user != "root") {
        cx.draft.put(&[at, &["ssh", "sudo"]].concat(), "passwordless");
        let message = "this user needs sudo, so ssh.sudo is set to passwordless";
        part.add_note(
            Why::Added,
            &["ssh", "user"],
            message,
            "if sudo asks for a password, set ssh.sudo: password",
        );
    }
}

/// Imports the settings that templates and members share.
fn import_shared_settings(part: &mut Part<'_>, at: &[&str], cx: &mut Import<'_>) {
    move_settings(part, MACHINE_MOVES, at, cx);
    add_default_sudo(part, at, cx);
    move_settings(&mut part.below(&["extensions"]), EXTENSION_MOVES, at, cx);
    import_disko(&mut part.below(&["disko"]), at, cx);
    import_nixos_options(part, "nixos", at, cx);
    for (index, module) in part.take_items(&["modules"]).into_iter().enumerate() {
        let key = format!("modules[{index}]");
        if module.text().is_some() || read_mark(&module).is_some() {
            if let Some(path) = part.convert_to_json(&[&key], &module) {
                cx.draft.push(&[at, &["nixosModules"]].concat(), path);
            }
            continue;
        }
        part.put_back(&key, module);
        import_nixos_options(part, &key, at, cx);
    }
}

fn move_settings(part: &mut Part<'_>, moves: &[Move], at: &[&str], cx: &mut Import<'_>) {
    for (from, to) in moves {
        if let Some(value) = part.take_value(from) {
            cx.draft.put(&[at, to].concat(), value);
        }
    }
}

/// Imports NixOS options. The options of cozystack-bootstrap's own modules become nix8s settings.
fn import_nixos_options(part: &mut Part<'_>, key: &str, at: &[&str], cx: &mut Import<'_>) {
    import_disko(&mut part.below(&[key, "cozystack", "disko"]), at, cx);
    move_settings(&mut part.below(&[key, "cozystack", "extensions"]), EXTENSION_MOVES, at, cx);
    // The address under which Kubernetes knows the machine; SSH may use another one.
    if let Some(ip) = part.take_value(&[key, "cozystack", "node", "ip"]) {
        cx.draft.put(&[at, &["nixos", "nix8s", "node", "ip"]].concat(), ip);
    }
    for (name, module) in [("sops", "sops-nix"), ("age", "agenix")] {
        let message = format!("these options belong to {module}, which nix8s does not include");
        let help = format!("move the options to a module under nixosModules that imports {module}");
        part.below(&[key]).discard_with_note(&[name], &message, &help);
    }
    remove_invalid_addresses(&mut part.below(&[key, "networking"]));
    let mut options = part.below(&[key]);
    for option in options.keys().into_iter().filter(|option| option != "cozystack") {
        if let Some(value) = options.take_value(&[&option]) {
            cx.draft.put(&[at, &["nixos", &option]].concat(), value);
        }
    }
}

/// Removes invalid IP addresses, which NixOS would only notice on the machine.
fn remove_invalid_addresses(networking: &mut Part<'_>) {
    for interface in networking.below(&["interfaces"]).keys() {
        for family in ["ipv4", "ipv6"] {
            let at = ["interfaces", &interface, family, "addresses"];
            networking.discard_items(&at, |item| {
                let address = item.get("address")?.text()?;
                address
                    .parse::<std::net::IpAddr>()
                    .is_err()
                    .then(|| format!("{address} is not an IP address"))
            });
        }
    }
}

fn import_disko(part: &mut Part<'_>, at: &[&str], cx: &mut Import<'_>) {
    let mut put = |path: &[&str], value: Value| cx.draft.put(&[at, path].concat(), value);
    if part.peek(&["rawConfig"]).is_some() {
        if part.peek(&["profile"]).and_then(|profile| profile.text()).as_deref() == Some("custom") {
            part.take(&["profile"]);
            put(&["install", "profile"], "custom".into());
        }
        for key in part.keys().into_iter().filter(|key| key != "rawConfig") {
            part.discard_with_note(
                &[&key],
                "has no effect, because rawConfig describes the whole disk layout",
                "remove it",
            );
        }
        if let Some(devices) = part.take_value(&["rawConfig"]) {
            put(&["disko", "devices"], devices);
        }
        return;
    }
    for (from, to) in DISKO_MOVES {
        if let Some(value) = part.take_value(from) {
            put(to, value);
        }
    }
    if let Some(size) = part.take_text(&["partitions", "swap"]) {
        let message = format!("swap of {size} is left out: kubeadm's kubelet does not start with swap");
        part.add_note(
            Why::Changed,
            &["partitions", "swap"],
            message,
            "nothing to do: the swap was not in use",
        );
    }
    if let Some(size) = part.take_text(&["partitions", "root"]) {
        put(&["install", "rootSize"], if size == "100%" { "rest".into() } else { size.into() });
    }
    import_file_system(&mut part.below(&["filesystems", "root"]), &mut put);
}

fn import_file_system(root: &mut Part<'_>, put: &mut dyn FnMut(&[&str], Value)) {
    let kind = root.take_text(&["type"]);
    if kind.as_deref() == Some("zfs") {
        put(&["install", "profile"], "zfs".into());
        root.add_note(
            Why::Changed,
            &["type"],
            "ZFS has its own disk layout, so install.profile is set to zfs",
            "nothing to do",
        );
    } else if let Some(kind) = &kind {
        put(&["install", "filesystem", "type"], kind.as_str().into());
    }
    root.discard_items(&["options"], |option| {
        let gone = matches!(option.text().as_deref(), Some("nobarrier" | "barrier"));
        gone.then(|| "this XFS mount option was removed in Linux 4.19".to_owned())
    });
    if let Some(options) = root.take_value(&["options"]) {
        put(&["install", "filesystem", "options"], options);
    }
}
