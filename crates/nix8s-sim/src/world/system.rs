//! NixOS systems: the output of `nix eval` for a configuration, and which systems are broken.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Parts;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::model::hardware::Needs;
use nix8s_core::state::observed::Foundation;
use nix8s_core::state::observed::System;
use serde::Deserialize;
use serde::Serialize;

use super::Key;
use super::World;
use super::equipment::DISK_DRIVER;
use crate::random::Random;
use crate::random::hash_text;
use crate::random::mix_bits;

/// A system, and what it was built for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuiltSystem {
    /// The system, as `nix eval` prints it.
    pub system: System,
    /// The role that its units are for.
    pub role: Role,
    /// Its Kubernetes distribution.
    pub distribution: Distribution,
    /// Whether the system is known to be built without `secrets.encryptionAtRest`.
    #[serde(default)]
    pub lacks_encryption: bool,
}

/// How a system is broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Poison {
    /// One of its units fails.
    FailsUnit,
    /// Its kubelet never becomes Ready.
    NeverReady,
    /// The machine cannot be reached any more.
    CutsNetwork,
    /// Its kernel hangs during the boot, so that only a power cycle helps.
    HangsAtBoot,
}

/// The newest patch release of each minor release in this world's nixpkgs.
const PATCHES: &[(u32, u32)] =
    &[(28, 15), (29, 15), (30, 14), (31, 14), (32, 11), (33, 7), (34, 3), (35, 1), (36, 2), (37, 0), (38, 0)];

/// The version of the package that matches a wanted version, in the notation of the distribution.
pub fn find_packaged_version(distribution: Distribution, wanted: &Version) -> Option<Version> {
    let patch = match wanted.patch {
        Some(patch) => patch,
        None => PATCHES.iter().find(|(minor, _)| *minor == wanted.minor)?.1,
    };
    PATCHES.iter().find(|(minor, _)| *minor == wanted.minor)?;
    let build = match distribution {
        Distribution::K3s => Some(wanted.build.clone().unwrap_or_else(|| "k3s1".to_owned())),
        Distribution::Kubeadm => None,
        // Without the last number, as its kubelets report it.
        Distribution::K0s => Some("k0s".to_owned()),
    };
    Some(Version { major: wanted.major, minor: wanted.minor, patch: Some(patch), build })
}

/// The available minor releases, for the error message.
pub fn format_known_minors() -> String {
    PATCHES.iter().map(|(minor, _)| format!("1.{minor}")).collect::<Vec<_>>().join(", ")
}

/// Derives a store path from a string. Like a real store path, the result has a hash of 32 characters in Nix's alphabet.
fn store_path(text: &str, name: &MachineName, nixpkgs: &str) -> StorePath {
    const ALPHABET: &[u8; 32] = b"0123456789abcdfghijklmnpqrsvwxyz";
    let (mut low, mut high) = (hash_text(text), mix_bits(hash_text(text) ^ 1));
    let mut out = String::with_capacity(96);
    out.push_str("/nix/store/");
    for at in 0..32 {
        let bits = if at % 2 == 0 { &mut low } else { &mut high };
        out.push(char::from(ALPHABET[(*bits & 31) as usize]));
        *bits >>= 4;
    }
    out.push_str("-nixos-system-");
    out.push_str(name.as_str());
    out.push('-');
    out.push_str(nixpkgs.split('-').nth(1).unwrap_or_default());
    StorePath::new(&out)
}

/// The NixOS release of a system, which is the end of its path.
pub fn release_of(path: &StorePath) -> &str {
    path.as_str().rsplit('-').next().unwrap_or_default()
}

/// The system of a machine with this branch of nixpkgs and this version.
pub fn evaluate_system(
    foundation: &Foundation,
    machine: &Machine,
    nixpkgs: &str,
    version: &Version,
) -> Option<BuiltSystem> {
    let distribution = foundation.distribution;
    let version = match machine.role {
        Role::None => None,
        Role::ControlPlane | Role::Worker => Some(find_packaged_version(distribution, version)?),
    };
    let mut parts = (*machine.parts).clone();
    if let Some(version) = &version {
        parts.kubernetes = format!("{:016x}", hash_text(&format!("{} {version}", parts.kubernetes)));
    }
    let (path, parts) = (path_of(machine, &parts, distribution, nixpkgs), Arc::new(parts));
    let foundation = Some(foundation.clone()).filter(|_| machine.role != Role::None);
    let layout = Some(machine.disks.layout.clone()).filter(|layout| !layout.is_empty());
    let needs = Some(Arc::new(needs_of(machine, distribution)));
    Some(BuiltSystem {
        system: System { path, parts, version, foundation, layout, needs, warnings: Vec::new() },
        role: machine.role,
        distribution,
        lacks_encryption: false,
    })
}

/// What Nix would report for a system without NixOS modules of the user.
fn needs_of(machine: &Machine, distribution: Distribution) -> Needs {
    let required = &machine.requirements;
    let mut modules = required.modules.clone();
    modules.initrd.push(DISK_DRIVER.to_owned());
    let of_k3s = required.name_of_mac.clone().filter(|_| distribution == Distribution::K3s);
    let interfaces = required.cards.iter().map(|card| card.name.clone()).chain(of_k3s).collect();
    Needs { interfaces: Some(interfaces), modules: Some(modules), ..required.needs.clone() }
}

