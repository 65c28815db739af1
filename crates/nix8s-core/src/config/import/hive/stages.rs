//! The settings that an installer image needs from a machine of a Staged Hive: the admin user, the network and the disks.

use serde_json::json;

use crate::config::import::Why;
use crate::config::import::draft::Draft;
use crate::config::import::source::Part;
use crate::config::import::source::read_mark;
use crate::value::syntax::tree::Tree;

const AUTHORIZED_KEYS_PATH: [&str; 3] = ["openssh", "authorizedKeys", "keys"];

/// The strings of a list.
pub fn list_texts(tree: Option<&Tree>) -> Vec<String> {
    tree.map(Tree::items)
        .unwrap_or_default()
        .iter()
        .filter_map(|item| item.text().map(String::from))
        .collect()
}

/// Makes the first member of `wheel` who has SSH keys the SSH user, if root cannot log in and colmena names no user.
pub fn choose_admin(part: &Part<'_>, own: &[&str], draft: &mut Draft) {
    let read = |key| draft.get(&[own, &["ssh", key]].concat());
    if read("user").is_some() || read("rootLogin").is_none_or(|login| login != "no") {
        return;
    }
    let users = part.peek(&["users", "users"]).map(Tree::entries).unwrap_or_default();
    let is_admin = |user: &Tree| {
        list_texts(user.get("extraGroups")).iter().any(|group| group == "wheel")
            && user.get_path(&AUTHORIZED_KEYS_PATH[..2]).is_some()
    };
    let Some(admin) = users.iter().find(|user| is_admin(&user.tree)) else { return };
    let asks = part.peek(&["security", "sudo", "wheelNeedsPassword"]).and_then(Tree::as_bool) != Some(false);
    draft.put(
        &[own, &["ssh"]].concat(),
        json!({ "user": &*admin.key, "sudo": if asks { "password" } else { "passwordless" } }),
    );
    for key in list_texts(admin.tree.get_path(&AUTHORIZED_KEYS_PATH)) {
        draft.push(&[own, &["ssh", "authorizedKeys"]].concat(), key.into());
    }
}

/// Copies the static address of a network card. The machine's file keeps its own copy.
pub fn copy_network(part: &Part<'_>, own: &[&str], (interface, length): (&str, i64), draft: &mut Draft) {
    let read = |path: &[&str]| part.peek(&[&["networking"], path].concat());
    if ["bonds", "bridges", "vlans"].into_iter().any(|kind| read(&[kind, interface]).is_some()) {
        return;
    }
    let mut network = json!({ "interface": interface, "dhcp": false, "prefixLength": length, "nameservers": list_texts(read(&["nameservers"])) });
    if let Some(gateway) =
        read(&["defaultGateway", "address"]).or_else(|| read(&["defaultGateway"])).and_then(Tree::text)
    {
        network["gateway"] = gateway.into();
    }
    draft.put(&[own, &["network"]].concat(), network);
}

/// Copies the device paths of the disks that an installation erases. The layout stays in the machine's file.
pub fn copy_disk_devices(part: &mut Part<'_>, own: &[&str], draft: &mut Draft) {
    for name in part.below(&["devices", "disk"]).keys() {
        let path = ["devices", "disk", &name, "device"];
        if let Some(device) = part.take_value(&path) {
            draft.put(&[own, &["disko"], &path].concat(), device);
        }
    }
}

/// Notes a role that only NixOS could evaluate, such as `enable = lib.mkDefault true`, and returns whether the role is unknown.
/// Assuming the role `none` would remove k3s from the machine.
pub fn note_unknown_role(part: &mut Part<'_>) -> bool {
    const PATHS: [&[&str]; 5] = [
        &[],
        &["services"],
        &["services", "k3s"],
        &["services", "k3s", "enable"],
        &["services", "k3s", "role"],
    ];
    let is_off = part.peek(PATHS[3]).and_then(Tree::as_bool) == Some(false);
    let unknown = PATHS.into_iter().find(|path| !is_off && part.peek(path).and_then(read_mark).is_some());
    if let Some(path) = unknown.filter(|path| !path.is_empty()) {
        let message = "is not a plain value, so the machine's role is not known";
        part.add_note(Why::Missing, path, message, "write a plain value, or set the member's role");
    }
    unknown.is_some()
}
