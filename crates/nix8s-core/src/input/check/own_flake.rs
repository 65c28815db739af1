//! Refuses settings that cannot take effect, because the systems come from the user's own `nixosConfigurations`.

use super::context::CheckContext;
use super::context::refuse_setting;
use crate::input::fleet::member::Member;
use crate::model::Ha;
use crate::model::HaMode;
use crate::syntax::code;
use crate::syntax::report::Report;
use crate::syntax::tree::Tree;

/// These keys of a cluster change its systems, or install something that needs a change of its systems.
const CLUSTER_SYSTEM_KEYS: &str = "audit clusterDomain cozystack domain etcd ha.interface ha.publicIp ha.vrrpId k0s k3s kubeadm linstor metallb monitoring \
    network oidc pki proxy registries secrets.encryptionAtRest";

const MACHINE_SYSTEM_KEYS: &str = "boot extensions hardware install.disks k0s k3s kubeadm lima network nixos nixosModules profiles ssh.authorizedKeys ssh.rootLogin stateVersion";

/// Reports each setting that would have to change a system from the user's `nixosConfigurations`.
pub fn refuse_system_settings(cx: &CheckContext<'_>, ha: &Ha, members: &[Member<'_>], report: &mut Report) {
    let mut refuse = |at: &[&str], help| {
        let message =
            "cannot take effect, because the systems come from the flake's nixosConfigurations".to_owned();
        refuse_setting(cx, at, code::UNFIT, message, help, report);
    };
    let split = |keys: &'static str| keys.split_whitespace().map(|key| key.split('.').collect::<Vec<_>>());
    let help = "remove the key, and configure the feature in the flake or with a chart";
    split(CLUSTER_SYSTEM_KEYS).filter(|at| cx.tree.get_path(at).is_some()).for_each(|at| refuse(&at, help));
    if !matches!(ha.mode, HaMode::None | HaMode::External) {
        refuse(&["ha", "mode"], "set ha.mode: external, and let the flake provide the address");
    }
    for member in members {
        // `network.mac` alone is allowed, because it only identifies the machine.
        let is_only_mac = |tree: &Tree| matches!(tree.entries(), [only] if &*only.key == "mac");
        for at in split(MACHINE_SYSTEM_KEYS)
            .filter(|at| member.settings.tree.get_path(at).is_some_and(|tree| !is_only_mac(tree)))
        {
            refuse(&[&["members", &member.entry.key], &at[..]].concat(), help);
        }
    }
}
