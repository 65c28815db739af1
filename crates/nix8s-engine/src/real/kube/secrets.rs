//! Makes the API server store every Secret again. Only their metadata reaches this computer.

use futures_util::TryStreamExt;
use futures_util::stream;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::ResourceExt;
use kube::api::ListParams;
use kube::api::Patch;
use kube::api::PatchParams;
use serde_json::json;

use super::PAGE_SIZE;
use super::failure;
use super::watched;
use crate::port::KubeError;

/// Few enough that the other writes to etcd hardly wait.
const WRITES_AT_ONCE: usize = 8;

pub(super) async fn rewrite_all(client: &Client) -> Result<(), KubeError> {
    // A paged list expires after five minutes, so it is finished first.
    let names = list_names(client).await.map_err(|why| failure::classify_error("list of secrets", &why))?;
    stream::iter(names.into_iter().map(Ok))
        .try_for_each_concurrent(WRITES_AT_ONCE, |(namespace, name)| rewrite_secret(client, namespace, name))
        .await?;
    watched::note_encryption(client).await
}

async fn list_names(client: &Client) -> Result<Vec<(String, String)>, Error> {
    let (mut names, mut page) = (Vec::new(), ListParams::default().limit(PAGE_SIZE));
    loop {
        let list = Api::<Secret>::all(client.clone()).list_metadata(&page).await?;
        names.extend(list.items.iter().map(|it| (it.namespace().unwrap_or_default(), it.name_any())));
        match list.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => return Ok(names),
        }
    }
}

/// An empty patch cannot undo another client's change, and is written only if the Secret is not stored with the current key.
async fn rewrite_secret(client: &Client, namespace: String, name: String) -> Result<(), KubeError> {
    let api = Api::<Secret>::namespaced(client.clone(), &namespace);
    match api.patch_metadata(&name, &PatchParams::default(), &Patch::Merge(json!({}))).await {
        Ok(_) => Ok(()),
        Err(Error::Api(status)) if status.code == 404 => Ok(()),
        Err(why) => Err(failure::classify_error(&format!("the Secret {namespace}/{name}"), &why)),
    }
}
