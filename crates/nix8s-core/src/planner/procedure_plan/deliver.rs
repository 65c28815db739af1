//! Plans the delivery of new SSH keys and k3s tokens.
//!
//! A k3s server whose file still has the previous server token keeps working, but cannot restart once the datastore has the new token.
//! A token delivery therefore begins only in a healthy cluster, and blocks other plans. SSH keys need neither precaution, because the
//! previous keys stay valid until every machine has the new keys.

use std::collections::BTreeSet;

use super::refusal::Refusal;
use super::sequence::ProcedurePlan;
use super::sequence::Sequence;
use super::survey::Survey;
use super::survey::SurveyedMachine;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::planner::plan::Remedy;
use crate::planner::plan::rule::Rule;
use crate::secret::Secret;
use crate::secret::delivery;
use crate::secret::is_key;
use crate::secret::procedure::Credentials;
use crate::secret::procedure::ProcedureAction as Action;
use crate::secret::procedure::ProcedureRecord;

/// Plans the delivery of the secrets that have `changed`.
///
/// # Errors
/// If a token has changed and the control planes cannot be restarted safely.
pub fn plan_delivery(
    cluster: &Cluster,
    survey: &Survey,
    changed: &BTreeSet<Secret>,
) -> Result<ProcedurePlan, Refusal> {
    let record = match make_token_record(cluster, survey, changed) {
        Ok(record) => record,
        Err(refusal) => return plan_token_repair(cluster, survey, refusal),
    };
    let holder = record
        .as_ref()
        .and_then(|record| survey.find_control_plane(&record.on).or_else(|| survey.members().next()));
    let mut sequence = Sequence::new(cluster, survey, "secrets deliver", record);
    sequence.add_beginning();
    // The replacement is repeated after an interruption, because the secrets file may have yet another token by now.
    if holder.is_some() && changed.contains(&Secret::Token) {
        sequence.add_action(&Action::ReplaceServerToken, holder);
        sequence.add_action(&Action::WriteServerToken, &survey.control_planes);
        sequence.add_checkpoint();
    }
    let machines = || survey.control_planes.iter().chain(&survey.workers);
    sequence.add_in_turn(&Action::WriteSecrets, machines());

    let has_new_token = |present: &&SurveyedMachine| {
        changed
            .iter()
            .any(|secret| !is_key(secret) && delivery::has_secret(cluster, &present.machine, secret))
    };
    // No healthy member restarts while another member is down, so the members that are down come first.
    let mut restarts: Vec<&SurveyedMachine> = survey.control_planes.iter().collect();
    restarts.sort_by_key(|present| present.is_serving());
    restarts.extend(&survey.workers);
    if holder.is_some() {
        sequence.add_in_turn(&Action::ReloadTokens, restarts.into_iter().filter(has_new_token));
    }
    // The record ends before the previous values are deleted, so the secrets file of an unfinished delivery always has both values.
    sequence.add_end();

    let has_arrived = |secret: &&Secret| match secret {
        Secret::RecoveryKey(_) => false,
        Secret::HostKey(name) | Secret::InitrdKey(name) => machines().any(|present| present.name() == name),
        Secret::DeployKey => survey.unavailable.is_empty() && survey.left_behind.is_empty(),
        // A control plane gets the server token when it joins.
        Secret::Token | Secret::AgentToken => survey.unavailable.is_empty(),
    };
    let delivered: BTreeSet<Secret> =
        changed.iter().filter(|secret| Rule::TrustIsKept.allows(has_arrived(secret))).cloned().collect();
    if delivered.contains(&Secret::DeployKey) {
        sequence.add_in_turn(&Action::RevokeDeployKey, machines());
    }
    if !delivered.is_empty() {
        sequence.add_action(&Action::ForgetSecrets(delivered), machines().next());
    }
    let mut postponed = survey.unavailable.clone();
    let explain = |name: &MachineName| {
        let remedy = Remedy::DeclareLost { machine: name.to_string() };
        format!(
            "it was declared lost, and has only the previous deploy key: let it join again, or run {remedy}"
        )
    };
    let locked_out = survey.left_behind.iter().filter(|_| changed.contains(&Secret::DeployKey));
    postponed.extend(locked_out.map(|name| (name.clone(), explain(name))));
    Ok(ProcedurePlan { postponed, ..sequence.into_plan() })
}

/// Plans to write only the token files, if the datastore already has the new server token. The outdated files may be the very
/// reason for `refusal`. Writing the files restarts nothing, and lets the servers start again.
fn plan_token_repair(cluster: &Cluster, survey: &Survey, refusal: Refusal) -> Result<ProcedurePlan, Refusal> {
    let is_restoring = survey.find_unfinished(cluster).is_some_and(|record| record.backup.is_some());
    let Some(holder) = survey.members().find(|member| member.has_replaced_token && !is_restoring) else {
        return Err(refusal);
    };
    let mut sequence = Sequence::new(cluster, survey, "secrets deliver", None);
    sequence.add_action(&Action::WriteServerToken, survey.members());
    let mut postponed = survey.unavailable.clone();
    postponed.insert(
        holder.name().clone(),
        format!("only the server token was written, because {refusal}; see `nix8s doctor`"),
    );
    Ok(ProcedurePlan { postponed, ..sequence.into_plan() })
}

/// The record of the token delivery; `None` if no token has changed, or if there is no cluster yet.
fn make_token_record(
    cluster: &Cluster,
    survey: &Survey,
    changed: &BTreeSet<Secret>,
) -> Result<Option<ProcedureRecord>, Refusal> {
    let continued = survey.find_rotation(cluster, Credentials::Tokens);
    if changed.iter().all(is_key) {
        // Another unfinished procedure is no obstacle, because the user may need the new SSH keys to finish it.
        return if matches!(continued, Ok(Some(_))) { Err(Refusal::SecretsAreOutdated) } else { Ok(None) };
    }
    let continued = continued?;
    survey.ensure_control_planes_answer(cluster)?;
    // A server that has rebooted during the delivery is down until it gets the new token.
    if continued.is_some() {
        return Ok(continued.cloned());
    }
    survey.ensure_etcd_is_healthy()?;
    Ok(survey
        .members()
        .next()
        .map(|holder| survey.make_record(cluster, holder.name(), Some(Credentials::Tokens))))
}
