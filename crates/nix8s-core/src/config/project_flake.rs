//! The flake that nix8s generates for a project without its own flake. Users of YAML never see this flake. It contains the
//! document, the Nix files of nix8s and the modules that the document names, so that systems are built by the same nix8s that
//! plans them.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde_json::Value as Json;
use serde_json::json;

use crate::config::input::check::module::find_top_level_entry;
use crate::model::Cluster;
use crate::model::DEFAULT_NIXPKGS;
use crate::model::Machine;
use crate::model::evaluation::module_files::ProjectFiles;
use crate::model::evaluation::module_files::has_file;
use crate::model::evaluation::module_files::list_files_below;
use crate::model::evaluation::sources::Sources;
use crate::model::evaluation::sources::VisibleFiles;
use crate::model::evaluation::sources::digest_files;
use crate::tool::nix;

/// The directory of the flake with the project's files that the document names.
pub const PROJECT_DIRECTORY: &str = "project";

/// The flake's directory with the nix8s binary for each architecture, for images that include the binary.
pub const BINARIES_DIRECTORY: &str = "program";

/// The name of the lock file in a project. In the generated flake, this file is `flake.lock`.
pub const LOCK_FILE: &str = "nix8s.lock";

/// The names which show that a `flake.nix` next to the YAML defines the systems itself, and not only a development shell or CI.
pub const SYSTEM_FLAKE_MARKERS: [&str; 3] = ["nix8sSystems", "fromDocument", "fromClusterNix"];

/// The files of the generated flake, except the Nix files of nix8s, by path. `document` is what systems are
/// built from.
pub fn render_files(document: &Json) -> BTreeMap<String, String> {
    let release = document["nixpkgs"].as_str().unwrap_or(DEFAULT_NIXPKGS);
    let text = serde_json::to_string_pretty(document).expect("it was JSON");
    let nixpkgs = nix::quote_string(&format!("github:NixOS/nixpkgs/{release}"));
    let flake = format!(
        "# Written by nix8s from your configuration. What is changed here is lost.
{{
  inputs.nixpkgs.url = {nixpkgs};
  inputs.disko.url = \"github:nix-community/disko\";
  inputs.disko.inputs.nixpkgs.follows = \"nixpkgs\";

  # nix8s's files are copied, so that no system can contain the path of this flake, which changes with every setting.
  outputs = {{ self, nixpkgs, disko }}:
    (import \"${{builtins.path {{ path = ./nix; name = \"nix8s\"; }}}}/lib\" {{
      inherit nixpkgs disko;
      package = import ./nix/lib/program.nix {{ inherit nixpkgs; folder = ./{BINARIES_DIRECTORY}; }};
    }}).fromGeneratedFiles ./.;
}}
"
    );
    // The machines of a Staged Hive import this directory, which the profile replaces.
    let clusters = document["clusters"].as_object().into_iter().flatten();
    let members = clusters.flat_map(|(_, cluster)| cluster["members"].as_object().into_iter().flatten());
    let mut profiles = members.flat_map(|(_, member)| member["profiles"].as_array().into_iter().flatten());
    let hive = (profiles.any(|profile| profile == "staged-hive"))
        .then(|| (format!("{PROJECT_DIRECTORY}/bin/modules/default.nix"), "{ }\n".to_owned()));
    [("flake.nix".to_owned(), flake), ("document.json".to_owned(), text)].into_iter().chain(hive).collect()
}

