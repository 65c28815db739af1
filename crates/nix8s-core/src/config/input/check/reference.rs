//! Checks that references to secrets are only where nix8s can resolve them, and that no value is cipher text.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use super::credential::visit_strings;
use crate::config::input::schema::DOCUMENT;
use crate::config::input::schema::keys::visit_settings;
use crate::model::provision::terraform::find_backend_variable;
use crate::value::redacted::reference::has_reference;
use crate::value::redacted::reference::list_names;
use crate::value::redacted::reference::parse_name;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Reports references and cipher text that would be used as literal values.
pub fn check_references(document: &Tree, report: &mut Report) {
    let resolved = LazyCell::new(|| list_resolved_paths(document));
    visit_strings(document, "", &Path::Root, &mut |string| {
        let is_cipher_text = string.text.starts_with("ENC[AES256_GCM,")
            || string.text.starts_with("-----BEGIN AGE ENCRYPTED FILE");
        if !is_cipher_text && !has_reference(string.text) && !resembles_reference(string.text) {
            return;
        }
        let path = string.path.to_string();
        let keys: Vec<&str> = path.split('.').map(|key| key.split('[').next().unwrap_or(key)).collect();
        let (message, help) = match keys.as_slice() {
            [first, ..] if first.starts_with("x-") => return,
            // Rendering knows the kinds of objects that a controller in the cluster decrypts.
            ["clusters", _, "manifests" | "helm", ..] if is_cipher_text => return,
            _ if is_cipher_text => (
                "is encrypted, but nix8s does not decrypt the configuration",
                "store the value with `nix8s secrets set NAME`, and write `${secret:NAME}` here, in quotes",
            ),
            _ if !has_reference(string.text) => (
                "looks like a reference to a secret, but would be used literally",
                "write exactly `${secret:NAME}`",
            ),
            _ if !resolved.contains(&path) => (
                "cannot refer to a secret, because the value would be in the Nix store or in a command line",
                "deliver the secret with `secrets.files`, and let the program read that file",
            ),
            _ => match list_names(string.text).find_map(|name| parse_name(name).err()) {
                Some(rule) => ("refers to a secret with an invalid name", rule),
                None => return,
            },
        };
        report.add_error(Problem {
            code: code::UNUSABLE_SECRET,
            span: string.tree.span,
            path: string.path,
            message: message.to_owned(),
            help: Some(help.to_owned()),
        });
    });
}

/// Whether a whole value is something like `${secrets.name}`.
fn resembles_reference(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("${").map(|rest| rest.to_lowercase().replace(' ', "")) else {
        return false;
    };
    let parts = rest.trim_end_matches('}').split_once([':', '.']);
    matches!(parts, Some(("secret" | "secrets", name)) if parse_name(name).is_ok())
}

/// Lists the paths of the strings in which references are resolved.
fn list_resolved_paths(document: &Tree) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    visit_settings(document, &DOCUMENT, &Path::Root, &mut |key, tree, path| {
        if key.resolves_secrets {
            visit_strings(tree, "", path, &mut |string| _ = paths.insert(string.path.to_string()));
        }
    });
    // A backend takes only some of its settings from the environment.
    let backend = document.get_path(&["provisioning", "terraform", "backend"]);
    let kind = backend.and_then(|backend| backend.get("type")?.text()).unwrap_or_default();
    let entries = backend
        .into_iter()
        .flat_map(Tree::entries)
        .filter(|entry| find_backend_variable(&kind, &entry.key).is_some());
    paths.extend(entries.map(|entry| format!("provisioning.terraform.backend.{}", entry.key)));
    paths
}

/// The names of the secrets that a cluster and the shared settings refer to.
pub fn list_referenced_secrets(document: &Tree, cluster: &Tree) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for tree in ["provisioning", "bootstrap"].iter().filter_map(|key| document.get(key)).chain([cluster]) {
        visit_strings(tree, "", &Path::Root, &mut |string| {
            names.extend(list_names(string.text).map(str::to_owned));
        });
    }
    names
}
