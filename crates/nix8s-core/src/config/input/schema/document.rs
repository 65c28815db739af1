//! The top-level keys of a document, and the short tables below them.

use super::bootstrap;
use super::cluster;
use super::node;
use crate::model::provision;
use crate::model::setting::Kind;
use crate::model::setting::Scope;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

/// The whole document.
pub const DOCUMENT: Kind = Kind::Table(&[&[
    key("nodes", Kind::Named(&form::LABEL, &node::NODE), "Templates: settings that several machines share. Members refer to them by name."),
    key("clusters", Kind::Named(&form::LABEL, &cluster::CLUSTER), "The clusters, by name. Each has members, a distribution and a version."),
    key("provisioning", Kind::Table(&[provision::KEYS]), "How machines are installed; by default with nixos-anywhere. If there are several entries, clusters and members select an entry with `provisioner`."),
    key("reconciler", RECONCILER, "Intervals, time limits, and how many steps run at once.").with_scope(Scope::Nix8s),
    key("policy", POLICY, "The actions that nix8s may take without confirmation (`apply --yes`, `run`).").with_scope(Scope::Nix8s),
    key("bootstrap", bootstrap::BOOTSTRAP, "Your own phases, scripts and programs.").with_scope(Scope::Nix8s),
    key("users", Kind::Named(&form::USER, &USER), "Users of the machines, by name.").with_scope(Scope::ToleratedSystem),
    key("nixpkgs", Kind::Text(&form::RELEASE), "The release of nixpkgs that systems are built from. The default is nixos-26.05, and does not change when you update nix8s."),
    key("acknowledgedWarnings", Kind::List(&Kind::Text(&form::WARNING)), "Warnings that nix8s no longer prints. An entry with a path only covers that key and the keys below it. `nixos:TEXT` covers the warnings of NixOS that contain the text.").with_scope(Scope::Nix8s),
]]);

/// The range of a concurrency limit. A limit above the number of machines has no effect.
const LANE: Kind = Kind::Int(1, 1000);

/// The keys of `reconciler`: how the loop runs.
pub const RECONCILER: Kind = Kind::Table(&[&[
    key_with_default(
        "interval",
        Kind::Text(&form::DURATION),
        "30s",
        "How often `nix8s run` checks the machines. Checks are more frequent while a machine boots.",
    ),
    key_with_default(
        "timeout",
        Kind::Text(&form::MINUTES),
        "1h",
        "How long `nix8s apply` tries before it gives up.",
    ),
    key("concurrency", CONCURRENCY, "How many steps of one kind run at once."),
]]);

const CONCURRENCY: Kind = Kind::Table(&[&[
    key_with_default("observe", LANE, "64", "How many machines are checked at once."),
    key_with_default("build", LANE, "2", "How many systems are built at once."),
    key_with_default("copy", LANE, "4", "How many systems are copied at once."),
    key_with_default("install", LANE, "5", "How many machines are installed at once."),
    key_with_default(
        "join",
        LANE,
        "8",
        "How many machines join at once; control planes always join one by one.",
    ),
]]);

/// The keys of `policy`: what nix8s may do without asking.
pub const POLICY: Kind = Kind::Table(&[&[
    key_with_default(
        "interrupt",
        Kind::Flag,
        "true",
        "Restart services, drain and reboot machines without asking.",
    ),
    key_with_default(
        "remove",
        Kind::Flag,
        "false",
        "Remove machines, charts and workloads from the cluster without asking.",
    ),
    key_with_default(
        "erase",
        Kind::Flag,
        "false",
        "Has no effect: disks are erased only with `--erase NODE` or `nix8s node reinstall NODE`.",
    ),
    key_with_default(
        "powerCycle",
        Kind::Flag,
        "false",
        "Power-cycle a machine through its BMC if the machine has been unreachable for `power.bootTimeout` and its Node is not Ready.",
    ),
    key(
        "maxAffected",
        Kind::Int(1, 1_000_000),
        "How many machines one run may interrupt or remove (rule 17). By default half of the workers, or 5 if that is more.",
    ),
]]);

const USER: Kind = Kind::Table(&[&[
    key(
        "authorizedKeys",
        Kind::List(&Kind::Text(&form::PUBLIC_KEY)),
        "SSH public keys that may log in as this user.",
    ),
    key(
        "sudo",
        Kind::Words(&["none", "passwordless", "password"], &["true", "false"]),
        "Whether this user may use sudo: not at all (`none`), without a password (`passwordless`), or with a password (`password`).",
    ),
    key(
        "hashedPasswordFile",
        Kind::Text(&form::ABSOLUTE),
        "A file with the hashed password, which you create on the machine. NixOS reads the file at each activation.",
    ),
    key("groups", Kind::List(&Kind::Text(&form::USER)), "Additional groups of this user."),
]]);