/// Computes the digests of a generated flake. `flake` has all of its files except for the lock file.
pub fn digest_sources(document: &Json, cluster: &Cluster, flake: &ProjectFiles<'_>) -> Sources {
    let prefix = format!("{PROJECT_DIRECTORY}/");
    let project: ProjectFiles<'_> = flake
        .iter()
        .filter_map(|(path, bytes)| Some((path.strip_prefix(&prefix)?.to_owned(), *bytes)))
        .collect();
    // The machines of a template usually have the same modules.
    let mut known: BTreeMap<Vec<&str>, VisibleFiles> = BTreeMap::new();
    let mut machines = BTreeMap::new();
    for machine in cluster.machines.values() {
        let member = &document["clusters"][cluster.name.as_str()]["members"][machine.member.as_str()];
        let modules = member["nixosModules"].as_array().into_iter().flatten().filter_map(Json::as_str);
        let hardware = machine.hardware.as_deref().filter(|file| has_file(&project, file));
        let visible = known
            .entry(modules.chain(hardware).collect())
            .or_insert_with_key(|modules| VisibleFiles::for_modules(&project, modules.iter().copied()));
        machines.insert(machine.name.clone(), visible.clone());
    }
    // The lock file has the release of nixpkgs, so only the rest of flake.nix counts as a file of nix8s.
    let template = render_files(&Json::Null).remove("flake.nix").unwrap_or_default();
    Sources {
        nix8s: digest_files(list_files_below(flake, "nix").chain([("flake.nix", template.as_bytes())])),
        all: digest_files(
            flake.iter().filter(|(path, _)| !path.starts_with("nix/")).map(|(path, bytes)| (path, *bytes)),
        ),
        machines,
    }
}

/// The generated `flake.nix` of a cluster with `systemsFrom`, which adds the outputs for nix8s to the user's flake.
pub fn wrap_own_flake(own: &nix::PinnedFlake, cluster: &Cluster) -> String {
    let describe = |machine: &Machine| {
        let is_installed = machine.install && machine.provisioner.uses_nixos_anywhere();
        json!({
            "name": machine.name, "member": machine.member, "role": machine.role, "disks": machine.disks.custom,
            "isInstalled": is_installed, "sshUser": machine.ssh.user, "sshPort": machine.ssh.port,
        })
    };
    let machines: Json =
        cluster.machines.iter().map(|(name, machine)| (name.as_str(), describe(machine))).collect();
    let described = json!({
        "name": cluster.name,
        "version": cluster.version.to_string(),
        "distribution": cluster.distribution,
        "systemsFrom": cluster.systems_from,
        "machines": machines,
    });
    let (reference, cluster) =
        (nix::quote_string(&own.reference), crate::config::export::nix::format_expression(&described, 2));
    format!(
        "{{\n  outputs = _: import ./nix/own {{\n    flake = builtins.getFlake {reference};\n    cluster = {cluster};\n  }};\n}}\n"
    )
}

/// The name to which the user's `flake.nix` is moved when nix8s puts a wrapper flake in its place.
pub const USER_FLAKE_FILE: &str = "nix8s-own-flake.nix";

/// The directory with the Nix files of nix8s, next to the wrapper flake.
pub const SHIPPED_DIRECTORY: &str = ".nix8s";

/// A system in a user's flake, and the machine that should run it.
#[derive(Debug, Clone, Copy)]
pub struct WrappedSystem<'a> {
    /// The name under `nixosConfigurations`.
    pub output: &'a str,
    /// The name of the machine's single-member cluster.
    pub cluster: &'a str,
    /// The machine.
    pub machine: &'a str,
    /// The Kubernetes version in the configuration.
    pub version: &'a str,
    /// How the machine is installed.
    pub provisioner: &'a str,
}

/// Renders a `flake.nix` that wraps the user's flake. The wrapper has the same inputs and outputs, and adds the outputs that nix8s
/// reads.
pub fn render_wrapper_flake(inputs: &Json, wanted: WrappedSystem<'_>) -> String {
    let inputs = crate::config::export::nix::format_expression(inputs, 1);
    let [output, cluster, machine] = [wanted.output, wanted.cluster, wanted.machine].map(nix::quote_string);
    let [version, provisioner] = [wanted.version, wanted.provisioner].map(nix::quote_string);
    format!(
        "# Written by nix8s around the repository's own flake, which is in {USER_FLAKE_FILE}. nix8sSystems is what it reads.
{{
  inputs = {inputs};

  outputs = inputs:
    let own = (import ./{USER_FLAKE_FILE}).outputs inputs; in
    own // import ./{SHIPPED_DIRECTORY}/lib/configuration.nix {{
      nixosConfigurations = own.nixosConfigurations or {{ }};
      name = {output};
      cluster = {cluster};
      machine = {machine};
      version = {version};
      provisioner = {provisioner};
    }};
}}
"
    )
}

