//! Commands on the computer that runs nix8s: nix, secrets, the kubeconfig.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use nix8s_core::backup;
use nix8s_core::backup::BackupCheck;
use nix8s_core::model::MachineName;
use nix8s_core::model::PromqlGate;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery;
use nix8s_core::secret::delivery::File;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::nix::KEEPS_LOCK;
use nix8s_core::tool::prometheus;
use nix8s_core::tool::reachability::Knocks;
use nix8s_core::tool::reachability::PortState;
use nix8s_core::tool::reachability::Reachability;
use nix8s_core::tool::secrets;
use nix8s_engine::kubeconfig;
use nix8s_engine::port::ExecError;

use super::SimExec;
use super::complained;
use super::lima::forward_api_port;
use super::prints;
use super::reach;
use super::remote_build;
use super::stdin;
use super::transfer;
use super::unknown;
use super::words;
use crate::object;
use crate::world::World;
use crate::world::backup::KEYS;
use crate::world::host::Running;

/// The error of nix if the disk is full.
const FULL: &str = "error: writing to file: No space left on device";

impl SimExec {
    pub(super) async fn here(&self, command: &Command) -> Result<Output, ExecError> {
        if let Some(output) = self.shared.with(|w| super::out_of_band::run_command(w, command)) {
            return Ok(output);
        }
        Ok(match words(command).as_slice() {
            ["nix", "eval", _, _, "--json", attribute] => self.evaluate(attribute).await,
            ["nix", "path-info", .., system] => self.shared.with(|w| transfer::describe_closure(w, system)),
            ["nix", "config", "show", ..] => remote_build::show_settings(),
            ["nix", "eval", _, _, "--json", "--apply", _, attribute] => {
                self.take("instantiate", (3, 10)).await;
                self.shared.with(|w| match system_in(w, attribute) {
                    Some(system) => remote_build::instantiate_system(w, system),
                    None => complained(1, format!("error: {attribute} is not an attribute of this flake")),
                })
            }
            ["nix", "eval", _, _, "--json", attribute, KEEPS_LOCK, ..] => self.evaluate(attribute).await,
            // The evaluation of one machine, to find out whether a version exists.
            ["nix", "eval", _, _, "--json", attribute, ..] => match version_in(attribute) {
                Some(version) => match self.shared.with(|w| w.has_package(&version)) {
                    Ok(()) => prints("{}"),
                    Err(error) => complained(1, error),
                },
                None => unknown(command),
            },
            // The webhook.
            ["curl", "-q", "--config", "-"] => prints("204"),
            // Health checks that ask Prometheus: every machine is within the limits.
            ["curl", "--config", "-"] => {
                let result = self.shared.with(|w| within_limits(w, command));
                prints(format!(r#"{{"data":{{"resultType":"scalar","result":[0,"{result}"]}}}}"#))
            }
            // Takes no time: this script is part of what nixos-anywhere installs.
            ["nix", "build", _, _, "--no-link", "--print-out-paths", attribute]
                if attribute.contains(PART) =>
            {
                self.shared.with(|w| part(w, attribute))
            }
            ["nix", "build", _, _, "--no-link", "--print-out-paths", attribute] => {
                self.build(attribute).await
            }
            [
                "env",
                _,
                "nix",
                "copy",
                _,
                _,
                _,
                "--substitute-on-destination" | "--derivation",
                "--to",
                store,
                path,
            ] => self.copy(store, path).await,
            ["nix8s", "-o", "json", "secrets", "check", _] => {
                self.take("secrets", (0, 1)).await;
                self.shared.with(|w| {
                    let there =
                        w.common.secrets.iter().map(|secret| (secret.to_string(), "there".to_owned()));
                    let checked =
                        secrets::Checked { version: 1, secrets: there.collect(), former_tokens: Vec::new() };
                    prints(serde_json::to_string(&checked).expect("names"))
                })
            }
            ["nix8s", "secrets", "generate", "--names-on-stdin", _] => {
                self.take("secrets", (1, 3)).await;
                match serde_json::from_str::<BTreeSet<Secret>>(stdin(command)) {
                    Ok(missing) => self.shared.with(|w| {
                        w.add_secrets(missing);
                        prints("")
                    }),
                    Err(e) => complained(64, format!("error: not a list of secrets: {e}")),
                }
            }
            ["nix8s", "-o", "json", "objects", _, "--reveal"] => {
                self.take("objects", (0, 2)).await;
                self.shared.with(|w| {
                    prints(serde_json::to_string(&object::render_objects(w)).expect("JSON is JSON"))
                })
            }
            // Takes no time: the file is on this computer.
            ["nix8s", "-o", "json", "secrets", "files", _, machine, ..] => {
                self.shared.with(|w| files(w, machine))
            }
            ["nix8s", "-o", "json", "secrets", "values", _] => {
                self.shared.with(|w| prints(secrets::print_user_values(&w.make_user_values()).expose()))
            }
            ["nix8s", "secrets", "settled", _, _] => prints(""),
            ["nix8s", "-o", "json", "secrets", "first-boot", ..] => prints("{}"),
            ["head", "-c", _, "--", _] => prints("a simulated certificate authority"),
            ["limactl", "--version"] => prints("limactl version 2.2.0\n"),
            ["limactl", _, rest @ ..] => self.lima(rest, command).await,
            ["sh", "-c", _, "nix8s-forward", name, _] => self.shared.with(|w| forward_api_port(w, name)),
            ["terraform" | "tofu", "version"] => prints("OpenTofu v1.10.7\n"),
            ["terraform" | "tofu", _, rest @ ..] => self.terraform(rest, command).await,
            ["nix8s", "-o", "json", "backup", "now", _, "--from", machine] => {
                self.take("backup", (5, 30)).await;
                self.shared.with(|w| back_up(w, machine))
            }
            ["nix8s", "-o", "json", "backup", "check", cluster] => {
                self.take("backup", (5, 30)).await;
                self.shared.with(|w| check_backup(w, cluster))
            }
            ["nix8s", "-o", "json", "kubeconfig", _, "--check"] => {
                self.take("kubeconfig", (0, 2)).await;
                self.kubeconfig()
            }
            ["nix8s", "-o", "json", "doctor", "--knock"] => {
                self.take("knock", (0, 1)).await;
                match serde_json::from_str::<Knocks>(stdin(command)) {
                    Ok(knocks) => self
                        .shared
                        .with(|w| prints(serde_json::to_string(&knock(w, &knocks)).expect("strings"))),
                    Err(e) => complained(64, format!("error: not a list of names and ports: {e}")),
                }
            }
            ["df", "-Pk", "--", _] => self.shared.with(|w| {
                let free = if w.now < w.common.here_full { 0 } else { 400 << 20 };
                prints(format!(
                    "Filesystem 1024-blocks Used Available Capacity Mounted on\nsim {} 0 {free} 0% /\n",
                    900 << 20
                ))
            }),
            ["nix", "--version"] => prints("nix (Nix) 2.31.2\n"),
            ["git", "--version"] => prints("git version 2.51.0\n"),
            ["helm", "version", "--short"] => prints("v4.1.4+g05fa379\n"),
            ["kubectl", "version", "--client"] => prints("Client Version: v1.35.2\n"),
            ["bash", "--version"] => prints("GNU bash, version 5.3.3(1)-release\n"),
            ["env", _, "sops", "--version"] => prints("sops 3.11.0\n"),
            ["nixos-anywhere", "--help"] => prints("Usage: nixos-anywhere [options] [<ssh-host>]\n"),
            ["nixos-anywhere", rest @ ..] => self.install(rest, command).await,
            ["ssh", "-V"] => Output { stderr: "OpenSSH_10.2p1, OpenSSL 3.6.0\n".to_owned(), ..prints("") },
            _ => unknown(command),
        })
    }

    /// Simulates the evaluation of `FLAKE#nix8sSystems.CLUSTER."VERSION"`.
    async fn evaluate(&self, attribute: &str) -> Output {
        self.take("evaluate", (5, 20)).await;
        let Some(version) = version_in(attribute) else {
            return complained(1, format!("error: {attribute} is not an attribute of this flake"));
        };
        match self.shared.with(|w| w.nix_eval(&version)) {
            Ok(text) => prints(&*text),
            Err(error) => complained(1, error),
        }
    }

    /// Simulates the build of `FLAKE#nix8sBuilds.CLUSTER."VERSION".MACHINE`.
    async fn build(&self, attribute: &str) -> Output {
        let kind = self.shared.with(|w| system_in(w, attribute));
        let Some(kind) = kind else {
            return complained(1, format!("error: {attribute} is not an attribute of this flake"));
        };
        if let Some(refusal) = self.shared.with(|w| remote_build::refuse_architecture(w, attribute)) {
            return refusal;
        }
        let alike = self.shared.with(|w| {
            let parts = &kind.system.parts;
            w.common.built.iter().filter_map(|p| w.systems.get(p)).any(|k| {
                k.system.parts.kernel == parts.kernel && k.system.parts.kubernetes == parts.kubernetes
            })
        });
        // Systems of one fleet share almost everything: only the first build takes long.
        self.take("build", if alike { (2, 8) } else { (30, 90) }).await;
        self.shared.with(|w| {
            if w.now < w.common.here_full {
                return complained(1, FULL);
            }
            let path = kind.system.path.clone();
            w.know_system(kind);
            w.add_built(path.clone());
            prints(format!("{path}\n"))
        })
    }

    async fn copy(&self, store: &str, path: &str) -> Output {
        let address = store.rsplit('@').next().unwrap_or_default().to_owned();
        let path = StorePath::new(path);
        let before = self.shared.with(|w| {
            if w.common.built.contains(&path) { reach(w, Some(&address)).map(Some) } else { Ok(None) }
        });
        let to = match before {
            Ok(Some(to)) => to,
            Ok(None) => return complained(1, format!("error: path '{path}' is not valid")),
            Err(e) => {
                return complained(1, format!("error: failed to start SSH connection to '{address}': {e}"));
            }
        };
        // The files from a peer become a part of the system.
        let received = self.shared.with(|w| {
            transfer::find_shared_path(w, &path).filter(|it| w.hosts[&to.name].store.contains_key(it))
        });
        let copied = self
            .effect(&to, if received.is_some() { (1, 3) } else { (10, 30) }, |w, name| {
                let now = w.now;
                let Some(host) = w.host_mut(name) else { return complained(1, "error: no such machine") };
                if host.os != Running::NixOs {
                    return complained(1, "error: nix-daemon: command not found");
                }
                if now < host.full {
                    return complained(1, FULL);
                }
                host.store.retain(|stored, _| Some(stored) != received.as_ref());
                host.store.entry(path).or_insert(now);
                prints("")
            })
            .await;
        copied.unwrap_or_else(|_| {
            complained(1, format!("error: unexpected end-of-file; SSH connection to '{address}' died"))
        })
    }

    /// Compares the stored kubeconfig with the existing cluster.
    fn kubeconfig(&self) -> Output {
        let kept = self.shared.kept_kubeconfig();
        self.shared.with(|w| {
            let Some(kept) = kept else { return prints("\"missing\"") };
            let Some(etcd) = &w.common.etcd else { return prints("\"stale\"") };
            let server = kubeconfig::server_in(&kept).ok();
            let is_configured = server.is_some_and(|server| {
                // Lima forwards ports of this computer to its machines.
                let is_forwarded = !w.common.lima.is_empty() && server.starts_with("https://127.0.0.1:");
                is_forwarded || kubeconfig::list_server_urls(&w.fleet).contains(&server)
            });
            // A changed address works once a control plane has the system for it.
            let has_moved =
                !is_configured && w.fleet.control_planes().any(|machine| w.runs_wanted(&machine.name));
            let fits = kept.contains(&format_authority_line(etcd.id)) && !has_moved;
            if !fits {
                prints("\"stale\"")
            } else if w.api_answers() {
                prints("\"works\"")
            } else {
                complained(1, "error: the API server does not answer")
            }
        })
    }
}

/// Simulates the DNS and port checks of `doctor`. Names resolve to the machines that have them, and ports are open if an API
/// server is running. One machine holds the virtual address.
fn knock(world: &World, knocks: &Knocks) -> Reachability {
    let name = |name: &str| {
        let machine = world.at_address(name).and_then(|name| world.fleet.machines.get(name));
        machine.and_then(|machine| machine.ip).into_iter().collect()
    };
    let door = |place: &str| {
        let address = place.rsplit_once(':').map_or(place, |(host, _)| host).trim_matches(['[', ']']);
        let is_vip = world.fleet.ha.vip.is_some_and(|vip| vip.to_string() == address);
        let mut machines = world.fleet.machines.values();
        let by_ip = || machines.find(|m| m.ip.is_some_and(|ip| ip.to_string() == address)).map(|m| &m.name);
        let simulated = world.at_address(address).or_else(by_ip).and_then(|name| world.hosts.get(name));
        match simulated {
            _ if is_vip => {
                if world.api_answers() {
                    PortState::Open
                } else {
                    PortState::Silent
                }
            }
            Some(simulated) if !simulated.answers(world.now) => PortState::Silent,
            Some(simulated) if simulated.kube.datastore.is_some() && world.api_answers() => PortState::Open,
            Some(_) => PortState::Refused,
            None => PortState::Silent,
        }
    };
    Reachability {
        names: knocks.names.iter().map(|one| (one.clone(), name(one))).collect(),
        ports: knocks.ports.iter().map(|one| (one.clone(), door(one))).collect(),
    }
}

/// The attribute path before the name of a build output of a NixOS configuration.
const PART: &str = ".config.system.build.";

/// Builds an output of a machine's NixOS configuration: its system, or the script that partitions its disks.
fn part(world: &mut World, attribute: &str) -> Output {
    let found =
        attribute.split_once(PART).and_then(|(machine, part)| Some((system_in(world, machine)?, part)));
    let Some((kind, part)) = found else {
        return complained(1, format!("error: {attribute} is not an attribute of this flake"));
    };
    if let Some(refusal) = remote_build::refuse_architecture(world, attribute) {
        return refusal;
    }
    if world.now < world.common.here_full {
        return complained(1, FULL);
    }
    let path = kind.system.path.clone();
    world.know_system(kind);
    prints(if part == "toplevel" { format!("{path}\n") } else { format!("{path}-disko\n") })
}

/// Makes a backup from a control plane that works.
fn back_up(world: &mut World, machine: &str) -> Output {
    let host = machine.parse().ok().and_then(|name: MachineName| world.hosts.get(&name));
    let host =
        host.filter(|host| host.answers(world.now) && host.kube.datastore.is_some() && world.api_answers());
    match host.map(|host| host.name.clone()).and_then(|name| world.make_backup(&name)) {
        Some(backup) => prints(serde_json::to_string(&backup.to_record()).expect("plain data")),
        None => complained(1, "error[N8S-0215]: no control plane gave a backup"),
    }
}

/// Checks a backup on a control plane that answers.
fn check_backup(world: &World, cluster: &str) -> Output {
    let mut machines = world.hosts.values();
    if !machines.any(|host| host.answers(world.now) && host.kube.datastore.is_some()) {
        return complained(1, "error[N8S-0215]: no control plane could try to restore it");
    }
    let at = Timestamp::from_millisecond(world.now).expect("the present is a time");
    let name =
        cluster.parse().map_or_else(|_| String::new(), |cluster| backup::format_name(&cluster, at, None));
    // A world that was derived from real records has no backup of its own.
    let name = world.common.backups.last().map_or(name, |newest| newest.name.clone());
    prints(serde_json::to_string(&BackupCheck { at, name, keys: KEYS }).expect("plain data"))
}

/// The files of a machine that contain secrets; they are empty, because this world has no values.
fn files(world: &World, machine: &str) -> Output {
    let name: Option<MachineName> = machine.parse().ok();
    let is = name.as_ref().and_then(|name| world.fleet.machines.get(name));
    if is.is_some_and(|is| world.fleet.keeps_host_key(is)) {
        return prints(secrets::print_files(&BTreeMap::new()).expose());
    }
    let Some(key) = name.map(Secret::HostKey).filter(|key| world.common.secrets.contains(key)) else {
        return complained(1, format!("error: there is no host key of {machine}"));
    };
    let file = File::private(format!("{key} of the simulated world\n"));
    prints(secrets::print_files(&BTreeMap::from([(delivery::HOST_KEY.to_owned(), file)])).expose())
}

/// A query result within the limits of the PromQL health check that sent the query.
fn within_limits(world: &World, command: &Command) -> f64 {
    let is_it = |check: &&PromqlGate| {
        world.fleet.machines.keys().any(|name| prometheus::run_query(check, name).stdin == command.stdin)
    };
    let check = world.fleet.gates.promql.iter().find(is_it);
    check.map_or(0.0, |check| {
        check.above.map_or_else(|| check.below.unwrap_or(1.0) - 1.0, |above| above + 1.0)
    })
}

/// The line of a kubeconfig that identifies the cluster.
pub(super) fn format_authority_line(etcd: u64) -> String {
    format!("certificate-authority-data: c2ltdWxhdGVk{etcd:08}")
}

/// The quoted version in an attribute.
fn version_in(attribute: &str) -> Option<Version> {
    attribute.split('"').nth(1)?.parse().ok()
}

/// The system for the version and the machine in an attribute.
pub(super) fn system_in(world: &World, attribute: &str) -> Option<crate::world::system::BuiltSystem> {
    let machine: MachineName = attribute.rsplit('.').next()?.parse().ok()?;
    world.system_of(&machine, &version_in(attribute)?)
}
