//! Writes and opens the files of saved plans.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::io::Read;
use std::path::Path;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::TerraformFiles;
use nix8s_core::model::setting::file::FILE_BYTES_MAX;
use nix8s_core::planner::saved_plan;
use nix8s_core::planner::saved_plan::SavedCluster;
use nix8s_core::planner::saved_plan::SavedPlan;
use nix8s_core::secret::procedure::quote_for_shell;
use nix8s_core::value::List;
use nix8s_core::value::syntax::text::decode_lossy;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::changed;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::escape_controls;
use crate::report::changed::SHARED;
use crate::report::names::pluralise;

const PLAN_AGAIN: &str = "Save a new plan with `nix8s plan --out FILE`, and review it.";

/// How many differences are listed before the rest is only counted.
const DIFFERENCES_MAX: usize = 20;

/// Enough of a file to see whether it begins as a JSON object.
const HEAD_BYTES: u64 = 4096;

/// The digests of a cluster's current configuration.
pub fn digest_configuration(cx: &Cx<'_>, cluster: &Cluster) -> Result<BTreeMap<String, String>, CliError> {
    let configuration = changed::resolve_cluster_config(cx, &cluster.name)?;
    let mut digests = saved_plan::digest_settings(&configuration, &[("members", "members."), (SHARED, "")]);
    if let Some(TerraformFiles::Own { digest, .. }) =
        cluster.terraform.as_ref().map(|terraform| &terraform.files)
    {
        digests.insert("provisioning.terraform.dir".to_owned(), digest.clone().unwrap_or_default());
    }
    Ok(digests)
}

/// Fails if saving a plan at this path would overwrite another kind of file.
pub fn ensure_plan_may_be_written(path: &Path) -> Result<(), CliError> {
    if path.as_os_str() == "-" || fs::metadata(path).is_ok_and(|there| !there.is_file()) {
        return Err(CliError::new(
            ErrorKind::Usage,
            format!("--out needs a file, and {} is not a file", path.display()),
        ));
    }
    match read_plan_file(path) {
        Ok(there) if !there.is_empty() && !SavedPlan::is_plan_file(&there) => {
            Err(user_file::explain_existing_file(path))
        }
        Err(error) if path.exists() => Err(user_file::explain_existing_file(path).because(error)),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Reads a file as far as it can be a saved plan, so that a disk image does not fill the memory.
fn read_plan_file(path: &Path) -> io::Result<Vec<u8>> {
    let (file, mut bytes) = (fs::File::open(path)?, Vec::new());
    Read::take(&file, HEAD_BYTES).read_to_end(&mut bytes)?;
    if decode_lossy(&bytes).trim_start().starts_with('{') {
        file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

/// Writes the file, and returns the command that applies the plan.
pub fn write_plan(
    cx: &Cx<'_>,
    path: &Path,
    flags: &ApprovalArgs,
    clusters: BTreeMap<ClusterName, SavedCluster>,
) -> Result<String, CliError> {
    let plan = SavedPlan {
        nix8s: env!("CARGO_PKG_VERSION").to_owned(),
        build: env!("NIX8S_BUILD").to_owned(),
        at: Timestamp::now(),
        is_simulated: cx.global.simulate,
        flags: flags.list_machine_flags(),
        clusters,
    };
    user_file::replace_file(path, plan.encode().as_bytes())?;
    Ok(format_apply_command(path, &flags.format_flags()))
}

fn format_apply_command(path: &Path, flags: &str) -> String {
    escape_controls(&format!("nix8s apply --plan {}{flags}", quote_for_shell(&path.to_string_lossy())))
}

/// Reads a saved plan, and runs the checks that need no connection to a machine. Returns the plans of the `named` clusters, or of
/// all clusters in the file.
pub fn open_plan(
    cx: &Cx<'_>,
    path: &Path,
    fleet: &Fleet,
    (named, flags): (&[String], &ApprovalArgs),
) -> Result<BTreeMap<ClusterName, SavedCluster>, CliError> {
    let file = path.display();
    let refuse =
        |why: String| CliError::new(ErrorKind::SavedPlan, format!("{file} {}", escape_controls(&why)));
    let bytes = read_plan_file(path).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read the saved plan {file}")).because(error)
    })?;
    let mut plan = SavedPlan::decode(&bytes).map_err(|error| refuse(error.to_string()).hint(PLAN_AGAIN))?;
    match (plan.is_simulated, cx.global.simulate) {
        (true, false) => {
            return Err(refuse("is a plan for simulated machines".to_owned())
                .hint("Add --simulate, or save a new plan without --simulate."));
        }
        (false, true) => {
            return Err(refuse("is a plan for real machines".to_owned()).hint("Remove --simulate."));
        }
        (true, true) | (false, false) => {}
    }
    if plan.flags != flags.list_machine_flags() {
        let saved: String = plan.flags.iter().map(|flag| format!(" {flag}")).collect();
        let hint = format!("Use the same flags as the saved plan: `{}`.", format_apply_command(path, &saved));
        return Err(refuse("was saved with different values for --node and --erase".to_owned()).hint(hint));
    }
    if let Some(name) = named.iter().find(|name| plan.clusters.keys().all(|saved| saved.as_str() != *name)) {
        return Err(refuse(format!("has no plan for {name}, only for {}", List::new(plan.clusters.keys()))));
    }
    plan.clusters.retain(|name, _| named.is_empty() || named.contains(&name.to_string()));
    for (name, saved) in &plan.clusters {
        let Some(cluster) = fleet.clusters.get(name) else {
            return Err(refuse(format!(
                "is a plan for the cluster {name}, which this project does not have"
            ))
            .hint(PLAN_AGAIN));
        };
        let differences = saved_plan::compare_configuration(saved, &digest_configuration(cx, cluster)?);
        if !differences.is_empty() {
            return Err(explain_outdated_plan(
                name,
                &differences.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ));
        }
    }
    Ok(plan.clusters)
}

/// The error for a plan that no longer matches its project or its cluster.
pub fn explain_outdated_plan(cluster: &ClusterName, differences: &[String]) -> CliError {
    let mut lines: Vec<String> = differences.iter().take(DIFFERENCES_MAX).cloned().collect();
    let rest = differences.len() - lines.len();
    lines.extend((rest > 0).then(|| format!("and {}", pluralise(rest, "more difference"))));
    CliError::new(ErrorKind::SavedPlan, format!("the saved plan of {cluster} is outdated"))
        .with_output(lines)
        .hint(PLAN_AGAIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_foreign_file_is_neither_read_nor_overwritten() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(3 << 30).unwrap();
        assert_eq!(read_plan_file(file.path()).unwrap().len() as u64, HEAD_BYTES);
        assert!(ensure_plan_may_be_written(file.path()).is_err());
    }
}
