//! Refuses settings that cannot take effect, because the systems come from the user's own `nixosConfigurations`.

use super::context::CheckContext;
use super::context::refuse_setting;
use crate::config::input::fleet::member::Member;
use crate::config::input::schema::DOCUMENT;
use crate::config::input::schema::cluster::CLUSTER;
use crate::config::input::schema::cluster::MEMBER;
use crate::model::Ha;
use crate::model::HaMode;
use crate::model::setting::Kind;
use crate::model::setting::Scope;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

const MESSAGE: &str = "cannot take effect, because the systems come from the flake's nixosConfigurations";

/// Reports each setting that would have to change a system from the user's `nixosConfigurations`.
pub fn refuse_system_settings(
    cx: &CheckContext<'_>,
    document: &Tree,
    (ha, members): (&Ha, &[Member<'_>]),
    report: &mut Report,
) {
    report_table(cx.tree, (&CLUSTER, Scope::System), cx.path, report);
    if !matches!(ha.mode, HaMode::None | HaMode::External) {
        let help = "set ha.mode: external, and let the flake provide the address";
        refuse_setting(cx, &["ha", "mode"], code::UNFIT, MESSAGE.to_owned(), help, report);
    }
    for member in members {
        report_table(
            &member.settings.tree,
            (&MEMBER, Scope::System),
            &cx.path.key("members").key(&member.entry.key),
            report,
        );
    }
    for entry in
        document.entries().iter().filter(|entry| find_scope(&DOCUMENT, entry) == Some(Scope::ToleratedSystem))
    {
        report.add_warning(describe_tolerated(entry, &Path::Root.key(&entry.key)));
    }
}

fn report_table(tree: &Tree, (table, inherited): (&Kind, Scope), path: &Path<'_>, report: &mut Report) {
    for entry in tree.entries().iter().filter(|entry| tree.get(&entry.key).is_some()) {
        let Some(key) = table.key(&entry.key) else { continue };
        let (path, below) = (&path.key(key.name), entry.tree.entries());
        let is_harmless =
            !below.is_empty() && below.iter().all(|it| find_scope(&key.kind, it) == Some(Scope::Both));
        match key.scope.unwrap_or(inherited) {
            Scope::System if !is_harmless => {
                let help =
                    Some("remove the key, and configure the feature in the flake or with a chart".to_owned());
                report.add_error(Problem {
                    code: code::UNFIT,
                    span: entry.tree.span,
                    path,
                    message: MESSAGE.to_owned(),
                    help,
                });
            }
            Scope::ToleratedSystem => report.add_warning(describe_tolerated(entry, path)),
            Scope::Both => report_table(&entry.tree, (&key.kind, Scope::Both), path, report),
            Scope::System | Scope::Nix8s => {}
        }
    }
}

fn find_scope(table: &Kind, entry: &Entry) -> Option<Scope> {
    table.key(&entry.key)?.scope
}

fn describe_tolerated<'p>(entry: &Entry, path: &'p Path<'p>) -> Problem<'p> {
    let message = "does not change the systems that come from the flake's nixosConfigurations".to_owned();
    Problem {
        code: code::NO_EFFECT,
        span: entry.key_span,
        path,
        message,
        help: Some("configure this in the flake".to_owned()),
    }
}
