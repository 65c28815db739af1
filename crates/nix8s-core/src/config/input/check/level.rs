//! Refuses settings that exclude each other in one template or member. Checked before templates and members are merged.

use super::super::fleet::settings::list_disko_devices;
use super::super::get;
use crate::model::setting::form;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Tree;

/// Checks every template and member of a document.
pub fn check_templates_and_members(document: &Tree, report: &mut Report) {
    let nodes = Path::Root.key("nodes");
    for template in document.get("nodes").map(Tree::entries).unwrap_or_default() {
        check_disko(&template.tree, &nodes.key(&template.key), report);
    }
    let clusters = Path::Root.key("clusters");
    for cluster in document.get("clusters").map(Tree::entries).unwrap_or_default() {
        let above = clusters.key(&cluster.key);
        let above = above.key("members");
        for member in cluster.tree.get("members").map(Tree::entries).unwrap_or_default() {
            let path = above.key(&member.key);
            check_disko(&member.tree, &path, report);
            if let Some(inline) = member.tree.get("node") {
                check_disko(inline, &path.key("node"), report);
            }
        }
    }
}

fn check_disko(tree: &Tree, path: &Path<'_>, report: &mut Report) {
    let Some(disko) = tree.get("disko") else { return };
    let profile = get::text(tree, &["install", "profile"]);
    let layout = tree
        .get_path(&["install", "disks"])
        .or_else(|| tree.get_path(&["install", "profile"]).filter(|_| profile.as_deref() != Some("custom")));
    if let Some(layout) = layout {
        let message = "install and disko both define the disk layout".to_owned();
        let help = Some(
            "remove either install or disko here; a member may still override its template's choice"
                .to_owned(),
        );
        let path = &path.key("install");
        report.add_error(Problem { code: code::INSTALL_AND_DISKO, span: layout.span, path, message, help });
    }
    for (device, span) in list_disko_devices(disko) {
        if (form::DEVICE.check)(&device).is_err() {
            let message = format!("{} is not {}", quote_for_message(&device), form::DEVICE.what);
            report.add_error(Problem {
                code: code::FORM,
                span,
                path: &path.key("disko"),
                message,
                help: None,
            });
        }
    }
}
