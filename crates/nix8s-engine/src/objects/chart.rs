//! Finds the objects that a chart should have: the objects of its deployed revision, or of a dry run if the chart or its values have changed.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::CrdPolicy;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::AppliedObject;
use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::ChartOperation;
use nix8s_core::objects::ChartOutline;
use nix8s_core::objects::Hook;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::Renderings;
use nix8s_core::objects::extract_applied_fields;
use nix8s_core::objects::is_deleted_when_finished;
use nix8s_core::objects::release::ReleaseId;
use nix8s_core::objects::release::ReleaseNeed;
use nix8s_core::objects::release::Revision;
use nix8s_core::objects::release::assess_release;
use nix8s_core::objects::release::runs_at;
use nix8s_core::objects::restore_generated_values;
use nix8s_core::tool::helm::release::extract_error;
use nix8s_core::tool::objects::ChartInput;
use nix8s_core::tool::objects::PrintedSet;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::redactor::redact_strings_of;
use nix8s_core::value::syntax::parse::kubernetes::ParseError;
use serde_json::Value;
use serde_json::json;

use super::place::DefinedKinds;
use super::place::as_bare_namespace;
use super::place::normalise_set;
use super::place::read_object;
use super::release::Revisions;
use super::release::StoredRevision;
use super::release::open_helm;
use super::release::read_revisions;
use crate::port::KubeError;
use crate::wanted::WantedObject;
use crate::wanted::WantedRelease;
use crate::wanted::WantedSet;
use crate::world::World;

/// A configured chart.
pub struct ChartSet<'c> {
    pub world: &'c World,
    /// The chart as it renders without a cluster.
    pub printed: &'c PrintedSet,
    pub input: &'c ChartInput,
    pub settings: &'c ObjectSet,
    pub inventory: &'c Inventory,
    pub defined: &'c DefinedKinds,
}

/// An error that blocks only this chart.
fn refuse(message: String) -> KubeError {
    KubeError::Refused { message }
}

fn refuse_manifest(error: ParseError) -> KubeError {
    match error {
        // The parser's reason may quote a Secret.
        ParseError::Syntax(_) => refuse(
            "the manifest of the Helm release is not valid YAML: run `nix8s objects` to see where".to_owned(),
        ),
        limit => refuse(format!("the manifest of the Helm release {limit}")),
    }
}

