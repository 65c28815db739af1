//! The options that Staged Hive adds to NixOS, such as `ip`, `admin` and `partitioning`. nix/profiles/staged-hive.nix declares them.

use std::net::IpAddr;

use serde_json::json;

use super::stages;
use crate::config::import::Why;
use crate::config::import::draft::Draft;
use crate::config::import::source::Part;
use crate::value::syntax::tree::Tree;

/// The options that have no effect, each with what to write instead.
const IGNORED: &[(&[&str], &str)] = &[
    (&["setup", "preScript"], "list script files under provisioning.iso.scripts.before in nix8s.d"),
    (&["setup", "postScript"], "list script files under provisioning.iso.scripts.after in nix8s.d"),
    (&["setup", "files"], "list the files under provisioning.iso.files in nix8s.d"),
    (&["setup", "scripts"], "list the files under provisioning.iso.files in nix8s.d"),
    (&["setup", "bootLoader"], "set boot.loader, which also applies to the minimal system"),
    (&["k3s", "version"], "set the cluster's `version` in nix8s.d"),
    (&["k3s", "server", "manifests"], "list the files under the cluster's `manifests` in nix8s.d"),
    (&["k3s", "server", "extraConfig"], "add the file to the machine's `imports`"),
];

/// Whether a machine's files set any of these options.
pub fn are_used(machine: &Tree) -> bool {
    ["ip", "admin", "partitioning", "colmena", "setup", "k3s"].iter().any(|key| machine.get(key).is_some())
}

/// Imports the network, the login and the disks.
pub fn import_machine(part: &mut Part<'_>, own: &[&str], draft: &mut Draft) {
    draft.put(own, json!({ "profiles": ["staged-hive"] }));
    import_network(part, own, draft);
    import_login(part, own, draft);
    if part.take_bool(&["partitioning", "enable_disko"]) == Some(true) {
        stages::copy_disk_devices(&mut part.below(&["partitioning", "format_disko"]), own, draft);
    }
    for (path, help) in IGNORED {
        part.discard_with_note(path, "has no effect with nix8s", help);
    }
    let mut deployment = part.below(&["colmena", "deployment"]);
    for key in deployment.keys() {
        deployment.discard_with_note(&[&key], "has no effect with nix8s", "remove the option");
    }
}

fn import_network(part: &mut Part<'_>, own: &[&str], draft: &mut Draft) {
    let fixed = part.take_text(&["ip"]).filter(|ip| ip != "dhcp");
    let target = part.take_text(&["colmena", "deployment", "targetHost"]);
    let nameservers = stages::list_texts(part.peek(&["networking", "nameservers"]));
    draft.put(own, json!({ "network": { "dhcp": fixed.is_none(), "nameservers": nameservers } }));
    for (from, to) in [("interface", "interface"), ("netmask", "prefixLength"), ("gateway", "gateway")] {
        if let Some(value) = part.take_value(&[from]).filter(|_| fixed.is_some() || from == "interface") {
            draft.put(&[own, &["network", to]].concat(), value);
        }
    }
    let ip = fixed.or_else(|| target.clone().filter(|host| host.parse::<IpAddr>().is_ok()));
    if let Some(host) = target.filter(|host| Some(host) != ip.as_ref()) {
        draft.put(own, json!({ "ssh": { "host": host } }));
    }
    match ip {
        Some(ip) => draft.put(own, json!({ "ip": ip })),
        None => {
            part.add_note(Why::Missing, &["ip"], "the machine's address is not known", "set the member's ip");
        }
    }
}

fn import_login(part: &mut Part<'_>, own: &[&str], draft: &mut Draft) {
    for key in stages::list_texts(part.peek(&["admin", "sshKeys"])) {
        draft.push(&[own, &["ssh", "authorizedKeys"]].concat(), key.trim().into());
    }
    if let Some(port) = part.take_value(&["colmena", "deployment", "targetPort"]) {
        draft.put(own, json!({ "ssh": { "port": port } }));
    }
    // An admin without a password cannot use sudo, and root has the same keys.
    let has_password = part.peek(&["admin", "hashedPwd"]).and_then(Tree::text).is_some();
    let admin =
        has_password.then(|| part.take_text(&["admin", "name"]).unwrap_or_else(|| "admin".to_owned()));
    if let Some(user) =
        part.take_text(&["colmena", "deployment", "targetUser"]).or(admin).filter(|it| it != "root")
    {
        let asks =
            part.peek(&["security", "sudo", "wheelNeedsPassword"]).and_then(Tree::as_bool) != Some(false);
        draft.put(
            own,
            json!({ "ssh": { "user": user, "sudo": if asks { "password" } else { "passwordless" } } }),
        );
    }
}

/// Imports the role from `k3s.server` or `k3s.agent`, and returns whether either is set.
pub fn import_role(part: &mut Part<'_>, own: &[&str], draft: &mut Draft) -> bool {
    let roles = [("server", "control-plane"), ("agent", "worker")];
    let Some((key, role)) = roles.into_iter().find(|(key, _)| !part.is_empty(&["k3s", key, "ip"])) else {
        return false;
    };
    let message = "k3s runs on the machine itself, and not in a container with this address";
    part.add_note(Why::Changed, &["k3s", key, "ip"], message, "use the machine's own address");
    draft.put(own, json!({ "role": role }));
    true
}
