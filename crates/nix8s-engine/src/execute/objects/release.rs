//! Lets Helm install and upgrade a release, with exactly the objects that the plan has compared.

use std::collections::BTreeMap;
use std::pin::pin;

use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::Fallback;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ReleaseLog;
use nix8s_core::objects::claims::list_recreated_hooks;
use nix8s_core::objects::digest_owned_fields;
use nix8s_core::objects::list_controlled_keys;
use nix8s_core::objects::read::parse_objects;
use nix8s_core::objects::release::Revision;
use nix8s_core::objects::transfer_to_helm;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::Command;
use nix8s_core::tool::helm;
use nix8s_core::tool::helm::release::Helm;
use nix8s_core::tool::helm::release::extract_error;
use serde_json::Value;
use serde_json::json;

use super::PlannedChanges;
use super::SetApplier;
use super::claims::protect_claims;
use super::delete_for_replacement;
use super::release_fields::fit_for_helm;
use super::release_fields::keep_controller_writes;
use super::release_fields::may_lose_writes;
use super::release_rollback::fail_release;
use super::release_rollback::settle_or_roll_back;
use super::save_inventory;
use crate::execute::POLL;
use crate::execute::StepResult;
use crate::execute::blocked::ObstacleReporter;
use crate::execute::failure::from_kube;
use crate::execute::failure::permanent;
use crate::execute::failure::run_checked;
use crate::execute::failure::transient;
use crate::objects::explain_why_not_ready;
use crate::objects::read_object;
use crate::objects::release::Revisions;
use crate::objects::release::forget_release;
use crate::objects::release::open_helm;
use crate::objects::release::read_revisions;
use crate::objects::release::render_document;
use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::wanted::WantedRelease;
use crate::wanted::WantedSet;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// A new revision that is being deployed.
struct ReleaseDeployment<'d> {
    world: &'d World,
    set: &'d WantedSet,
    release: &'d WantedRelease,
    planned: &'d PlannedChanges<'d>,
    helm: Helm,
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to map_err")]
fn explain_history_error(error: KubeError) -> Failure {
    from_kube("accessing Helm's history", &error)
}

/// Carries out a step that changes Helm's history of a release.
pub async fn change_release(
    apply: &SetApplier<'_>,
    planned: &PlannedChanges<'_>,
    mut kept: Inventory,
    hold: &mut ObstacleReporter,
) -> StepResult {
    let SetApplier { world, set, .. } = *apply;
    let outdated = || transient(format!("the release of {} has changed since the plan was made", set.name));
    let release = set.release.as_ref().ok_or_else(outdated)?;
    let revisions = read_revisions(world, &release.id).await.map_err(explain_history_error)?;
    if revisions.last_number() != release.last_revision {
        return Err(outdated());
    }
    if *planned.method == ApplyMethod::Unlock {
        if let Some(last) = revisions.last.filter(|last| last.revision.status().starts_with("pending")) {
            last.mark_failed("Interrupted").save(world).await.map_err(explain_history_error)?;
        }
        return Ok(None);
    }
    if let (ApplyMethod::DropRemovedApis, Some(current)) = (planned.method, &revisions.current) {
        kept.release.iter_mut().for_each(|log| log.inputs.clear());
        save_inventory(world, &set.name, &kept).await?;
        let shortened =
            current.clone().replace_manifest(release.deployed.iter().map(|wanted| &wanted.object));
        return shortened.save(world).await.map(|()| None).map_err(explain_history_error);
    }
    let mut deployment = ReleaseDeployment {
        world,
        set,
        release,
        planned,
        helm: open_helm(world, &release.id).await.map_err(transient)?,
    };
    deployment.prepare_history(revisions, &mut kept).await?;
    // Helm stores the release in a namespace that the chart itself may define.
    let objects = set.index_by_key();
    let is_prerequisite = |id: &ObjectId| {
        objects.get(&id.key()).is_some_and(|wanted| !wanted.is_in_release) || id.kind.is_kind("", "Namespace")
    };
    let prerequisites: Vec<_> =
        planned.changes.iter().filter(|change| is_prerequisite(&change.object)).cloned().collect();
    apply.apply_and_record(&prerequisites, &mut kept, hold).await?;
    let manifest = deployment.prepare_objects().await?;
    let proxy = keep_controller_writes(world, &manifest, &mut deployment.helm).await?;
    let command = deployment.build_command(&manifest).await?;
    let hooks = planned.method.name_helm_operation().map(|it| list_recreated_hooks(&release.hooks, it));
    let deleted = Vec::from_iter(
        deployment
            .list_changed(ObjectAction::Replace)
            .chain(planned.method.list_deletions())
            .chain(hooks.iter().flatten()),
    );
    protect_claims(world, &deleted, &Vec::from_iter(&manifest)).await?;
    deployment.delete_immutable_objects().await?;
    let result = Box::pin(deployment.run_helm(&command, hold)).await;
    drop(proxy);
    match result {
        Ok(()) => {
            deployment.record_objects(&manifest, &mut kept).await?;
            let wait = planned.wait.filter(|_| *planned.method != ApplyMethod::Adopt);
            settle_or_roll_back(apply, wait, kept, hold).await
        }
        Err(why) => Err(fail_release(apply, kept, why).await),
    }
}

