//! Checks that the NixOS modules in the document exist in the project.

use crate::config::input::resolve::Templates;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Tree;

/// Reports each of the members' `nixosModules` that does not exist. `is_there` says whether a path exists in the project.
pub fn check_modules_exist(
    document: &Tree,
    templates: &Templates,
    is_there: impl Fn(&str) -> bool,
    report: &mut Report,
) {
    let is_in_project = |name: &str| find_top_level_entry(name).is_some() && is_there(name);
    let clusters = Path::Root.key("clusters");
    for cluster in document.get("clusters").map(Tree::entries).unwrap_or_default() {
        let members = clusters.key(&cluster.key);
        let members = members.key("members");
        for member in cluster.tree.get("members").map(Tree::entries).unwrap_or_default() {
            // Problems in templates have already been reported.
            let settings = templates.resolve_member(&member.tree, &Path::Root, &mut Report::default());
            let modules = settings.as_ref().and_then(|settings| settings.get("nixosModules"));
            let at = members.key(&member.key);
            let at = at.key("nixosModules");
            for (index, module) in modules.map(Tree::items).unwrap_or_default().iter().enumerate() {
                let Some(name) = module.text().filter(|name| !is_in_project(name)) else { continue };
                report.add_error(Problem {
                    code: code::NO_MODULE,
                    span: module.span,
                    path: &at.item(index),
                    message: format!("{} is not in the project directory", quote_for_message(&name)),
                    help: Some(
                        "copy the file into the project directory, and use its relative path".to_owned(),
                    ),
                });
            }
        }
    }
}

/// The top-level file or directory of a module's path; `None` if the path leaves the project.
pub fn find_top_level_entry(module: &str) -> Option<&str> {
    let mut parts = module.split('/').filter(|part| *part != ".");
    let first = parts.next().filter(|first| !first.is_empty() && *first != "..")?;
    if parts.any(|part| part == "..") { None } else { Some(first) }
}
