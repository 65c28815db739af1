//! Provisioners of cozystack-bootstrap: settings for all of their machines, and the machines themselves.

use serde_json::Value;

use super::super::note::Why;
use super::super::source::Part;
use super::Import;
use super::Move;
use super::machine;
use super::take_duration;

/// The provisioners of cozystack-bootstrap.
const KINDS: &[&str] = &["nixos-anywhere", "pxe", "terraform", "manual", "nixos-rebuild", "lima"];

/// SSH settings, which each provisioner can give defaults for.
const SSH: &[&str] = &["host", "port", "user", "keyFile"];

/// The settings of each provisioner whose values are imported unchanged. They are at the provisioner's top level or below
/// `defaults`.
const SETTINGS: &[(&str, &[Move])] = &[
    ("nixos-anywhere", &[(&["extraFlags"], &["extraFlags"]), (&["buildOnRemote"], &["buildOnRemote"])]),
    (
        "pxe",
        &[
            (&["server", "ip"], &["server", "ip"]),
            (&["server", "interface"], &["server", "interface"]),
            (&["discovery", "enable"], &["discovery", "enable"]),
            (&["role"], &["discovery", "defaults", "role"]),
        ],
    ),
    ("terraform", &[(&["provider"], &["provider"]), (&["backend"], &["backend"])]),
    (
        "manual",
        &[
            (&["waitForSsh"], &["waitForSsh"]),
            (&["waitForReady"], &["waitForSsh"]),
            (&["validateNixos"], &["validateNixos"]),
            (&["expectedNixosVersion"], &["expectedNixosVersion"]),
        ],
    ),
    ("nixos-rebuild", &[(&["flakeRef"], &["flakeRef"]), (&["action"], &["action"])]),
];

/// Imports every provisioner with its machines.
pub fn import_provisioners(part: &mut Part<'_>, cx: &mut Import<'_>) {
    let mut seen: Vec<String> = Vec::new();
    import_other_provisioners(part, cx);
    for kind in KINDS {
        let mut own = part.below(&["provisioners", kind]);
        if own.peek(&[]).is_none() {
            continue;
        }
        cx.draft.put(&["provisioning", kind], Value::Object(serde_json::Map::new()));
        import_settings(&mut own, kind, cx);
        import_settings(&mut own.below(&["defaults"]), kind, cx);
        if *kind == "terraform" {
            let mut defaults = own.below(&["defaults"]);
            for key in defaults.keys() {
                if let Some(value) = defaults.take_value(&[&key]) {
                    cx.draft.put(&["provisioning", kind, "defaults", &key], value);
                }
            }
        }
        for key in own.below(&["nodes"]).keys() {
            if seen.contains(&key) {
                let help = "list the machine under only one provisioner";
                let message = "the machine is also listed under another provisioner, which takes precedence";
                own.discard_with_note(&["nodes", &key], message, help);
                continue;
            }
            machine::import_member(&mut own.below(&["nodes", &key]), kind, &key, cx);
            seen.push(key);
        }
    }
}

/// Imports a provisioner with a program as `external`, and notes the machines of other unknown provisioners.
fn import_other_provisioners(part: &mut Part<'_>, cx: &mut Import<'_>) {
    for kind in part.below(&["provisioners"]).keys() {
        if KINDS.contains(&&*kind) {
            continue;
        }
        let mut own = part.below(&["provisioners", &kind]);
        if let Some(run) = own.take_value(&["run"]).or_else(|| own.take_value(&["package"])) {
            let run = if run.is_array() { run } else { Value::Array(vec![run]) };
            let login = own.take_value(&["defaults", "ssh"]);
            for key in own.below(&["nodes"]).keys() {
                let Some(name) = cx.machines.find_new_name(&key).map(str::to_owned) else { continue };
                cx.set_in_member(&name, &["external", "run"], run.clone());
                login.iter().for_each(|login| cx.set_in_member(&name, &["ssh"], login.clone()));
                machine::import_member(&mut own.below(&["nodes", &key]), "external", &key, cx);
            }
            continue;
        }
        for key in part.below(&["provisioners", &kind, "nodes"]).keys() {
            let message = format!("the machine is not imported, because nix8s has no provisioner {kind}");
            let help = "give the provisioner a program in `package` or `run`, or add the machine with provisioner: manual";
            part.add_note(Why::Left, &["provisioners", &kind, "nodes", &key], message, help);
            part.take(&["provisioners", &kind, "nodes", &key]);
        }
    }
}

