//! Runs colmena on the systems of a cluster, with the deploy key and the accepted host keys.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;

use futures_util::future::join_all;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::Provisioner;
use nix8s_core::secret::delivery::File;
use nix8s_core::tool::KNOWN_HOSTS;
use nix8s_core::tool::SHORT_TIMEOUT;
use nix8s_core::tool::colmena;
use nix8s_core::value::digest;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::Machines;
use nix8s_engine::real::private;
use nix8s_engine::real::private::PrivateDir;
use nix8s_engine::real::trace;

use crate::cluster::OpenCluster;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::environment;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

/// The machines that colmena may connect to: those that `--on` names, or all if it has patterns or tags.
fn select_deployed_machines<'c>(cluster: &'c Cluster, args: &[String]) -> Vec<&'c Machine> {
    let all = || cluster.machines.values().map(AsRef::as_ref).filter(|machine: &&Machine| !machine.skip);
    let named = |name: &&str| all().find(|machine| machine.name.as_str() == *name);
    let selected = colmena::parse_selection(args).and_then(|names| names.iter().map(named).collect());
    selected.unwrap_or_else(|| all().collect())
}

/// The name of the OpenSSH configuration file that [`write_login_files`] writes.
const CONFIG: &str = "ssh_config";

/// Writes the SSH configuration and the `known_hosts` files with which colmena logs in. Without these files, colmena would accept
/// any unknown host key.
fn write_login_files(cx: &Cx<'_>, all: &[&Machine], machines: &Machines) -> Result<PrivateDir, CliError> {
    let cannot = |error| {
        CliError::new(ErrorKind::File, "could not write the SSH configuration for colmena").because(error)
    };
    let try_login = async |machine: &Machine| {
        let outcome =
            machines.run(&access::build_user_command(machine, &["true".to_owned()], SHORT_TIMEOUT)).await;
        (outcome.err(), machines.find_agent_socket(&machine.name).await)
    };
    let tried = real_time::block_on(join_all(all.iter().map(|machine| try_login(machine))))?;
    // Machines behind one address have one entry in the configuration, so they share a file.
    let directory =
        |machine: &Machine| digest::sha256(machine.ssh.host.as_deref().unwrap_or_default().as_bytes());
    let mut keys = BTreeMap::<String, String>::new();
    for (machine, (error, _)) in all.iter().zip(&tried) {
        if let Some(error @ (ExecError::UnknownKey { .. } | ExecError::WrongKey { .. })) = error {
            let message = format!("could not reach {}: {}", machine.name, error.describe_with_advice());
            return Err(CliError::new(ErrorKind::HostKey, message));
        }
        let accepted = machines.read_host_keys(&machine.ssh).map_err(cannot)?;
        keys.entry(format!("{}/{KNOWN_HOSTS}", directory(machine)))
            .or_default()
            .push_str(&format!("{accepted}\n"));
    }
    let keys = keys.into_iter().map(|(path, keys)| (path, File::private(keys))).collect();
    let files = PrivateDir::with_files(&keys).map_err(cannot)?;
    let logins = all.iter().zip(tried).map(|(machine, (_, agent))| colmena::Login {
        ssh: &machine.ssh,
        files: files.root().join(directory(machine)).display().to_string(),
        agent,
    });
    let project = sources::find_project_directory(cx)?.display().to_string();
    let config = File::private(colmena::render_ssh_config(&logins.collect::<Vec<_>>(), &project));
    private::write_new_file(&files.path().join(CONFIG), &config).map_err(cannot)?;
    Ok(files)
}

/// Whether only nix8s knows a machine's address, because the address was assigned when the machine was created, or because the
/// machine is behind a port of this computer.
fn has_runtime_address(machine: &Machine) -> bool {
    machine.ssh.host.is_none() || machine.provisioner == Provisioner::Lima
}