fn path_of(machine: &Machine, parts: &Parts, distribution: Distribution, nixpkgs: &str) -> StorePath {
    let Parts { kernel, initrd, kubernetes, disks, network, rest } = parts;
    let (name, role) = (machine.name.as_str(), machine.role.to_string());
    let words = [name, kernel, initrd, kubernetes, disks, network, rest, distribution.row().name, &role];
    store_path(&words.join(" "), &machine.name, nixpkgs)
}

/// Whether the systems of two machines differ only in their names.
fn are_alike(one: &Machine, other: &Machine) -> bool {
    one.role == other.role
        && Arc::ptr_eq(&one.parts, &other.parts)
        && Arc::ptr_eq(&one.disks, &other.disks)
        && one.requirements == other.requirements
}

impl World {
    /// The output of `nix eval` for a version, or its error.
    pub fn nix_eval(&mut self, version: &Version) -> Result<Arc<str>, String> {
        let key = version.to_string();
        if let Some(known) = self.evaluated.get(&key) {
            return Ok(Arc::clone(known));
        }
        let fleet = Arc::clone(&self.fleet);
        let foundation = Foundation::from_cluster(&fleet);
        let mut all: BTreeMap<&MachineName, System> = BTreeMap::new();
        let mut first_alike: Option<(&Machine, BuiltSystem)> = None;
        for machine in fleet.machines.values() {
            if first_alike.as_ref().is_none_or(|(other, _)| !are_alike(machine, other)) {
                first_alike = evaluate_system(&foundation, machine, &fleet.nixpkgs, version)
                    .map(|kind| (&**machine, kind));
            }
            let Some(mut kind) = first_alike.as_ref().map(|(_, kind)| kind.clone()) else {
                return Err(self.format_missing_package(version));
            };
            kind.system.path = path_of(machine, &kind.system.parts, kind.distribution, &fleet.nixpkgs);
            all.insert(&machine.name, kind.system.clone());
            self.record_system(kind);
        }
        let text: Arc<str> = serde_json::to_string(&all).expect("plain data").into();
        self.evaluated.insert(key, Arc::clone(&text));
        Ok(text)
    }

    /// Returns the error of `nix eval` unless every machine's system can be evaluated with this version.
    pub fn ensure_package_exists(&self, version: &Version) -> Result<(), String> {
        let foundation = Foundation::from_cluster(&self.fleet);
        let mut machines = self.fleet.machines.values();
        let is_there = machines
            .all(|machine| evaluate_system(&foundation, machine, &self.fleet.nixpkgs, version).is_some());
        if is_there { Ok(()) } else { Err(self.format_missing_package(version)) }
    }

    /// The error of Nix for an assertion in nix/distributions/package.nix.
    fn format_missing_package(&self, version: &Version) -> String {
        format!(
            "error:\n       … while evaluating the option `assertions'\n\n       error:\n       Failed assertions:\n       - clusters.{}.version: \
             there is no package of {} {}. There are: {}. Ask for one of these, or take the nixpkgs of another release.",
            self.fleet.name,
            self.fleet.distribution,
            version.minor_only(),
            format_known_minors()
        )
    }

    /// Records a system under its store path, and decides whether the system is broken.
    pub fn record_system(&mut self, mut kind: BuiltSystem) {
        // A running system does not report its needs.
        kind.system.needs = None;
        kind.lacks_encryption = !self.fleet.secrets.encryption_at_rest;
        let path = kind.system.path.clone();
        if self.systems.contains_key(&path) {
            return;
        }
        if self.common.poison_permille > 0 && kind.role != Role::None {
            let mut random = Random::new(self.seed, path.as_str());
            if random.chance(self.common.poison_permille) {
                let how = match random.between(0, 2) {
                    0 => Poison::FailsUnit,
                    1 => Poison::NeverReady,
                    _ => Poison::CutsNetwork,
                };
                self.common_mut().poison.insert(path.clone(), how);
            }
        }
        self.note_changed(Key::System(path.clone()));
        self.systems.insert(path, kind);
    }

    /// Updates the disk digests of systems that were simulated by commit `cd5bc21`. Those systems have no layout, and their digest
    /// includes the disk names. Real systems have always used the same formula, so the difference must not look like a change of
    /// disks.
    pub fn update_earlier_digests(&mut self) {
        for (name, machine) in
            self.fleet.machines.iter().filter(|(_, machine)| !machine.disks.layout.is_empty())
        {
            let running = self.hosts.get(name).and_then(|host| self.systems.get_mut(host.running()?));
            if let Some(earlier) = running.filter(|running| running.system.layout.is_none()) {
                Arc::make_mut(&mut earlier.system.parts).disks.clone_from(&machine.parts.disks);
            }
        }
    }

    /// How a system is broken, if it is.
    pub fn poison_of(&self, path: &StorePath) -> Option<Poison> {
        self.common.poison.get(path).copied()
    }

    /// Whether a machine runs its configured system.
    pub fn runs_configured_system(&self, name: &MachineName) -> bool {
        let wanted = self.system_of(name, &self.fleet.version);
        let running = self.hosts.get(name).and_then(|host| host.running());
        wanted.is_some_and(|wanted| running == Some(&wanted.system.path))
    }

    /// The system of a configured machine with this version.
    pub fn system_of(&self, name: &MachineName, version: &Version) -> Option<BuiltSystem> {
        evaluate_system(
            &Foundation::from_cluster(&self.fleet),
            self.fleet.machines.get(name)?,
            &self.fleet.nixpkgs,
            version,
        )
    }
}
