//! Fetches the kubeconfig of a cluster, and keeps the user's own kubeconfig files up to date.

use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::state::observed::KubeconfigSeen;
use nix8s_engine::execute;
use nix8s_engine::kubeconfig;
use nix8s_engine::port::Store;
use nix8s_engine::real;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::file;
use nix8s_engine::state::layout::KUBECONFIG;
use nix8s_engine::world::World;

use crate::catch_up;
use crate::cluster::OpenCluster;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Fetches a new kubeconfig and replaces the saved copy. Also updates the user's own files into which the kubeconfig was merged.
pub fn renew_kubeconfig(cx: &Cx<'_>, cluster: &Arc<Cluster>, state: &Arc<StateDir>) -> Result<(), CliError> {
    let text = OpenCluster::new(cx, cluster, state).read(async |world| fetch_kubeconfig(world).await)?;
    let kept = state.write(KUBECONFIG, text.as_bytes());
    kept.map_err(|error| explain_write_error(&state.root().join(KUBECONFIG), error))?;
    for path in list_kubectl_files() {
        let Ok(theirs) = fs::read_to_string(&path) else { continue };
        // A file that cannot be written without losing content is left to the user.
        match kubeconfig::merge_entries(&theirs, &text) {
            Ok(merged) if merged != theirs && kubeconfig::has_cluster(&theirs, cluster) => {
                // A failed write is only a warning, because a restore or a rotation must not stop halfway.
                cx.out.print_message(&match write_kubeconfig(&choose_backup_path(&path), &theirs)
                    .and_then(|()| write_kubeconfig(&path, &merged))
                {
                    Ok(()) => {
                        format!("The kubeconfig of {} was also updated in {}.", cluster.name, path.display())
                    }
                    Err(error) => format!("warning: {error}. `nix8s kubeconfig` prints the new kubeconfig."),
                });
            }
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

/// Fetches the kubeconfig from the control planes in turn, and prefers a kubeconfig whose API server answers.
pub async fn fetch_kubeconfig(world: &World) -> Result<String, CliError> {
    let mut failures = Vec::new();
    let mut hints = Vec::new();
    let mut silent = None;
    for machine in catch_up::list_control_planes(world)? {
        match execute::read_admin_kubeconfig(world, &machine.name).await {
            Ok(text) => {
                let seen = real::check_kubeconfig(Some(text.as_bytes()), &world.cluster).await;
                if !matches!(seen, Ok(KubeconfigSeen::Away(_))) {
                    return Ok(text);
                }
                // This kubeconfig's API server does not answer, so the kubeconfig is only a fallback.
                silent.get_or_insert(text);
            }
            Err(failure) => {
                failures.push(format!("{}: {}", machine.name, failure.message));
                hints.extend(failure.hint.filter(|hint| !hints.contains(hint)));
            }
        }
    }
    if let Some(text) = silent {
        return Ok(text);
    }
    let name = &world.cluster.name;
    if failures.is_empty() {
        let message = format!("{name} has no control plane to fetch the kubeconfig from");
        return Err(CliError::new(ErrorKind::NotKnownYet, message));
    }
    let error = CliError::new(
        ErrorKind::MachineFailed,
        format!("could not fetch the kubeconfig from any control plane of {name}"),
    );
    Err(hints.into_iter().fold(error.with_output(failures), CliError::hint))
}

/// Returns the path of the kubeconfig file that kubectl would change.
pub fn find_merge_target() -> Result<PathBuf, CliError> {
    let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    if let Some(list) = from("KUBECONFIG") {
        let paths: Vec<PathBuf> =
            std::env::split_paths(&list).filter(|p| !p.as_os_str().is_empty()).collect();
        if let [path] = paths.as_slice() {
            return Ok(path.clone());
        }
        let message = format!("$KUBECONFIG lists {} files", paths.len());
        return Err(CliError::new(ErrorKind::Usage, message)
            .hint("Set the variable to a single file to merge into: KUBECONFIG=FILE."));
    }
    from("HOME").map(|home| PathBuf::from(home).join(".kube/config")).ok_or_else(|| {
        CliError::new(ErrorKind::File, "there is no file to merge into: neither $KUBECONFIG nor $HOME is set")
    })
}

/// A kubeconfig file of the user into which a cluster's entries were merged.
pub struct MergedFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The file's content.
    pub text: String,
    /// The file's content without the cluster's entries.
    pub without: String,
}

/// Finds the files into which the saved kubeconfig was merged. Unreadable files are skipped, because kubectl cannot use them
/// either.
pub fn find_merged_files(kept: &str) -> Vec<MergedFile> {
    let merged = |path: PathBuf| {
        let text = fs::read_to_string(&path).ok()?;
        let without = kubeconfig::remove_entries(&text, kept).ok()??;
        Some(MergedFile { path, text, without })
    };
    list_kubectl_files().into_iter().filter_map(merged).collect()
}

/// The files that kubectl reads.
fn list_kubectl_files() -> Vec<PathBuf> {
    let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    match from("KUBECONFIG") {
        Some(list) => std::env::split_paths(&list).filter(|path| !path.as_os_str().is_empty()).collect(),
        None => from("HOME").map(|home| PathBuf::from(home).join(".kube/config")).into_iter().collect(),
    }
}

/// An unused name for a backup next to the file.
pub fn choose_backup_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!("{name}.{}.backup", Timestamp::now().strftime("%Y-%m-%dT%H-%M-%S%.6fZ")))
}

