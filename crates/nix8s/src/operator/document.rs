//! Writes the configuration of a cluster or of a machine's system to disk, in its repository if it has one.

use std::collections::BTreeMap;
use std::path::Path;
use std::path::PathBuf;
use std::time::Instant;

use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::claim::Claim;
use nix8s_core::operator::convert;
use nix8s_core::operator::convert::Refusal;
use nix8s_core::operator::standalone;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::json::merge_into;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use serde_json::Value;
use serde_json::json;

use super::injection::Checkout;
use crate::computer::identity;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::git::Repository;
use crate::global::Global;
use crate::operator::counts::Counts;
use crate::operator::flake;
use crate::operator::order::Order;
use crate::operator::order::Wanted;
use crate::operator::workspace;
use crate::operator::workspace::Workspace;
use crate::output::Colour;
use crate::output::Detail;
use crate::output::Output;
use crate::output::log_line;

/// Where a configuration was written.
pub struct WrittenConfig {
    pub place: PathBuf,
    /// The Git commit that the configuration comes from.
    pub commit: Option<String>,
    /// The error that prevented updating the checkout, in which case the commit may be outdated.
    pub outage: Option<CliError>,
}

/// Writes the configuration of an order to disk. The inner `Err` lists the values of the resource that cannot be used.
pub fn write_config(
    workspace: &Workspace,
    global: &Global,
    order: &Order,
    counts: &Counts,
) -> Result<Result<WrittenConfig, Vec<Refusal>>, CliError> {
    let check_out = |from: &Repository| check_out(workspace, order, from, counts);
    match &order.wanted {
        Wanted::Cluster(cluster, claim) => {
            write_cluster_config(workspace, global, order, (cluster, claim), check_out)
        }
        Wanted::System(configuration, files) => {
            write_system_config(workspace, global, order, (configuration, files), check_out)
        }
    }
}

fn write_cluster_config(
    workspace: &Workspace,
    global: &Global,
    order: &Order,
    (cluster, claim): (&KubernetesCluster, &Claim),
    check_out: impl Fn(&Repository) -> Result<WrittenConfig, CliError>,
) -> Result<Result<WrittenConfig, Vec<Refusal>>, CliError> {
    let Order { machines, keys, .. } = order;
    let mut base = None;
    let mut written =
        WrittenConfig { place: workspace.locate_config(order.subdir())?, commit: None, outage: None };
    let last = workspace.locate_last_config(&cluster.metadata.name);
    if cluster.is_being_deleted() {
        base = std::fs::read(&last).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    } else if let Some(repository) = &order.repository {
        written = check_out(repository)?;
        let place = &written.place;
        if let Err(refusal) =
            inject_files(workspace, order, (cluster, claim), &Checkout { repository, place })?
        {
            return Ok(Err(vec![refusal]));
        }
        let found = evaluate_repository(workspace, global, place, workspace::read_repository_config)?;
        save_document(&last, &found)?;
        base = Some(found);
    } else {
        // The file only exists if the cluster had a repository before.
        let _ = std::fs::remove_file(last);
    }
    match convert::build_cluster_document(cluster, claim, machines, base) {
        Ok(document) => {
            workspace::write_project(
                &written.place,
                &add_secrets_settings(document, workspace, global, order)?,
                &BTreeMap::new(),
                keys,
            )?;
            Ok(Ok(written))
        }
        Err(refusals) => Ok(Err(refusals)),
    }
}

fn inject_files(
    workspace: &Workspace,
    order: &Order,
    (cluster, claim): (&KubernetesCluster, &Claim),
    checkout: &Checkout<'_>,
) -> Result<Result<(), Refusal>, CliError> {
    let Checkout { repository, place } = *checkout;
    let mut files = match checkout.list_secret_files(workspace, order) {
        Ok(files) => files,
        Err(refusal) => return Ok(Err(refusal)),
    };
    for (name, _) in
        files.iter().filter(|(name, bytes)| std::fs::read(place.join(name)).ok().as_ref() != Some(bytes))
    {
        let Metadata { namespace, name: cluster, .. } = &cluster.metadata;
        log_line(&format!(
            "{namespace}/{cluster}: warning: the flake reads {name}, so this secret is in the Nix store, where every user of a machine can read it."
        ));
    }
    files.insert("cluster.nix".to_owned(), checkout.render_cluster_nix(cluster, claim, order)?);
    workspace::write_project(place, &json!({}), &files, &order.keys)?;
    repository.track_files(place, &files.keys().map(String::as_str).collect::<Vec<_>>())?;
    flake::lock_inputs(repository, place).map(Ok)
}

/// Writes the configuration that switches the machines of a deleted cluster to `minimal`, and returns its directory.
pub fn write_release_config(
    workspace: &Workspace,
    global: &Global,
    order: &Order,
    counts: &Counts,
) -> Result<PathBuf, CliError> {
    let refuse = |why: String| CliError::new(ErrorKind::Configuration, why);
    let (Wanted::Cluster(cluster, claim), Some(repository)) = (&order.wanted, &order.repository) else {
        return Err(refuse("the Git repository or its credentials no longer exist".to_owned()));
    };
    let WrittenConfig { place, .. } = check_out(workspace, order, repository, counts)?;
    inject_files(workspace, order, (cluster, claim), &Checkout { repository, place: &place })?
        .map_err(|refusal| refuse(refusal.to_string()))?;
    let base = evaluate_repository(workspace, global, &place, workspace::read_repository_config)?;
    let mut document = convert::build_cluster_document(cluster, claim, &order.machines, Some(base))
        .map_err(|refusals| refuse(refusals.iter().map(|refusal| format!("{refusal}. ")).collect()))?;
    convert::release_members(&mut document, &cluster.metadata.name);
    workspace::write_project(
        &place,
        &add_secrets_settings(document, workspace, global, order)?,
        &BTreeMap::new(),
        &order.keys,
    )?;
    Ok(place)
}

