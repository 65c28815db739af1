//! Checks `manifests.resources.*.serverSide`: nix8s always uses server-side apply, so `false` has no effect.

use super::context::CheckContext;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;

/// Warns about each manifest with `serverSide: false`.
pub fn check_server_side_apply(cx: &CheckContext<'_>, report: &mut Report) {
    let Some(sets) = cx.tree.get_path(&["manifests", "resources"]) else {
        return;
    };
    for set in sets.entries() {
        let Some(entry) = set.tree.entry("serverSide").filter(|entry| entry.tree.as_bool() == Some(false))
        else {
            continue;
        };
        let manifests = cx.path.key("manifests");
        let resources = manifests.key("resources");
        let set = resources.key(&set.key);
        let path = &set.key("serverSide");
        let message = "has no effect: nix8s always uses server-side apply".to_owned();
        let help = Some("remove it".to_owned());
        report.add_warning(Problem { code: code::UNFIT, span: entry.key_span, path, message, help });
    }
}
