//! Checks the strings of a document for credentials in plain text.

use crate::value::redacted::Redacted;
use crate::value::redacted::credential::find_credentials;
use crate::value::redacted::credential::name_value;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// A string in a document.
pub struct FoundString<'a> {
    /// The key of the string, or the `name` next to a `value`.
    pub name: &'a str,
    /// The string.
    pub text: &'a str,
    /// The node of the string.
    pub tree: &'a Tree,
    /// The path of the string.
    pub path: &'a Path<'a>,
}

/// Visits every string below a node.
pub fn visit_strings(tree: &Tree, name: &str, path: &Path<'_>, visit: &mut impl FnMut(&FoundString<'_>)) {
    if let Value::Text(text) = &tree.value {
        visit(&FoundString { name, text, tree, path });
    }
    for (index, item) in tree.items().iter().enumerate() {
        visit_strings(item, name, &path.item(index), visit);
    }
    for entry in tree.entries() {
        let variable = (&*entry.key == "value").then(|| tree.get("name")?.text()).flatten();
        visit_strings(
            &entry.tree,
            variable.as_deref().unwrap_or_else(|| name_value(name, &entry.key)),
            &path.key(&entry.key),
            visit,
        );
    }
}

/// Returns the credentials in plain text, and warns about the credentials that nix8s cannot keep private.
pub fn collect_credentials(document: &Tree, report: &mut Report) -> Vec<Redacted> {
    let mut credentials = Vec::new();
    visit_strings(document, "", &Path::Root, &mut |string| {
        let found = find_credentials(string.name, string.text);
        if found.is_empty() {
            return;
        }
        credentials.extend(found.into_iter().map(|range| Redacted::new(&string.text[range])));
        let (message, help) = match string.path.to_string().split('.').collect::<Vec<_>>().as_slice() {
            [.., "hashedPassword" | "initialHashedPassword"] => return,
            ["provisioning", "terraform", "backend", ..] => (
                "is a credential in plain text, which Terraform copies into its working directory",
                "store the value with `nix8s secrets set NAME`, and write `${secret:NAME}` here, in quotes",
            ),
            ["nodes" | "clusters", _, "nixos" | "k3s" | "k0s" | "kubeadm", ..]
            | ["clusters", _, "members", _, "nixos" | "k3s" | "k0s" | "kubeadm", ..] => (
                "has a credential that becomes part of the NixOS system, where every user can read it in the Nix store",
                "deliver the credential with `secrets.files`, and let the service read that file",
            ),
            _ => return,
        };
        report.add_warning(Problem {
            code: code::INLINE_SECRET,
            span: string.tree.span,
            path: string.path,
            message: message.to_owned(),
            help: Some(help.to_owned()),
        });
    });
    credentials
}