fn write_system_config(
    workspace: &Workspace,
    global: &Global,
    order: &Order,
    (configuration, files): (&NixosConfiguration, &BTreeMap<String, Redacted>),
    check_out: impl Fn(&Repository) -> Result<WrittenConfig, CliError>,
) -> Result<Result<WrittenConfig, Vec<Refusal>>, CliError> {
    let Order { machines, keys, .. } = order;
    let mut base = None;
    let mut written =
        WrittenConfig { place: workspace.locate_config(order.subdir())?, commit: None, outage: None };
    if order.repository.is_none() && !global.simulate && !configuration.is_being_deleted() {
        let message = "no Git repository is set for the machine's system: set this field, or start the operator with --default-git-repo";
        return Ok(Err(vec![Refusal::new("spec.gitRepo", message)]));
    }
    let output = standalone::find_flake_output(configuration);
    if let Some((repository, output)) = order.repository.as_ref().zip(output) {
        written = check_out(repository)?;
        let place = &written.place;
        let bytes = |(path, text): (&String, &Redacted)| (path.clone(), text.expose().as_bytes().to_vec());
        let mut more: BTreeMap<String, Vec<u8>> = files.iter().map(bytes).collect();
        let former = workspace.record_additional_files(files.keys())?;
        repository.restore_files(place, &former)?;
        flake::wrap_flake(repository, place, configuration, &output, &mut more)?;
        workspace::write_project(place, &json!({}), &more, keys)?;
        let names: Vec<&str> = more.keys().map(String::as_str).collect();
        repository.track_files(place, &names)?;
        flake::lock_inputs(repository, place)?;
        base = Some(evaluate_repository(workspace, global, place, workspace::read_flake_output)?);
    }
    match standalone::build_document(configuration, machines, base) {
        Ok(document) => {
            workspace::write_project(
                &written.place,
                &add_secrets_settings(document, workspace, global, order)?,
                &BTreeMap::new(),
                keys,
            )?;
            Ok(Ok(written))
        }
        Err(refusals) => Ok(Err(refusals)),
    }
}

/// Adds the path and the recipients of the operator's secrets file to a configuration.
fn add_secrets_settings(
    mut document: Value,
    workspace: &Workspace,
    global: &Global,
    order: &Order,
) -> Result<Value, CliError> {
    if !global.simulate {
        let (name, recipient) =
            (&order.metadata().name, identity::ensure_identity_at(workspace.identity.clone())?.recipient);
        // The user's recipients are kept, so that backups can be decrypted if the operator's key is lost.
        let given = document["clusters"][name]["secrets"]["recipients"].as_array().into_iter().flatten();
        let recipients: Vec<Value> = given.cloned().chain([recipient.into()]).collect();
        let secrets = json!({ "file": workspace.locate_secrets(name), "recipients": recipients });
        merge_into(&mut document, json!({ "clusters": { name: { "secrets": secrets } } }));
    }
    Ok(document)
}

fn save_document(path: &Path, document: &Value) -> Result<(), CliError> {
    file::replace_private_files(&[(path.to_owned(), document.to_string().as_bytes())], Durability::PageCache)
        .map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error)
        })
}

/// Checks out the commit that the Git reference currently points to, unless that commit is already checked out.
fn check_out(
    workspace: &Workspace,
    order: &Order,
    from: &Repository,
    counts: &Counts,
) -> Result<WrittenConfig, CliError> {
    file::make_directory(&workspace.project)
        .map_err(|error| CliError::new(ErrorKind::File, "could not create a directory").because(error))?;
    let began = Instant::now();
    let fetched = from.resolve_commit_or_last(&workspace.project).and_then(|(commit, outage)| {
        match (from.check_out(&commit, &workspace.project), from.find_last_signed(&workspace.project)) {
            (Err(error), Some(last)) => Ok((last, Some(error), false)),
            (is_new, _) => Ok((commit, outage, is_new?)),
        }
    });
    if !matches!(fetched, Ok((_, _, false))) {
        let namespace = &order.metadata().namespace;
        counts.count_fetch(namespace, &from.redact_url(), fetched.is_ok(), began.elapsed());
    }
    let (commit, outage, _) = fetched?;
    Ok(WrittenConfig {
        place: workspace.locate_in_checkout(from, order.subdir())?,
        commit: Some(commit),
        outage,
    })
}

/// Reads the repository's own nix8s configuration with `read`.
fn evaluate_repository(
    workspace: &Workspace,
    global: &Global,
    place: &Path,
    read: fn(&Cx<'_>, &Path) -> Result<Value, CliError>,
) -> Result<Value, CliError> {
    let out = Output::new(global.output, Detail::Quiet, Colour::Never);
    read(&Cx::new(&workspace.build_flags(global, place), &out), place)
}