/// Replaces a kubeconfig file atomically. If the path is a symbolic link, the link's target is replaced.
pub fn write_kubeconfig(path: &Path, text: &str) -> Result<(), CliError> {
    let target = fs::canonicalize(path).or_else(|_| std::path::absolute(path));
    let written = target
        .and_then(|target| file::replace_private_files(&[(target, text.as_bytes())], Durability::Fsync));
    written.map_err(|error| explain_write_error(path, error))
}

/// The error for a kubeconfig that could not be written.
pub fn explain_write_error(path: &Path, error: io::Error) -> CliError {
    let message = format!("could not write {}, which was not changed", path.display());
    CliError::new(ErrorKind::File, message).because(error)
}

/// Tries the saved kubeconfig against the API server.
pub fn check_saved_kubeconfig(cx: &Cx<'_>, cluster: &Cluster) -> Result<KubeconfigSeen, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let kept = state.read(KUBECONFIG).map_err(|error| state_dir::explain_io_error(&state, error))?;
    real_time::block_on(real::check_kubeconfig(kept.as_deref(), cluster))?.map_err(|error| {
        let message = format!("could not check the kubeconfig of {}", cluster.name);
        CliError::new(ErrorKind::MachineFailed, message).because(error)
    })
}

/// A kubeconfig from a control plane.
pub struct FetchedKubeconfig {
    /// The kubeconfig's content.
    pub text: String,
    /// The kubeconfig that was saved before; empty if there was none.
    pub previous: String,
    /// The path of the saved kubeconfig.
    pub path: PathBuf,
}

/// Fetches a kubeconfig and saves it in the state directory. With another `target`, a locked state directory is no error.
pub fn fetch_and_save(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    target: Option<&Path>,
) -> Result<FetchedKubeconfig, CliError> {
    let keeper = state_dir::try_open_locked(cx, &cluster.name, "kubeconfig")?;
    let reader = state_dir::open_to_read(cx, &cluster.name)?;
    let text = OpenCluster::new(cx, cluster, &reader).read(async |world| fetch_kubeconfig(world).await)?;
    let kept = reader.read(KUBECONFIG).map_err(|error| state_dir::explain_io_error(&reader, error))?;
    let keeper = match keeper {
        // Another run holds the lock. The lock is only needed if the saved kubeconfig differs and there is no other target.
        None if target.is_none() && kept.as_deref() != Some(text.as_bytes()) => {
            Some(state_dir::open_locked(cx, &cluster.name, "kubeconfig")?)
        }
        keeper => keeper,
    };
    if let Some(state) = &keeper {
        let kept = state.write(KUBECONFIG, text.as_bytes());
        kept.map_err(|error| explain_write_error(&state.root().join(KUBECONFIG), error))?;
    }
    let previous = String::from_utf8_lossy(&kept.unwrap_or_default()).into_owned();
    Ok(FetchedKubeconfig { text, previous, path: reader.root().join(KUBECONFIG) })
}

/// Merges `managed` into the user's file; `kept` is the kubeconfig that was fetched before. Returns lines for the user.
pub fn merge_kubeconfig(
    cluster: &Cluster,
    path: &Path,
    kept: &str,
    managed: &str,
) -> Result<Vec<String>, CliError> {
    let theirs = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => {
            let message = format!("could not read {}", path.display());
            return Err(CliError::new(ErrorKind::File, message).because(error));
        }
    };
    if kubeconfig::would_replace_another(&theirs, cluster, kept) {
        let name = &cluster.name;
        let message = format!("{} already has another cluster, context or user named {name}", path.display());
        let hint = format!(
            "Rename that entry (`kubectl config rename-context`), remove the entry, or write a separate \
             file: `nix8s kubeconfig {name} --out FILE`."
        );
        return Err(CliError::new(ErrorKind::Exists, message).hint(hint));
    }
    let merged = kubeconfig::merge_entries(&theirs, managed).map_err(|error| {
        let message = format!("could not merge into {}, which was not changed", path.display());
        let hint = "`--out FILE` writes a separate file; kubectl can read several: KUBECONFIG=A:B.";
        CliError::new(ErrorKind::File, message).because(error).hint(hint)
    })?;
    let mut lines = Vec::new();
    if merged == theirs {
        lines.push(format!("{} is already up to date.", path.display()));
    } else {
        if !theirs.is_empty() {
            let backup = choose_backup_path(path);
            write_kubeconfig(&backup, &theirs)?;
            lines.push(format!("The previous file was saved as {}.", backup.display()));
        }
        write_kubeconfig(path, &merged)?;
        lines.push(format!("Merged into {}.", path.display()));
    }
    lines.push(format!("kubectl --context {} get nodes", cluster.name));
    Ok(lines)
}