impl ReleaseDeployment<'_> {
    async fn read_live(&self, id: &ObjectId) -> Result<Option<Value>, Failure> {
        read_object(self.world, id).await.map_err(|error| from_kube(&format!("reading {id}"), &error))
    }

    fn list_changed(&self, does: ObjectAction) -> impl Iterator<Item = &ObjectId> {
        self.planned.changes.iter().filter(move |change| change.does == does).map(|change| &change.object)
    }

    /// Makes sure that Helm deletes only what the plan deletes, and notes the new revision in the inventory.
    async fn prepare_history(&self, revisions: Revisions, kept: &mut Inventory) -> Result<(), Failure> {
        let (world, id) = (self.world, &self.release.id);
        if let Some(moved) = kept.release.take_if(|log| log.id != *id) {
            forget_release(world, &moved.id).await.map_err(explain_history_error)?;
        }
        let digest = if self.release.is_outdated { String::new() } else { self.set.digest.clone() };
        let is_adopting = *self.planned.method == ApplyMethod::Adopt;
        let Some(current) =
            revisions.current.filter(|_| matches!(self.planned.method, ApplyMethod::Upgrade { .. }))
        else {
            kept.release = Some(ReleaseLog {
                id: id.clone(),
                inputs: [(1, digest)].into(),
                is_adopting,
                fallback: None,
            });
            return forget_release(world, id).await.map_err(explain_history_error);
        };
        let revision = current.revision.number();
        let was_ready = current.revision.status() == "deployed" && (kept.installed || kept.release.is_none());
        let (mut inputs, unfinished) =
            kept.release.take().map(|log| (log.inputs, log.fallback)).unwrap_or_default();
        let mut fallback = unfinished
            .or_else(|| was_ready.then(|| Fallback { revision, ..Fallback::default() }))
            .filter(|_| self.planned.wait.is_some());
        if let Some(fallback) = &mut fallback {
            fallback.created.extend(self.list_changed(ObjectAction::Create).cloned());
            fallback.replaced.extend(self.list_changed(ObjectAction::Replace).cloned());
        }
        let manifest = self.refit_deployed_objects().await?;
        // A shortened manifest no longer matches the rendering of its chart and values.
        let is_whole = manifest.len() == self.release.deployed.len();
        inputs.retain(|number, _| {
            if *number == revision {
                is_whole
            } else {
                fallback.as_ref().is_some_and(|fallback| fallback.revision == *number)
            }
        });
        inputs.insert(self.release.last_revision + 1, digest);
        kept.release = Some(ReleaseLog { id: id.clone(), inputs, is_adopting, fallback });
        save_inventory(world, &self.set.name, kept).await?;
        // A rollback cannot fit the `stringData` of a manifest that plain Helm has stored.
        if self.release.deployed.iter().any(may_lose_writes)
            || !manifest.iter().eq(self.release.deployed.iter().map(|deployed| &deployed.object))
        {
            current.replace_manifest(&manifest).save(world).await.map_err(explain_history_error)?;
        }
        Ok(())
    }

    /// The deployed objects that Helm may change or delete, with the rotated passwords and ignored fields that a rollback has to keep.
    async fn refit_deployed_objects(&self) -> Result<Vec<Value>, Failure> {
        let (wanted, mut manifest) = (self.set.index_by_key(), Vec::new());
        for deployed in &self.release.deployed {
            let is_deleted = self.planned.method.list_deletions().iter().any(|id| id.is_same(&deployed.id));
            if is_deleted || wanted.get(&deployed.id.key()).is_some_and(|wanted| wanted.is_in_release) {
                manifest.push(fit_for_helm(deployed, self.read_live(&deployed.id).await?.as_ref()));
            }
        }
        Ok(manifest)
    }

    /// Returns the manifest, and transfers the fields that nix8s still owns to Helm.
    async fn prepare_objects(&self) -> Result<Vec<WantedObject>, Failure> {
        let mut manifest = Vec::new();
        for wanted in self.set.objects.iter().filter(|wanted| wanted.is_in_release) {
            let live = self.read_live(&wanted.id).await?;
            let mut fitted = WantedObject { object: fit_for_helm(wanted, live.as_ref()), ..wanted.clone() };
            if let Some(live) = &live
                && let Some(owners) = transfer_to_helm(live)
            {
                let transfer = self.world.call_api(
                    API_REQUEST_TIMEOUT,
                    self.world.ports.kube.objects().set_owners(&wanted.id, live, &owners),
                );
                transfer
                    .await
                    .map_err(|error| from_kube(&format!("passing {} to Helm", wanted.id), &error))?;
            }
            fitted.ignored.extend(live.iter().flat_map(|live| list_controlled_keys(&fitted.object, live)));
            self.release.id.mark_object(&mut fitted.object);
            // The next plan takes its digest from the stored manifest, generated values included.
            let generated = std::mem::take(&mut fitted.generated);
            fitted.update_digest();
            manifest.push(WantedObject { generated, ..fitted });
        }
        Ok(manifest)
    }

    async fn build_command(&self, manifest: &[WantedObject]) -> Result<Command, Failure> {
        let mut documents: Vec<String> =
            manifest.iter().map(|wanted| render_document(&wanted.object)).collect();
        for mut hook in self.release.hooks.iter().cloned() {
            if let Ok(id) = ObjectId::from_object(&hook)
                && self.read_live(&id).await?.is_some()
            {
                // Helm would delete a claim or a namespace in order to create it again, and Helm 3 would stop at a CRD.
                if id.is_deletion_protected() && !(id.kind.is_crd() && self.helm.applies_server_side()) {
                    continue;
                }
                // Helm would stop at the disposable object that a failed or interrupted hook has left.
                if let Some(Value::String(policy)) =
                    hook.pointer_mut("/metadata/annotations/helm.sh~1hook-delete-policy")
                    && !policy.contains("before-hook-creation")
                    && (policy.contains("hook-succeeded") || id.kind.is_kind("batch", "Job"))
                {
                    policy.push_str(",before-hook-creation");
                }
            }
            documents.push(render_document(&hook));
        }
        let files = if *self.planned.method == ApplyMethod::Adopt {
            let output =
                run_checked(self.world, "reading Chart.yaml", &helm::show_part("chart", &self.release.input))
                    .await?;
            let metadata =
                parse_objects(&output.stdout).map_err(|why| permanent(format!("Chart.yaml {why}")))?.pop();
            Revision(json!({ "chart": { "metadata": metadata } })).build_frozen_chart(documents.into_iter())
        } else {
            self.release.rendered.build_frozen_chart(documents.into_iter())
        };
        Ok(self.helm.deploy_files(self.planned.method, files, &self.release.input, self.planned.wait))
    }

    /// Deletes the objects that the plan replaces (`replace: true`). Helm's own `--force-replace` cannot change an immutable
    /// field.
    async fn delete_immutable_objects(&self) -> Result<(), Failure> {
        for id in self.list_changed(ObjectAction::Replace) {
            if let Some(live) = self.read_live(id).await? {
                delete_for_replacement(self.world, id, &live).await?;
            }
        }
        Ok(())
    }

    /// Runs Helm, and meanwhile reports what Helm waits for.
    async fn run_helm(&self, command: &Command, hold: &mut ObstacleReporter) -> Result<(), String> {
        let mut helm = pin!(self.world.exec(command));
        let output = loop {
            tokio::select! {
                output = &mut helm => break output.map_err(|error| format!("helm: {error}"))?,
                // This branch only reads.
                why = async { self.world.sleep(POLL).await; self.explain_unready().await } => {
                    why.inspect(|why| hold.set_obstacle(why, self.world.ports.clock.now()));
                }
            }
        };
        if output.status == 0 {
            return Ok(());
        }
        let error = format!("helm: {}", extract_error(&self.set.redact_message(&output.stderr)));
        Err(self.explain_unready().await.map_or_else(|| error.clone(), |why| format!("{why} ({error})")))
    }

    /// Explains why a hook is not ready. Helm only says that a hook has failed; the pods say why.
    async fn explain_unready(&self) -> Option<String> {
        let is_running = |id: &ObjectId| {
            self.planned
                .method
                .list_hooks()
                .iter()
                .any(|hook| hook.ends_with(&format!(" {} {}", id.kind.kind, id.name)))
        };
        let hooks: Vec<_> = self
            .release
            .hooks
            .iter()
            .filter_map(|hook| ObjectId::from_object(hook).ok())
            .filter(is_running)
            .collect();
        for id in &hooks {
            if let Ok(Some(live)) = self.read_live(id).await
                && let Some(why) = explain_why_not_ready(self.world, id, &live).await
            {
                return Some(why);
            }
        }
        None
    }

    /// Records the objects as Helm and the hooks have left them, so that a field which a hook has patched is no drift.
    async fn record_objects(&self, manifest: &[WantedObject], kept: &mut Inventory) -> Result<(), Failure> {
        let digests: BTreeMap<_, _> = manifest.iter().map(|wanted| (&wanted.id, &wanted.digest)).collect();
        for entry in &mut kept.objects {
            let Some(digest) = digests.get(&entry.id) else { continue };
            // Helm 3 neither repairs nor really adopts custom resources, so the next plan compares them again.
            let is_custom =
                entry.id.kind.is_third_party() || entry.id.kind.group() == "gateway.networking.k8s.io";
            let live =
                self.read_live(&entry.id).await?.filter(|_| !is_custom || self.helm.applies_server_side());
            entry.digests =
                Some(((*digest).clone(), live.as_ref().and_then(digest_owned_fields).unwrap_or_default()));
        }
        kept.release.iter_mut().for_each(|log| log.is_adopting = false);
        kept.repairs.record_revision(&self.set.digest, self.release.is_foreign, self.world.ports.clock.now());
        kept.earlier.clear();
        save_inventory(self.world, &self.set.name, kept).await
    }
}