/// Lists the inputs in a `flake.lock` that are local files outside of the flake. With such inputs, a repository could read secrets
/// that belong to others.
pub fn list_local_inputs(lock: &str) -> Vec<String> {
    let lock: Json = serde_json::from_str(lock).unwrap_or_default();
    let is_local = |node: &Json| {
        let (path, url) = (node["path"].as_str(), node["url"].as_str());
        path.is_some_and(|path| path.starts_with(['/', '~']) || path.split('/').any(|part| part == ".."))
            || url.is_some_and(|url| url.starts_with("file:") || url.starts_with('/'))
    };
    let nodes = lock["nodes"].as_object().into_iter().flatten();
    let local = nodes.filter(|(_, node)| is_local(&node["locked"]) || is_local(&node["original"]));
    local.map(|(name, _)| name.clone()).collect()
}

/// Whether a lock pins another branch of nixpkgs than this one. Nix ignores such an entry, and takes the newest revision of
/// the branch for each evaluation.
pub fn locks_other_branch(lock: &str, branch: &str) -> bool {
    read_locked_branch(lock).is_some_and(|locked| locked != branch)
}

/// The branch of nixpkgs that a lock pins.
pub fn read_locked_branch(lock: &str) -> Option<String> {
    let lock: Json = serde_json::from_str(lock).ok()?;
    lock["nodes"]["nixpkgs"]["original"]["ref"].as_str().map(str::to_owned)
}

/// Lists the entries that [`PROJECT_DIRECTORY`] must contain: the top-level file or directory of every module that the document names,
/// because modules import files next to them.
///
/// # Errors
/// If a path leaves the project: systems are built from the project alone.
pub fn list_project_entries(document: &Json) -> Result<BTreeSet<String>, String> {
    let mut all = BTreeSet::new();
    let members = document["clusters"].as_object().into_iter().flatten();
    let members = members.flat_map(|(_, cluster)| cluster["members"].as_object().into_iter().flatten());
    for (_, member) in members {
        for module in member["nixosModules"].as_array().into_iter().flatten().filter_map(Json::as_str) {
            all.insert(find_top_level_entry(module).ok_or_else(|| module.to_owned())?.to_owned());
        }
    }
    let iso = &document["provisioning"]["iso"];
    let scripts = ["before", "after"].into_iter().flat_map(|when| iso["scripts"][when].as_array());
    let files = iso["files"].as_object().into_iter().flat_map(|files| files.values());
    let local = scripts.flatten().chain(files).filter_map(Json::as_str).filter(|path| !path.starts_with('/'));
    for path in local {
        all.insert(find_top_level_entry(path).ok_or_else(|| path.to_owned())?.to_owned());
    }
    Ok(all)
}

