//! Reads `registries`, `proxy` and `extraImages`.

use crate::config::input::get;
use crate::config::input::schema::matching::is_extension;
use crate::model::ImageAccess;
use crate::model::Registry;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

/// Reads how the machines of a cluster reach registries.
pub fn read_image_access(cluster: &Tree) -> ImageAccess {
    let read_registry = |Entry { key, tree, .. }: &Entry| {
        let text = |name| get::text(tree, &[name]);
        let login = text("username").zip(text("password"));
        (key.to_string(), Registry { mirror: read_first_mirror(tree), login, ca: text("ca") })
    };
    ImageAccess {
        registries: list_registries(cluster)
            .filter(|entry| has_settings(&entry.tree))
            .map(read_registry)
            .collect(),
        has_proxy: cluster.get_path(&["proxy", "url"]).is_some(),
        extra_images: get::texts(cluster, &["extraImages"]),
    }
}

/// The entries of `registries`.
pub fn list_registries(cluster: &Tree) -> impl Iterator<Item = &Entry> {
    let entries = cluster.get("registries").map(Tree::entries).unwrap_or_default();
    entries.iter().filter(|entry| !is_extension(&entry.key))
}

/// The first mirror of an entry of `registries`.
pub fn read_first_mirror(registry: &Tree) -> Option<String> {
    get::text(registry, &["mirror"]).or_else(|| get::texts(registry, &["mirror"]).into_iter().next())
}

/// Whether an entry of `registries` has a mirror, a login or a CA. Other entries only name a registry for the embedded registry of k3s.
pub fn has_settings(registry: &Tree) -> bool {
    read_first_mirror(registry).is_some()
        || ["username", "password", "ca"].iter().any(|key| registry.get(key).is_some())
}