/// Imports settings at a provisioner's top level, below its `defaults`, or in its module's options.
pub fn import_settings(part: &mut Part<'_>, kind: &str, cx: &mut Import<'_>) {
    for key in SSH {
        if let Some(value) = part.take_value(&["ssh", key]) {
            cx.draft.put(&["provisioning", kind, "ssh", key], value);
        }
    }
    let moves = SETTINGS.iter().filter(|(name, _)| *name == kind).flat_map(|(_, moves)| moves.iter());
    for (from, to) in moves {
        if let Some(value) = part.take_value(from) {
            cx.draft.put(&[&["provisioning", kind], *to].concat(), value);
        }
    }
    match kind {
        "nixos-anywhere" => import_nixos_anywhere(part, cx),
        "pxe" => import_pxe(part, cx),
        "nixos-rebuild" => import_nixos_rebuild(part, cx),
        _ => {}
    }
    machine::add_default_sudo(part, &["provisioning", kind], cx);
}

fn import_nixos_anywhere(part: &mut Part<'_>, cx: &mut Import<'_>) {
    const AT: &[&str] = &["provisioning", "nixos-anywhere", "kexec"];
    // cozystack-bootstrap names the image as a Nix package, which cannot be imported. Only a path can be imported.
    let enable = part.take_bool(&["kexec"]).or_else(|| part.take_bool(&["kexec", "enable"]));
    match (enable, part.take_value(&["kexec", "image"])) {
        (Some(false), Some(_)) => {
            cx.draft.put(AT, false);
            part.add_note(Why::Left, &["kexec", "image"], "has no effect: kexec is disabled", "remove it");
        }
        (_, Some(image)) => cx.draft.put(AT, image),
        (Some(enable), None) => cx.draft.put(AT, enable),
        (None, None) => {}
    }
}

fn import_pxe(part: &mut Part<'_>, cx: &mut Import<'_>) {
    let managed = ["provisioning", "pxe"];
    for from in [&["server", "dhcp"][..], &["dhcp"]] {
        let mut dhcp = part.below(from);
        match dhcp.take_bool(&["enable"]) {
            Some(false) => cx.draft.put(&["provisioning", "pxe", "dhcp", "mode"], "off"),
            Some(true) => cx.draft.put(&["provisioning", "pxe", "dhcp", "mode"], "full"),
            None => {}
        }
        for key in ["range", "subnet", "gateway", "dns"] {
            if let Some(value) = dhcp.take_value(&[key]) {
                cx.draft.put(&["provisioning", "pxe", "dhcp", key], value);
            }
        }
    }
    for key in ["range", "subnet"] {
        // By default, the DHCP server of cozystack-bootstrap was the only one in its network.
        if cx.draft.get(&["provisioning", "pxe", "dhcp", key]).is_some()
            && cx.draft.get(&["provisioning", "pxe", "dhcp", "mode"]).is_none()
        {
            cx.draft.put(&["provisioning", "pxe", "dhcp", "mode"], "full");
        }
    }
    for path in [&["tftp", "enable"][..], &["http", "port"]] {
        if let Some(value) = part.take_value(path) {
            cx.draft.put(&[&managed, path].concat(), value);
        }
    }
    for (path, to) in [
        (&["bootTimeout"][..], &["bootTimeout"][..]),
        (&["discovery", "ttl"], &["discovery", "ttl"]),
        (&["discovery", "heartbeat", "interval"], &["discovery", "heartbeat", "interval"]),
        (&["discovery", "heartbeat", "timeout"], &["discovery", "heartbeat", "timeout"]),
    ] {
        if let Some(value) = take_duration(part, path) {
            cx.draft.put(&[&managed, to].concat(), value);
        }
    }
    part.discard_with_note(
        &["server", "enable"],
        "the boot server runs only on demand",
        "start the boot server with `nix8s pxe serve` or `nix8s apply --serve`",
    );
    part.discard_with_note(
        &["tftp", "root"],
        "the boot server does not serve a directory",
        "nothing to do: nix8s provides the boot files",
    );
    part.discard_with_note(&["http", "enable"], "network boot always needs the HTTP server", "nothing to do");
    let help = "open provisioning.pxe.http.port in the firewall instead of the callback's port";
    part.discard_with_note(&["callback", "enable"], "machines always send a signed report over HTTP", help);
    part.discard_with_note(&["callback", "port"], "machines send their reports to the HTTP port", help);
}

fn import_nixos_rebuild(part: &mut Part<'_>, cx: &mut Import<'_>) {
    if let Some(sudo) = part.take_bool(&["useRemoteSudo"]) {
        let word = if sudo { "passwordless" } else { "none" };
        cx.draft.put(&["provisioning", "nixos-rebuild", "ssh", "sudo"], word);
    }
    if let Some(rollback) = part.take_bool(&["rollback", "enable"]) {
        cx.set_in_cluster(&["upgrade", "rollback"], rollback);
    }
    if let Some(timeout) = take_duration(part, &["rollback", "timeout"]) {
        cx.set_in_cluster(&["gates", "timeout"], timeout);
        let help = "check gates.timeout, which applies to every machine of the cluster";
        part.add_note(
            Why::Changed,
            &["rollback", "timeout"],
            "is imported as the cluster's gates.timeout",
            help,
        );
    }
}
