//! Checks that the system of every machine can be built, and says where if this computer cannot build it.

use std::collections::BTreeSet;

use super::Check;
use super::Facts;
use super::Finding;
use crate::model::Architecture;
use crate::model::BuildOn;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::Provisioner;

/// Returns the findings about nixpkgs and about the architectures of the machines.
pub fn check_build(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let download =
        facts.download_failure.iter().map(|it| Finding::problem(Check::Build, &it.text, it.advice));
    download.chain(examine_architectures(cluster, facts)).collect()
}

/// Returns a finding for each architecture for which this computer cannot build.
fn examine_architectures(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let Some(platforms) = facts.build_platforms.as_option() else { return Vec::new() };
    let machines = || cluster.machines.values().map(AsRef::as_ref).filter(|machine: &&Machine| !machine.skip);
    let architectures: BTreeSet<Architecture> = machines().map(|machine| machine.architecture).collect();
    let unsupported = architectures.into_iter().filter(|it| !platforms.contains(it.nix_system()));
    let judge_all = |architecture| {
        let affected: Vec<&Machine> =
            machines().filter(|machine| machine.architecture == architecture).collect();
        examine_foreign_architecture(cluster, architecture.nix_system(), &affected)
    };
    unsupported.map(judge_all).collect()
}

fn examine_foreign_architecture(cluster: &Cluster, system: &str, machines: &[&Machine]) -> Finding {
    let names = match machines {
        [first, _, ..] => format!("{} and {} more", first.name, machines.len() - 1),
        _ => super::join_with_commas(machines.iter().map(|machine| &machine.name)),
    };
    let cause = format!("this computer cannot build for {system} ({names})");
    let builder = format!("give Nix a remote builder or emulation for {system}");
    let has = |test: fn(Provisioner) -> bool| machines.iter().any(|machine| test(machine.provisioner));
    if cluster.build == BuildOn::Local
        || (cluster.anywhere.build == BuildOn::Local && has(Provisioner::uses_nixos_anywhere))
    {
        let advice = format!("Remove `build: local` to build on the machines, or {builder}.");
        return Finding::problem(Check::Build, format!("{cause}, and `build` is `local`"), advice);
    }
    if has(|provisioner| matches!(provisioner, Provisioner::Pxe | Provisioner::Iso)) {
        let text =
            format!("{cause}: each machine builds its own system, but cannot build its installer image");
        return Finding::warning(
            Check::Build,
            text,
            format!("To build images for network boot or a USB stick, {builder}."),
        );
    }
    Finding::ok(Check::Build, format!("{cause}: each machine builds its own system"))
}
