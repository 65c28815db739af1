//! Checks that enough machines have disks for LINSTOR.

use super::super::fleet::linstor;
use super::super::fleet::linstor::StorageSource;
use super::super::fleet::member::Member;
use super::super::get::is_feature_enabled;
use super::context::CheckContext;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Span;

/// The shortest name of a storage pool that Piraeus accepts.
const POOL_NAME_MIN: usize = 3;

/// Checks a cluster's `linstor` settings and the members' LINSTOR disks.
pub fn check_linstor(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let has_cozystack = cx.tree.get("cozystack").is_some_and(is_feature_enabled);
    let with_disks = members.iter().filter(|member| StorageSource::from_member(member).is_some()).count();
    let Some(entry) = cx.tree.entry("linstor").filter(|_| linstor::is_on(cx.tree)) else {
        let has_disks = |member: &&Member<'_>| {
            member.settings.tree.get_path(&["extensions", "linstor"]).is_some_and(is_feature_enabled)
        };
        if let Some(member) = members.iter().find(has_disks).filter(|_| !has_cozystack) {
            let message = format!(
                "{} has disks for LINSTOR, but LINSTOR is not enabled in the cluster",
                member.machine.name
            );
            let help = Some("set linstor: { enable: true }".to_owned());
            let (span, path) = (cx.entry.key_span, cx.path);
            report.add_warning(Problem { code: code::NO_STORAGE, span, path, message, help });
        }
        return;
    };
    let path = &cx.path.key("linstor");
    let mut warn = |span: Span, message: String, help: &str| {
        let help = Some(help.to_owned());
        report.add_warning(Problem { code: code::NO_STORAGE, span, path, message, help });
    };
    let copies = linstor::read_copy_count(cx.tree);
    if with_disks < copies {
        let message = format!(
            "replicated volumes have {copies} copies, but the number of machines with disks for LINSTOR is {with_disks}"
        );
        warn(
            entry.tree.span,
            message,
            "set extensions.linstor.disks on more machines, or lower linstor.storage.copies",
        );
    }
    let name = cx.tree.get_path(&["linstor", "storage", "poolName"]);
    if let Some(name) = name.filter(|name| name.text().is_some_and(|text| text.len() < POOL_NAME_MIN)) {
        let message = format!("is shorter than {POOL_NAME_MIN} characters, which Piraeus refuses");
        let above = path.key("storage");
        let (span, path) = (name.span, &above.key("poolName"));
        report.add_error(Problem { code: code::UNFIT, span, path, message, help: None });
    }
}
