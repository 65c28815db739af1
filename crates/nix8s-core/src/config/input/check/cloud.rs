//! Finds settings that cannot work with the servers of Hetzner Cloud, before Terraform creates and pays for the servers.

use super::context::CheckContext;
use crate::config::input::fleet::member::Member;
use crate::config::input::get;
use crate::model::Architecture;
use crate::model::Ha;
use crate::model::HaMode;
use crate::model::Provisioner;
use crate::model::Role;
use crate::tool::terraform;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks the servers for which nix8s writes the Terraform files.
pub fn check_cloud_servers(
    cx: &CheckContext<'_>,
    document: &Tree,
    ha: &Ha,
    members: &[Member<'_>],
    report: &mut Report,
) {
    let provider = get::text(document, &["provisioning", "terraform", "provider"]);
    let Some(cloud) = provider.and_then(|name| terraform::find_cloud(&name)) else { return };
    let servers = || members.iter().filter(|member| member.machine.provisioner == Provisioner::Terraform);
    let above = cx.path.key("members");
    for member in servers() {
        let Some(settings) = member.machine.vm.as_ref().map(|vm| cloud.translate_settings(&vm.settings))
        else {
            continue;
        };
        let path = above.key(&member.entry.key);
        let owner = member.find_owner(&path, &["terraform", "system"]);
        let span = member.settings.tree.get("terraform").map_or(member.entry.key_span, |tree| tree.span);
        let mut warn = |message: String, help: String| {
            report.add_warning(Problem {
                code: code::CLOUD_UNFIT,
                span,
                path: &owner.as_path(),
                message,
                help: Some(help),
            });
        };
        if let Some(kind) = settings.get("server_type").and_then(|kind| kind.as_str()) {
            let architecture =
                if kind.starts_with("cax") { Architecture::Aarch64 } else { Architecture::X86_64 };
            let [needed, built] = [architecture, member.machine.architecture].map(Architecture::nix_system);
            if needed != built {
                warn(
                    format!("a {kind} server cannot run a system for {built}"),
                    format!("set system: {needed}"),
                );
            }
        }
        if terraform::is_private_server(&settings) && !settings.contains_key("network") {
            let help = "attach a private network: terraform.network: { network_id: ID }".to_owned();
            warn("the server would have no IPv4 address".to_owned(), help);
        }
    }
    let moves_by_arp = matches!(ha.mode, HaMode::Keepalived | HaMode::KubeVip | HaMode::Haproxy);
    if moves_by_arp && servers().any(|member| member.machine.role == Role::ControlPlane) {
        let message =
            "cannot move between cloud servers, because the cloud's network ignores ARP announcements"
                .to_owned();
        let help = Some(
            "create a cloud load balancer, set ha.vip to its address, and set ha.mode: external".to_owned(),
        );
        let above = cx.path.key("ha");
        report.add_warning(Problem {
            code: code::CLOUD_UNFIT,
            span: cx.span(&["ha", "vip"]),
            path: &above.key("vip"),
            message,
            help,
        });
    }
}