/// Lists the names of the machines without `skip`, and fails if there are none.
fn list_managed_machines(cluster: &Arc<Cluster>) -> Result<Vec<String>, CliError> {
    let machines = cluster.machines.values().filter(|machine| !machine.skip);
    let names: Vec<String> = machines.map(|machine| machine.name.to_string()).collect();
    match names.is_empty() {
        true => Err(CliError::new(ErrorKind::Usage, format!("{} has no machines to deploy", cluster.name))),
        false => Ok(names),
    }
}

/// The directory of the flake, because colmena accepts no other flake reference.
fn find_hive_directory(cx: &Cx<'_>, cluster: &Cluster) -> Result<String, CliError> {
    match systems::find_source_flake(cx, cluster)? {
        _ if cluster.systems_from.is_some() => Err(CliError::new(
            ErrorKind::Usage,
            "nix8s cannot create a colmena hive for systems that your own flake defines",
        )
        .hint("Use `nix8s apply`.")),
        Some(directory) if directory.starts_with('/') => Ok(directory),
        Some(remote) => Err(CliError::new(
            ErrorKind::Configuration,
            format!("the systems are in {remote}, which is not a local directory"),
        )
        .hint("Clone the flake, and set `provisioning.nixos-rebuild.flakeRef` to the directory.")),
        None => Ok(systems::find_prepared_flake(cx, cluster)
            .and_then(|flake| flake.directory.clone())
            .unwrap_or_default()
            .display()
            .to_string()),
    }
}

/// Runs `colmena build` or `colmena apply` on the systems of a cluster.
pub fn run_colmena(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    verb: &str,
    args: &[String],
) -> Result<Exit, CliError> {
    // The state directory holds the lock, so no other nix8s process works on these machines while colmena runs.
    let state = state_dir::open_locked(cx, &cluster.name, "hive")?;
    OpenCluster::new(cx, cluster, &state).import_latest_record()?;
    systems::prepare_systems(cx, cluster, &state)?;
    let flake = find_hive_directory(cx, cluster)?;
    if let ("apply", Some(machine)) =
        (verb, cluster.machines.values().find(|it| !it.skip && has_runtime_address(it)))
    {
        let message =
            format!("colmena cannot reach {}, whose address is not in the configuration", machine.name);
        return Err(CliError::new(ErrorKind::Usage, message).hint("Deploy with `nix8s apply` instead."));
    }
    let missing = |error: ExecError| match error {
        ExecError::Missing { .. } => CliError::new(ErrorKind::NoProgram, "colmena is not installed").hint(
            "Run `nix --extra-experimental-features 'nix-command flakes' profile install \
                 nixpkgs#colmena`, or deploy with `nix8s apply` instead.",
        ),
        error => CliError::new(ErrorKind::ProgramFailed, "could not start colmena").because(error),
    };
    let _held =
        (verb == "apply").then(|| OpenCluster::new(cx, cluster, &state).acquire_lease()).transpose()?;
    if verb == "apply" {
        super::refusal::ensure_no_procedure_is_unfinished(cx, cluster)?;
    }
    let version = real_time::block_on(real_time::open_local_exec().run(&colmena::print_version()))?
        .map_err(missing)?
        .stdout;

    let command = colmena::run_on_hive(&version, &flake, verb, &list_managed_machines(cluster)?, args);
    let (program, words) = command.argv.split_first().expect("it has a program");
    let mut colmena = Command::new(program);
    // The SSH agent with the deploy key and the login files exist until `_login` is dropped.
    let _login = match verb {
        "apply" => {
            let machines = environment::connect_machines(cx, cluster)?;
            let files = write_login_files(cx, &select_deployed_machines(cluster, args), &machines)?;
            colmena.env(colmena::SSH_CONFIG, files.path().join(CONFIG));
            Some((machines, files))
        }
        _ => None,
    };
    match trace::wait_for_status(colmena.args(words)) {
        Ok(status) if status.success() => Ok(Exit::Done),
        Ok(status) => Err(CliError::new(ErrorKind::ProgramFailed, format!("colmena failed ({status})"))),
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, "could not start colmena").because(error)),
    }
}
