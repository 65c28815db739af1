//! Reads `provisioning.nixos-anywhere` into the model.

use super::super::get;
use super::super::get::Table;
use crate::model::AnywhereSettings;
use crate::model::BuildOn;
use crate::model::InstallPhase;
use crate::model::Provisioner;
use crate::value::syntax::tree::Tree;

/// The values of `phases`.
pub const PHASES: &[(&str, InstallPhase)] = &[
    ("kexec", InstallPhase::Kexec),
    ("disko", InstallPhase::Disko),
    ("install", InstallPhase::Install),
    ("reboot", InstallPhase::Reboot),
];

/// The values of `build`.
const BUILDS: &[(&str, BuildOn)] =
    &[("auto", BuildOn::Auto), ("local", BuildOn::Local), ("remote", BuildOn::Remote)];

/// Reads where a cluster's systems are built.
pub fn read_build(cluster: &Tree) -> BuildOn {
    get::word(cluster, &["build"], BUILDS).unwrap_or_default()
}

/// Reads how nixos-anywhere installs the machines of a cluster.
pub fn read_settings(document: &Tree, cluster: &Tree) -> AnywhereSettings {
    let at = |key: &'static str| ["provisioning", "nixos-anywhere", key];
    let build = get::word(document, &at("build"), BUILDS);
    let kexec = document.get_path(&at("kexec"));
    let is_off = kexec.and_then(Tree::as_bool) == Some(false);
    let named = get::texts(document, &at("phases"));
    let runs = |word: &str, phase: InstallPhase| match named.as_slice() {
        [] => !(is_off && phase == InstallPhase::Kexec),
        some => some.iter().any(|name| name == word),
    };
    AnywhereSettings {
        image: kexec.filter(|tree| tree.as_bool().is_none()).and_then(Tree::text).map(Into::into),
        phases: PHASES.iter().filter(|(word, phase)| runs(word, *phase)).map(|(_, phase)| *phase).collect(),
        build: build.unwrap_or_else(|| read_build(cluster)),
        copy_host_keys: Table::for_provisioner(document, Provisioner::NixosAnywhere).flag("copyHostKeys"),
        extra_flags: get::texts(document, &at("extraFlags")),
    }
}
