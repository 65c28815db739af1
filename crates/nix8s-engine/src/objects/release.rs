//! Reads and edits the revisions that Helm stores in Secrets, and starts Helm.

use std::io::BufReader;
use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nix8s_core::config::export::yaml;
use nix8s_core::objects::FieldManager;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::release::ReleaseId;
use nix8s_core::objects::release::Revision;
use nix8s_core::tool::helm::release::Helm;
use nix8s_core::tool::helm::release::is_supported;
use nix8s_core::tool::version;
use serde_json::Value;

use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::state::layout::KUBECONFIG;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// Prepares Helm's commands for a release.
pub async fn open_helm(world: &World, release: &ReleaseId) -> Result<Helm, String> {
    let output = world
        .exec(&version::print_version(&["helm", "version", "--short"]))
        .await
        .map_err(|error| error.to_string())?;

    let version = version::parse_version(&output).filter(is_supported);
    let version = version.ok_or_else(|| {
        format!(
            "charts need Helm 4.1.1 or later, or Helm 3 from 3.17 on, and `helm version` printed {:?}",
            output.stdout.trim()
        )
    })?;
    let kubeconfig =
        world.ports.store.read(KUBECONFIG).map_err(|error| format!("reading {KUBECONFIG}: {error}"))?;
    // With an empty file, Helm would look for another cluster.
    let kubeconfig =
        String::from_utf8_lossy(&kubeconfig.ok_or("this computer has no kubeconfig of the cluster")?)
            .into_owned()
            .into();
    Ok(Helm {
        version,
        kubeconfig,
        server: world.ports.kube.objects().find_fallback_server(),
        uses_proxy: false,
        release: release.clone(),
    })
}

/// An object as a document of a release's manifest.
pub fn render_document(object: &Value) -> String {
    let text = yaml::render_object(object);
    // Helm trims each document, which would take the last line break from a block scalar.
    if text.contains(" |\n") { text + "#\n" } else { text }
}

/// A revision with the Secret that stores the revision.
#[derive(Clone)]
pub struct StoredRevision {
    pub revision: Revision,
    secret: Value,
}

/// The revisions that matter for the next revision.
pub struct Revisions {
    pub last: Option<StoredRevision>,
    /// The revision that Helm upgrades from: the deployed revision, or else the last revision.
    pub current: Option<StoredRevision>,
    /// The newest revision that has failed or was interrupted.
    pub failed: Option<StoredRevision>,
}

impl Revisions {
    /// The number of the newest revision, or 0.
    pub fn last_number(&self) -> u32 {
        self.last.as_ref().map_or(0, |last| last.revision.number())
    }
}

async fn list_secrets(world: &World, release: &ReleaseId, filter: &str) -> Result<Vec<Value>, KubeError> {
    let (kind, labels) =
        (ObjectKind::new("v1", "Secret"), format!("owner=helm,name={}{filter}", release.name));
    world
        .call_api(
            API_REQUEST_TIMEOUT,
            world.ports.kube.objects().list(&kind, Some(&release.namespace), &labels),
        )
        .await
}

/// Reads one revision.
pub async fn read_revision(
    world: &World,
    release: &ReleaseId,
    number: u32,
) -> Result<Option<StoredRevision>, KubeError> {
    list_secrets(world, release, &format!(",version={number}")).await?.first().map(decode_secret).transpose()
}

/// Reads the revisions that are not superseded.
pub async fn read_revisions(world: &World, release: &ReleaseId) -> Result<Revisions, KubeError> {
    let mut secrets = list_secrets(world, release, ",status!=superseded").await?;
    if secrets.is_empty() {
        secrets = list_secrets(world, release, "").await?;
    }
    secrets.sort_by_key(|secret| {
        secret["metadata"]["labels"]["version"].as_str().and_then(|number| number.parse::<u32>().ok())
    });
    let find = |status: &str| {
        secrets
            .iter()
            .rfind(|secret| secret["metadata"]["labels"]["status"] == status)
            .map(decode_secret)
            .transpose()
    };
    let last = secrets.last().map(decode_secret).transpose()?;
    let deployed = if last.as_ref().is_some_and(|last| last.revision.status() == "deployed") {
        None
    } else {
        find("deployed")?
    };
    Ok(Revisions { current: deployed.or_else(|| last.clone()), last, failed: find("failed")? })
}

fn decode_secret(secret: &Value) -> Result<StoredRevision, KubeError> {
    let decode = || {
        let compressed = STANDARD.decode(STANDARD.decode(secret["data"]["release"].as_str()?).ok()?).ok()?;
        serde_json::from_reader(BufReader::new(GzDecoder::new(compressed.as_slice())))
            .ok()
            .filter(|record: &Value| record["info"].is_object())
    };
    let message =
        || format!("Helm's Secret {} is damaged: restore or delete the Secret", secret["metadata"]["name"]);
    Ok(StoredRevision {
        revision: Revision(decode().ok_or_else(|| KubeError::Refused { message: message() })?),
        secret: secret.clone(),
    })
}

/// Deletes Helm's history of a release, but none of the release's objects.
pub async fn forget_release(world: &World, release: &ReleaseId) -> Result<(), KubeError> {
    for secret in list_secrets(world, release, "").await? {
        if let (Ok(id), Some(uid)) = (ObjectId::from_object(&secret), secret["metadata"]["uid"].as_str()) {
            world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().delete(&id, uid)).await?;
        }
    }
    Ok(())
}

impl StoredRevision {
    /// Marks a revision that is pending or not ready as failed. Helm has no command for that.
    pub fn mark_failed(mut self, description: &str) -> Self {
        if self.revision.status() != "failed" {
            self.revision.0["info"]["status"] = "failed".into();
            self.revision.0["info"]["description"] = description.into();
            self.secret["metadata"]["labels"]["status"] = "failed".into();
        }
        self
    }

    /// Replaces the revision's manifest. Helm deletes only objects that are in a manifest, so leaving an object out protects it.
    pub fn replace_manifest<'o>(mut self, objects: impl IntoIterator<Item = &'o Value>) -> Self {
        self.revision.0["manifest"] =
            objects.into_iter().map(render_document).collect::<Vec<_>>().join("---\n").into();
        self
    }

    /// Writes the revision back.
    pub async fn save(mut self, world: &World) -> Result<(), KubeError> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        let compressed =
            encoder.write_all(self.revision.0.to_string().as_bytes()).and_then(|()| encoder.finish());
        self.secret["data"]["release"] =
            STANDARD.encode(STANDARD.encode(compressed.expect("memory takes everything"))).into();
        // The resourceVersion stays, so the write fails if Helm has changed the Secret meanwhile.
        self.secret["metadata"].as_object_mut().map(|metadata| metadata.remove("managedFields"));
        let how = ApplyOptions { is_dry_run: false, takes_over: true, manager: FieldManager::Helm };
        world
            .call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().apply(&self.secret, how))
            .await
            .map(drop)
    }
}
