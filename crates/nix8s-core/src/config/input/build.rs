//! Builds the fleet from a document, with the readers in `fleet` and the checks in `check`.

mod cluster;
mod machine;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::check::identity::Macs;
use super::fleet::pxe;
use super::fleet::settings::Settings;
use super::get;
use super::resolve::Templates;
use super::schema;
use super::table;
use crate::model::ClusterName;
use crate::model::Fleet;
use crate::model::Policy;
use crate::model::ReconcilerSettings;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

/// The context for building clusters.
#[derive(Debug)]
pub struct FleetContext<'d> {
    /// The document.
    pub document: &'d Tree,
    /// The resolved templates.
    pub templates: &'d Templates,
    /// The templates' settings, read once.
    pub settings: BTreeMap<&'d str, Arc<Settings>>,
    /// How often each MAC address is used.
    pub macs: Macs,
    /// The settings of the reconcile loop.
    pub reconciler: ReconcilerSettings,
    /// The fleet's policy.
    pub policy: Policy,
}

/// Builds the fleet. The result is only valid if no error was reported.
pub fn build_fleet(document: &Tree, templates: &Templates, report: &mut Report) -> Fleet {
    let settings = templates.iter().map(|(name, tree)| (name, Arc::new(Settings::read(tree)))).collect();
    let macs = super::check::identity::count_macs(document, templates);
    let cx = FleetContext {
        document,
        templates,
        settings,
        macs,
        reconciler: table::read_with_defaults(document.get("reconciler"), &schema::document::RECONCILER),
        policy: table::read_with_defaults(document.get("policy"), &schema::document::POLICY),
    };
    let mut clusters = BTreeMap::new();
    let mut names = BTreeMap::new();
    let empty = Tree::empty(document.span);
    for entry in document.get("clusters").unwrap_or(&empty).entries() {
        if schema::matching::is_extension(&entry.key)
            || entry.tree.value == crate::value::syntax::tree::Value::Null
        {
            continue;
        }
        let above = Path::Root.key("clusters");
        let built = cluster::build_cluster(&cx, entry, &above.key(&entry.key), &mut names, report);
        if let Ok(name) = entry.key.parse::<ClusterName>()
            && let Some(cluster) = built
        {
            clusters.insert(name, Arc::new(cluster));
        }
    }
    super::check::neighbour::check_addresses_across_clusters(document, &clusters, report);
    super::check::terraform::check_terraform(document, &clusters, report);
    super::check::snapshot::check_snapshot_locations(
        document,
        clusters.values().map(|cluster| &**cluster),
        report,
    );
    warn_about_erase_policy(document, report);
    warn_about_empty_entries(document, report);
    let nixpkgs = get::text(document, &["nixpkgs"]);
    let pxe = pxe::read_settings(document);
    Fleet { clusters, reconciler: cx.reconciler, policy: cx.policy, nixpkgs, pxe }
}

/// Warns about empty clusters and members. An empty entry counts as not configured, so the machines with that name are removed.
fn warn_about_empty_entries(document: &Tree, report: &mut Report) {
    let mut none = |entry: &Entry, path: &Path<'_>| {
        let message =
            "is empty, and counts as not configured: a machine with this name is removed".to_owned();
        let help = Some("add settings to the entry, or remove the entry".to_owned());
        report.add_warning(Problem { code: code::NO_EFFECT, span: entry.key_span, path, message, help });
    };
    let above = Path::Root.key("clusters");
    for cluster in document.get("clusters").map(Tree::entries).unwrap_or_default() {
        let path = above.key(&cluster.key);
        if cluster.tree.value == crate::value::syntax::tree::Value::Null {
            none(cluster, &path);
        }
        let members = path.key("members");
        for member in cluster.tree.get("members").map(Tree::entries).unwrap_or_default() {
            if member.tree.value == crate::value::syntax::tree::Value::Null {
                none(member, &members.key(&member.key));
            }
        }
    }
}

/// Warns about `policy.erase: true`: a machine is only erased if the user names it, whatever the policy is.
fn warn_about_erase_policy(document: &Tree, report: &mut Report) {
    let Some(erase) = document.get_path(&["policy", "erase"]).filter(|tree| tree.as_bool() == Some(true))
    else {
        return;
    };
    let above = Path::Root.key("policy");
    let message = "has no effect: nix8s erases a machine only on explicit request".to_owned();
    let help = Some("to erase a machine, use --erase NODE or nix8s node reinstall NODE".to_owned());
    let path = &above.key("erase");
    report.add_warning(Problem { code: code::NO_EFFECT, span: erase.span, path, message, help });
}