impl ChartSet<'_> {
    /// Builds the release from the configuration alone, and the digest of the release's inputs.
    fn describe_release(&self) -> (WantedRelease, String) {
        let name = self.settings.as_chart().map(|chart| chart.release.clone()).unwrap_or_default();
        let release = WantedRelease {
            id: ReleaseId {
                name,
                namespace: self.settings.namespace.clone().unwrap_or_else(|| "default".to_owned()),
            },
            input: self.input.clone(),
            last_revision: 0,
            is_foreign: false,
            is_intact: false,
            prerequisites: BTreeSet::new(),
            deployed: Vec::new(),
            rendered: Revision::default(),
            hooks: Vec::new(),
            is_outdated: false,
            render_error: None,
        };
        let digest = digest::short_sha256(
            json!([self.input.digest, release.id, self.settings.ignore_fields]).to_string().as_bytes(),
        );
        (release, digest)
    }

    /// The objects of an unchanged chart, without their content.
    pub fn list_recorded_objects(&self, outline: &ChartOutline) -> WantedSet {
        let (release, digest) = self.describe_release();
        let recall = |applied: &AppliedObject| WantedObject {
            id: applied.id.clone(),
            object: Value::Null,
            digest: applied.digests.clone().unwrap_or_default().0,
            generated: Vec::new(),
            was_encrypted: applied.has_secrets,
            ignored: Vec::new(),
            is_in_release: !outline.prerequisites.contains(&applied.id),
        };
        WantedSet {
            name: self.settings.name.clone(),
            digest,
            objects: self.inventory.objects.iter().map(recall).collect(),
            release: Some(WantedRelease {
                last_revision: outline.revision,
                is_intact: true,
                prerequisites: outline.prerequisites.clone(),
                ..release
            }),
            ..WantedSet::default()
        }
    }

    /// Determines the chart's objects, and how they would be deployed.
    pub async fn resolve(&self) -> Result<WantedSet, KubeError> {
        let (mut release, digest) = self.describe_release();
        let set = match self.collect_objects(&mut release, &digest).await {
            Err(KubeError::Refused { message }) => {
                WantedSet { problems: vec![message], ..WantedSet::default() }
            }
            set => set?,
        };
        Ok(WantedSet { name: self.settings.name.clone(), digest, release: Some(release), ..set })
    }

    async fn collect_objects(
        &self,
        release: &mut WantedRelease,
        digest: &str,
    ) -> Result<WantedSet, KubeError> {
        let revisions = read_revisions(self.world, &release.id).await?;
        release.last_revision = revisions.last_number();
        let log = self.inventory.release.as_ref().filter(|log| log.id == release.id);
        let made_from = log.and_then(|log| log.inputs.get(&release.last_revision)).map(String::as_str);
        release.is_foreign = made_from.is_none() && revisions.last.is_some();
        let last = revisions.last.as_ref().map(|last| &last.revision);
        let deployed = self.read_deployed_objects(&release.id, revisions.current.as_ref()).await?;
        // After an API was removed, the chart may render other objects.
        let made_from = made_from.map(|digest| {
            if deployed.unserved.iter().all(|kind| self.defined.contains_key(kind)) { digest } else { "" }
        });
        let without_objects = |method| Ok(WantedSet { method, ..WantedSet::default() });
        let mut set = match assess_release(last, made_from, digest, self.world.ports.clock.now()) {
            _ if self.inventory.awaits_adoption() => return self.collect_applied_objects(release).await,
            _ if self.settings.hand_over && last.is_some() && log.is_none() => {
                return without_objects(ApplyMethod::HandOver);
            }
            ReleaseNeed::Unlocking => return without_objects(ApplyMethod::Unlock),
            ReleaseNeed::Patience => {
                let ReleaseId { name, namespace } = &release.id;
                return Err(refuse(format!(
                    "another program is changing the release: see `helm history {name} -n {namespace}`, and apply again later"
                )));
            }
            ReleaseNeed::Nothing => deployed,
            ReleaseNeed::Deployment(during) => {
                let now = self.world.ports.clock.now();
                if release.is_foreign
                    && let Some(why) =
                        self.inventory.repairs.explain_contested_release(digest, &release.id, now)
                {
                    return Err(refuse(why));
                }
                release.deployed = deployed
                    .objects
                    .into_iter()
                    .filter(|wanted| !deployed.unserved.contains(&wanted.id.kind))
                    .collect();
                let mut in_use = Vec::new();
                for deployed in release.deployed.iter().filter(|deployed| !deployed.generated.is_empty()) {
                    let live = read_object(self.world, &deployed.id).await?;
                    in_use.extend(live.map(|object| WantedObject { object, ..deployed.clone() }));
                }
                let mut set = self.render_revision(release, during, &revisions).await?;
                set.objects.iter_mut().for_each(|wanted| wanted.mark_kept_values(&in_use));
                if release
                    .render_error
                    .take_if(|error| {
                        !deployed.unserved.is_empty() && error.contains("current release manifest")
                    })
                    .is_some()
                {
                    return without_objects(ApplyMethod::DropRemovedApis);
                }
                set
            }
        };
        set.objects.splice(..0, self.list_prerequisites(release).await?);
        Ok(set)
    }

    /// Reads the objects of the deployed revision, and marks their generated fields, so that a password that someone has rotated
    /// in the cluster does not count as drift.
    async fn read_deployed_objects(
        &self,
        release: &ReleaseId,
        current: Option<&StoredRevision>,
    ) -> Result<WantedSet, KubeError> {
        let Some(current) = current else { return Ok(WantedSet::default()) };
        let mut deployed = self
            .normalise_for_release(release, current.revision.parse_objects().map_err(refuse_manifest)?)
            .await?;
        for (index, pointers) in &self.printed.generated {
            let offline = &self.printed.objects[*index];
            let pointers = pointers
                .iter()
                .map(|at| at.replacen("/stringData/", "/data/", 1))
                .filter(|at| at.starts_with("/data/"));
            for wanted in deployed.objects.iter_mut().filter(|wanted| {
                offline["kind"] == wanted.id.kind.kind && offline["metadata"]["name"] == wanted.id.name
            }) {
                wanted.generated = pointers.clone().collect();
            }
        }
        deployed.objects.iter_mut().for_each(|wanted| wanted.mark_rotatable_keys(&self.printed.objects));
        Ok(deployed)
    }

    async fn normalise_objects(&self, objects: Vec<Value>) -> Result<WantedSet, KubeError> {
        let encrypted = (0..objects.len()).filter(|_| self.input.is_secret).collect();
        normalise_set(
            self.world,
            &PrintedSet { objects, encrypted, ..PrintedSet::default() },
            self.settings,
            self.defined,
        )
        .await
    }

    async fn normalise_for_release(
        &self,
        release: &ReleaseId,
        mut objects: Vec<Value>,
    ) -> Result<WantedSet, KubeError> {
        objects.iter_mut().for_each(|object| release.mark_object(object));
        let mut set = self.normalise_objects(objects).await?;
        set.objects.iter_mut().for_each(|wanted| wanted.is_in_release = true);
        Ok(set)
    }

    /// Lists the namespace and the CRDs to apply before the release. Like Helm, nix8s leaves a CRD alone that someone else has
    /// installed.
    async fn list_prerequisites(&self, release: &mut WantedRelease) -> Result<Vec<WantedObject>, KubeError> {
        let (applied, mut all) = (self.inventory.index_by_key(), Vec::new());
        for wanted in self.normalise_objects(self.input.prerequisites.clone()).await?.objects {
            release.prerequisites.insert(wanted.id.clone());
            let upgrades = self.settings.crds == CrdPolicy::Upgrade;
            if as_bare_namespace(&wanted.object).is_some()
                || (upgrades && (self.settings.force_conflicts || applied.contains_key(&wanted.id.key())))
                || read_object(self.world, &wanted.id).await?.is_none()
            {
                all.push(wanted);
            }
        }
        Ok(all)
    }

    async fn run_helm_dry_run(
        &self,
        release: &ReleaseId,
        during: ChartOperation,
    ) -> Result<Result<Revision, String>, KubeError> {
        let command = open_helm(self.world, release).await.map_err(refuse)?.dry_run(during, self.input);
        let output = self.world.exec(&command).await.map_err(|error| refuse(format!("helm: {error}")))?;
        if output.status != 0 {
            let stderr = if self.input.is_secret {
                redact_strings_of(&self.input.values, &output.stderr)
            } else {
                output.stderr
            };
            return Ok(Err(format!("helm: {}", extract_error(&stderr))));
        }
        let record =
            serde_json::from_str(&output.stdout).ok().filter(|record: &Value| record["info"].is_object());
        Ok(record.map(Revision).ok_or_else(|| "helm did not print a release".to_owned()))
    }

    async fn render_revision(
        &self,
        release: &mut WantedRelease,
        during: ChartOperation,
        revisions: &Revisions,
    ) -> Result<WantedSet, KubeError> {
        let templates = self
            .printed
            .objects
            .iter()
            .skip(self.input.prerequisites.len())
            .filter(|object| !Hook::is_hook(object));
        let offline = self.normalise_for_release(&release.id, templates.cloned().collect()).await?;
        release.rendered = match self.run_helm_dry_run(&release.id, during).await? {
            Ok(rendered) => rendered,
            Err(error) => {
                // Helm refuses kinds that the cluster lacks. The offline rendering shows which CRDs are missing.
                release.render_error = Some(error);
                return Ok(WantedSet { method: ApplyMethod::Foundation, ..offline });
            }
        };
        let mut set = self
            .normalise_for_release(&release.id, release.rendered.parse_objects().map_err(refuse_manifest)?)
            .await?;
        let declared =
            self.settings.as_chart().map(|chart| chart.api_versions.as_slice()).unwrap_or_default();
        set.unserved.extend(
            offline
                .unserved
                .into_iter()
                .filter(|kind| declared.iter().any(|api| api.starts_with(&kind.api_version))),
        );
        let mut hooks = Vec::new();
        for hook in release.rendered.parse_hooks().map_err(refuse_manifest)? {
            // A hook may have `generateName`, or a kind that an earlier hook defines.
            match self.normalise_objects(vec![hook.clone()]).await?.objects.pop() {
                Some(placed) => hooks.push(placed),
                None => release.hooks.push(hook),
            }
        }
        self.restore_generated(
            release,
            during,
            revisions,
            set.objects.iter_mut().chain(&mut hooks).collect(),
        )
        .await?;
        release.hooks.extend(hooks.into_iter().map(|hook| hook.object));
        set.method = match during {
            ChartOperation::Install => ApplyMethod::Install {
                hooks: name_running_hooks(&release.hooks, ["pre-install", "post-install"]),
            },
            ChartOperation::Upgrade => ApplyMethod::Upgrade {
                hooks: name_running_hooks(&release.hooks, ["pre-upgrade", "post-upgrade"]),
                deletes: Vec::new(),
            },
        };
        Ok(set)
    }

    /// Renders the chart a second time to find its random values, and gives these fields the values that the cluster has.
    async fn restore_generated(
        &self,
        release: &mut WantedRelease,
        during: ChartOperation,
        revisions: &Revisions,
        mut objects: Vec<&mut WantedObject>,
    ) -> Result<(), KubeError> {
        let second = self.run_helm_dry_run(&release.id, during).await?.map_err(refuse)?;
        if second.0["info"]["notes"] != release.rendered.0["info"]["notes"] {
            // The notes would show a password that may not be used.
            release.rendered.0["info"]["notes"] = Value::Null;
        }
        let mut others = self
            .normalise_for_release(&release.id, second.parse_objects().map_err(refuse_manifest)?)
            .await?
            .objects;
        others.extend(self.normalise_objects(second.parse_hooks().map_err(refuse_manifest)?).await?.objects);
        let others: BTreeMap<_, _> = others
            .into_iter()
            .map(|other| {
                (
                    (other.id, other.object["metadata"]["annotations"]["helm.sh/hook"].to_string()),
                    other.object,
                )
            })
            .collect();
        // A database may have been initialised with the password of a revision that was rolled back.
        let mut stored = Vec::new();
        for StoredRevision { revision, .. } in revisions.current.iter().chain(&revisions.failed) {
            stored.extend(
                self.normalise_objects(
                    [revision.parse_objects(), revision.parse_hooks()]
                        .into_iter()
                        .flatten()
                        .flatten()
                        .collect(),
                )
                .await?
                .objects,
            );
        }
        let mut renderings = Vec::new();
        for wanted in &mut objects {
            let key =
                (wanted.id.clone(), wanted.object["metadata"]["annotations"]["helm.sh/hook"].to_string());
            let Some(second) = others.get(&key).filter(|second| **second != wanted.object) else { continue };
            let earlier = stored
                .iter()
                .filter(|earlier| earlier.id.is_same(&wanted.id))
                .map(|earlier| earlier.object.clone());
            let former = read_object(self.world, &wanted.id).await?.into_iter().chain(earlier).collect();
            renderings.push(Renderings { first: &mut wanted.object, second, former });
        }
        restore_generated_values(&mut renderings, self.world.ports.clock.now(), |password, hash| {
            bcrypt::verify(password, hash).unwrap_or(false)
        });
        objects.into_iter().for_each(WantedObject::update_digest);
        Ok(())
    }

    /// Collects the objects that an earlier version of nix8s has applied, to become the first revision of a release. Changes of
    /// the configuration follow as an ordinary upgrade, with hooks and a rollback.
    async fn collect_applied_objects(&self, release: &mut WantedRelease) -> Result<WantedSet, KubeError> {
        let offline = normalise_set(self.world, self.printed, self.settings, self.defined).await?;
        let prerequisites = self.normalise_objects(self.input.prerequisites.clone()).await?;
        let (configured, prerequisites, applied) =
            (offline.index_by_key(), prerequisites.index_by_key(), self.inventory.index_by_key());
        let is_as_applied = |wanted: &&WantedObject| {
            let digests = applied.get(&wanted.id.key()).and_then(|applied| applied.digests.as_ref());
            digests.is_some_and(|(content, _)| *content == wanted.digest)
        };
        let mut templates =
            offline.objects.iter().filter(|wanted| !prerequisites.contains_key(&wanted.id.key()));
        release.is_outdated = !offline.is_complete() || !templates.all(|wanted| is_as_applied(&wanted));
        let mut objects = Vec::new();
        for id in self
            .inventory
            .objects
            .iter()
            .map(|applied| &applied.id)
            .filter(|id| !prerequisites.contains_key(&id.key()))
        {
            let live = read_object(self.world, id).await?;
            let unchanged = configured.get(&id.key()).copied().filter(is_as_applied);
            release.is_outdated |= unchanged.is_none_or(|wanted| {
                live.is_none() && !wanted.generated.is_empty() && !Hook::is_hook(&wanted.object)
            });
            let object = live.and_then(|live| {
                unchanged
                    .map(|wanted| wanted.merge_with_live(Some(&live)))
                    .or_else(|| extract_applied_fields(&live))
            });
            let object = object.or_else(|| {
                unchanged
                    .filter(|wanted| wanted.generated.is_empty() && !is_deleted_when_finished(&wanted.object))
                    .map(|wanted| wanted.object.clone())
            });
            objects.extend(object.filter(|object| !Hook::is_hook(object)));
        }
        let mut set = self.normalise_objects(objects).await?;
        set.objects.iter_mut().for_each(|wanted| wanted.is_in_release = true);
        Ok(WantedSet { method: ApplyMethod::Adopt, ..set })
    }
}

/// Names the hook Jobs and Pods that run at these Helm events, for display in the plan.
fn name_running_hooks(hooks: &[Value], events: [&str; 2]) -> Vec<String> {
    let describe = |event: &str, hook: &Value| {
        let kind =
            hook["kind"].as_str().filter(|kind| ["Job", "Pod"].contains(kind) && runs_at(hook, event))?;
        Some(format!(
            "{event} {kind} {}",
            hook["metadata"]["name"].as_str().or(hook["metadata"]["generateName"].as_str())?
        ))
    };
    events.into_iter().flat_map(|event| hooks.iter().filter_map(move |hook| describe(event, hook))).collect()
}
