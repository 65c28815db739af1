//! Checks the Terraform settings across all clusters.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::Cluster;
use crate::model::ClusterName;
use crate::model::Provisioner;
use crate::tool::terraform::RESERVED_ARGUMENTS;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks that Terraform can create the configured machines, and would not destroy another cluster's machines.
pub fn check_terraform(document: &Tree, clusters: &BTreeMap<ClusterName, Arc<Cluster>>, report: &mut Report) {
    let has_some = |cluster: &&Arc<Cluster>| {
        cluster.machines.values().any(|machine| machine.provisioner == Provisioner::Terraform)
    };
    let users: Vec<&str> = clusters.values().filter(has_some).map(|cluster| cluster.name.as_str()).collect();
    let Some(first) = users.first() else { return };
    let above = Path::Root.key("provisioning");
    let path = &above.key("terraform");
    let Some(configured) = document.get_path(&["provisioning", "terraform"]) else {
        let Some(clusters) = document.entry("clusters") else { return };
        let message = format!("Terraform has no provider or files to create the machines of {first}");
        let help = Some("set provider or dir under provisioning.terraform".to_owned());
        return report.add_warning(Problem {
            code: code::MISSING,
            span: clusters.key_span,
            path,
            message,
            help,
        });
    };
    if let Some((key, place)) = ["dir", "backend"].iter().find_map(|key| Some((*key, configured.get(key)?)))
        && users.len() > 1
    {
        let message = format!(
            "is the Terraform state of {}, which would destroy each other's machines",
            users.join(" and ")
        );
        let help =
            Some("move one of the clusters to a separate project with its own Terraform state".to_owned());
        report.add_error(Problem {
            code: code::UNFIT,
            span: place.span,
            path: &path.key(key),
            message,
            help,
        });
    }
    if let (Some(_), Some(backend)) = (configured.get("dir"), configured.get("backend")) {
        let message =
            "has no effect with dir, so the Terraform state is not stored in this backend".to_owned();
        let help = Some("write a backend block in your Terraform files, and pass its credentials as environment variables".to_owned());
        report.add_warning(Problem {
            code: code::NO_EFFECT,
            span: backend.span,
            path: &path.key("backend"),
            message,
            help,
        });
    }
    if configured.get("provider").is_none() {
        return;
    }
    let mut all = configured
        .get("defaults")
        .into_iter()
        .map(|tree| (tree, path.key("defaults").to_string()))
        .collect::<Vec<_>>();
    for (name, template) in list_entries(document, "nodes") {
        all.extend(template.get("terraform").map(|tree| (tree, format!("nodes.{name}.terraform"))));
    }
    for (cluster, tree) in list_entries(document, "clusters") {
        for (name, member) in list_entries(tree, "members") {
            let path = || format!("clusters.{cluster}.members.{name}.terraform");
            all.extend(member.get("terraform").map(|tree| (tree, path())));
        }
    }
    for (tree, path) in all {
        for entry in tree.entries().iter().filter(|entry| RESERVED_ARGUMENTS.contains(&&*entry.key)) {
            let message = "is set by nix8s, which could not install the machine otherwise".to_owned();
            let help = Some(
                "remove it, or write your own Terraform files and set dir to their directory".to_owned(),
            );
            let path = format!("{path}.{}", entry.key);
            report.add_error(Problem {
                code: code::UNFIT,
                span: entry.key_span,
                path: &Path::Printed(&path),
                message,
                help,
            });
        }
    }
}

fn list_entries<'t>(tree: &'t Tree, key: &str) -> impl Iterator<Item = (&'t str, &'t Tree)> {
    let entries = tree.get(key).map(Tree::entries).unwrap_or_default();
    entries.iter().map(|entry| (&*entry.key, &entry.tree))
}

#[cfg(test)]
mod tests {
    use crate::config::input::DocumentPart;
    use crate::config::input::Source;
    use crate::config::input::load;

    fn problems(more: &str, provisioning: &str) -> Vec<String> {
        let text = format!(
            "nodes: {{ n: {{ role: control-plane }} }}
clusters:
  a: {{ version: '1.34', provisioner: terraform, network: {{ mesh: wireguard }}, members: {{ m: {{ node: n{more} }} }} }}
  b: {{ version: '1.34', provisioner: terraform, network: {{ mesh: wireguard }}, members: {{ m: {{ node: n }} }} }}
provisioning: {provisioning}
"
        );
        let loaded =
            load(&[Source { name: "x".to_owned(), at: DocumentPart::Document, bytes: text.into_bytes() }]);
        loaded
            .diagnostics
            .into_iter()
            .map(|problem| format!("{}: {}", problem.path, problem.message))
            .collect()
    }

    #[test]
    fn clusters_do_not_share_a_state_of_terraform() {
        assert_eq!(problems("", "{ terraform: { provider: hcloud } }"), [""; 0]);
        for shared in ["dir: ./machines", "provider: hcloud, backend: { type: s3, key: shop }"] {
            let configured = problems("", &format!("{{ terraform: {{ {shared} }} }}"));
            assert!(configured[0].contains("is the Terraform state of a and b"), "{configured:?}");
        }
    }

    #[test]
    fn terraform_needs_settings_and_keeps_its_own() {
        assert!(
            problems("", "{ manual: {} }")[0]
                .contains("Terraform has no provider or files to create the machines of a")
        );
        let own = problems(", terraform: { count: 3 }", "{ terraform: { provider: hcloud } }");
        assert!(own[0].starts_with("clusters.a.members.m.terraform.count: is set by nix8s"), "{own:?}");
    }

    #[test]
    fn a_backend_next_to_own_files_is_not_ignored_in_silence() {
        let all = problems("", "{ terraform: { dir: ./machines, backend: { type: s3 } } }").concat();
        assert!(all.contains("backend: has no effect with dir"), "{all}");
    }
}
