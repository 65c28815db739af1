//! Lists the files and directories that the configuration names, and warns about those that cannot be used.

use std::collections::BTreeSet;

use super::credential::FoundString;
use super::credential::visit_strings;
use crate::config::input::schema::DOCUMENT;
use crate::config::input::schema::keys::visit_settings;
use crate::model::setting::file::FileKind;
use crate::value::redacted::reference::has_reference;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Tree;

/// The programs whose first argument is a script.
const INTERPRETERS: [&str; 7] = ["sh", "bash", "python", "python3", "node", "perl", "ruby"];

/// The paths as the user has written them, each with its kind.
pub type NamedFiles = BTreeSet<(FileKind, String)>;

/// Lists the named files, and reports the problems that `find_problem` sees in them.
pub fn check_named_files(
    document: &Tree,
    find_problem: impl Fn(FileKind, &str) -> Option<String>,
    report: &mut Report,
) -> NamedFiles {
    let mut files = NamedFiles::new();
    visit_settings(document, &DOCUMENT, &Path::Root, &mut |key, tree, path| match key.file {
        None => {}
        Some(FileKind::Script) => files.extend(find_script(tree).map(|name| (FileKind::Script, name))),
        Some(kind) => visit_strings(tree, "", path, &mut |FoundString { text, tree, path, .. }| {
            if has_reference(text) || (kind == FileKind::Chart && is_remote_chart(document, text, path)) {
                return;
            }
            // A missing module is an error, which has a check of its own.
            if files.insert((kind, (*text).to_owned()))
                && kind != FileKind::Module
                && let Some(problem) = find_problem(kind, text)
            {
                let message = format!("{} {problem}", quote_for_message(text));
                let help = Some("paths are relative to the project directory".to_owned());
                report.add_warning(Problem { code: code::NO_FILE, span: tree.span, path, message, help });
            }
        }),
    });
    files
}

fn find_script(command: &Tree) -> Option<String> {
    let mut words = command.items().iter().filter_map(Tree::text);
    let program = words.next()?;
    let script = if INTERPRETERS.contains(&&*program) {
        words.next()?
    } else {
        Some(program).filter(|it| it.contains('/'))?
    };
    (!script.starts_with(['/', '-'])).then(|| script.into_owned())
}

/// Whether a chart is a URL, or is in one of the repositories of the cluster at `path`.
fn is_remote_chart(document: &Tree, chart: &str, path: &Path<'_>) -> bool {
    let path = path.to_string();
    let find_repository = || {
        document.get_path(&["clusters", path.split('.').nth(1)?, "helm", "repos", chart.split_once('/')?.0])
    };
    chart.contains("://") || find_repository().is_some()
}