/// Sets the `system.stateVersion` of every machine to the release that the machine was installed with. NixOS requires that the
/// value never changes, because services derive their data format from it. `kept` has the recorded versions by machine. Machines
/// that are not installed yet get the configured release. A `stateVersion` in the document is not changed.
pub fn keep_state_versions(
    document: &mut Json,
    kept: &mut BTreeMap<String, String>,
    is_installed: impl Fn(&str) -> bool,
) {
    let release =
        document["nixpkgs"].as_str().unwrap_or(DEFAULT_NIXPKGS).strip_prefix("nixos-").unwrap_or_default();
    let is_number = release.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') && !release.is_empty();
    let today = is_number.then(|| release.to_owned());
    let clusters = document["clusters"].as_object_mut().into_iter().flatten();
    for (_, member) in
        clusters.flat_map(|(_, cluster)| cluster["members"].as_object_mut().into_iter().flatten())
    {
        let Some(name) = member["name"].as_str().map(str::to_owned) else { continue };
        if !member["stateVersion"].is_null() {
            continue;
        }
        if !is_installed(&name)
            && let Some(today) = &today
        {
            kept.insert(name.clone(), today.clone());
        }
        if let (Some(version), Some(settings)) = (kept.get(&name), member.as_object_mut()) {
            settings.insert("stateVersion".to_owned(), version.as_str().into());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_repository_has_no_files_of_this_computer_as_inputs() {
        let lock = json!({ "nodes": {
            "root": { "inputs": { "nixpkgs": "nixpkgs" } },
            "nixpkgs": { "locked": { "type": "github", "owner": "NixOS", "repo": "nixpkgs" } },
            "part": { "locked": { "type": "path", "path": "./part" }, "original": { "type": "path", "path": "./part" } },
            "keys": { "original": { "type": "path", "path": "/data/keys" } },
            "up": { "original": { "type": "path", "path": "../../other" } },
            "git": { "locked": { "type": "git", "url": "file:///data/other" } },
        } });
        assert_eq!(list_local_inputs(&lock.to_string()), ["git", "keys", "up"]);
        assert_eq!(list_local_inputs(""), Vec::<String>::new());
    }

    #[test]
    fn a_flake_around_another_one_has_its_inputs() {
        let inputs =
            json!({ "nixpkgs": { "url": "github:NixOS/nixpkgs" }, "a": { "flake": false, "url": "x" } });
        let wanted = WrappedSystem {
            output: "web",
            cluster: "site",
            machine: "m1",
            version: "1.34",
            provisioner: "nixos-anywhere",
        };
        insta::assert_snapshot!(render_wrapper_flake(&inputs, wanted), @r#"
        # Written by nix8s around the repository's own flake, which is in nix8s-own-flake.nix. nix8sSystems is what it reads.
        {
          inputs = {
            a = {
              flake = false;
              url = "x";
            };
            nixpkgs = {
              url = "github:NixOS/nixpkgs";
            };
          };

          outputs = inputs:
            let own = (import ./nix8s-own-flake.nix).outputs inputs; in
            own // import ./.nix8s/lib/configuration.nix {
              nixosConfigurations = own.nixosConfigurations or { };
              name = "web";
              cluster = "site";
              machine = "m1";
              version = "1.34";
              provisioner = "nixos-anywhere";
            };
        }
        "#);
    }

    fn of(modules: &Json) -> Json {
        json!({ "clusters": { "c": { "members": { "m": { "nixosModules": modules } } } } })
    }

    #[test]
    fn the_release_is_the_configured_one_or_the_default() {
        let flake = |document: Json| render_files(&document)["flake.nix"].clone();
        assert!(flake(json!({})).contains("\"github:NixOS/nixpkgs/nixos-26.05\""));
        assert!(flake(json!({ "nixpkgs": "nixos-25.11" })).contains("\"github:NixOS/nixpkgs/nixos-25.11\""));
    }

    #[test]
    fn directories_of_modules_are_included_completely() {
        let modules = json!(["./modules/gpu.nix", "modules/rack.nix", "./one.nix"]);
        let all: Vec<String> = list_project_entries(&of(&modules)).unwrap().into_iter().collect();
        assert_eq!(all, ["modules", "one.nix"]);
        for outside in ["../x.nix", "/etc/x.nix", "./a/../../x.nix"] {
            assert_eq!(list_project_entries(&of(&json!([outside]))), Err(outside.to_owned()));
        }
    }

    #[test]
    fn the_release_of_the_installation_stays_with_a_machine() {
        let document = |release: &str| {
            let members = json!({ "a": { "name": "c-a" }, "b": { "name": "c-b" }, "d": { "name": "c-d", "stateVersion": "23.11" } });
            json!({ "nixpkgs": release, "clusters": { "c": { "members": members } } })
        };
        let mut kept = BTreeMap::new();
        let mut versions = |release: &str, installed: &[&str]| {
            let mut document = document(release);
            keep_state_versions(&mut document, &mut kept, |name| installed.contains(&name));
            let members = &document["clusters"]["c"]["members"];
            ["a", "b", "d"].map(|name| members[name]["stateVersion"].as_str().map(str::to_owned))
        };
        let some = |versions: [&str; 3]| versions.map(|version| Some(version.to_owned()));
        assert_eq!(versions("nixos-25.11", &[]), some(["25.11", "25.11", "23.11"]));
        // Machines that are not installed yet follow a change of the release.
        assert_eq!(versions("nixos-26.05", &["c-a"]), some(["25.11", "26.05", "23.11"]));
        assert_eq!(versions("nixos-26.11", &["c-a", "c-b"]), some(["25.11", "26.05", "23.11"]));
        // A release without a number is ignored.
        assert_eq!(versions("nixos-unstable", &["c-a"]), some(["25.11", "26.05", "23.11"]));
    }
}
