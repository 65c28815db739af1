//! Objects of any kind: which kinds exist, and how an object is read, applied and deleted.

use std::sync::PoisonError;

use async_trait::async_trait;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::api::DeleteParams;
use kube::api::DynamicObject;
use kube::api::GroupVersionKind;
use kube::api::ListParams;
use kube::api::ObjectList;
use kube::api::Patch;
use kube::api::PatchParams;
use kube::api::Preconditions;
use kube::api::PropagationPolicy;
use kube::core::ApiResource;
use kube::core::PartialObjectMeta;
use kube::discovery;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::Scope;
use serde_json::Value;
use serde_json::json;

use super::PAGE_SIZE;
use super::client::build_watch_client;
use super::failure;
use super::proxy;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::port::Objects;
use crate::port::objects::Proxy;
use crate::port::objects::SharedObject;
use crate::state::layout::KUBECONFIG;

/// The API resource of a kind, and whether it has namespaces.
pub type ServedKind = (ApiResource, Scope);

impl super::Api {
    /// The API resource of a kind; cached until a list shows that the kind is gone.
    async fn discover_kind(&self, kind: &ObjectKind) -> Result<Option<ServedKind>, KubeError> {
        if let Some(served) = self.lock_kinds().get(kind) {
            return Ok(Some(served.clone()));
        }
        let client = self.client().await?;
        let gvk = GroupVersionKind::gvk(kind.group(), kind.version(), &kind.kind);
        let served = match discovery::pinned_kind(&client, &gvk).await {
            Ok((resource, capabilities)) => {
                let is_in_cluster = capabilities.scope == discovery::Scope::Cluster;
                (resource, if is_in_cluster { Scope::Cluster } else { Scope::Namespaced })
            }
            Err(Error::Discovery(_)) => return Ok(None),
            Err(Error::Api(status)) if status.code == 404 => return Ok(None),
            Err(why) => return Err(failure::classify_error(&describe_kind(kind), &why)),
        };
        self.lock_kinds().insert(kind.clone(), served.clone());
        Ok(Some(served))
    }

    async fn build_api(
        &self,
        kind: &ObjectKind,
        namespace: Option<&str>,
    ) -> Result<Api<DynamicObject>, KubeError> {
        let served = self.discover_kind(kind).await?;
        let (resource, _) = served.ok_or_else(|| KubeError::NotFound { what: describe_kind(kind) })?;
        let client: Client = self.client().await?;
        Ok(match namespace {
            Some(namespace) => Api::namespaced_with(client, namespace, &resource),
            None => Api::all_with(client, &resource),
        })
    }

    /// Calls `each` for the items of a list, page by page. A kind that is not found has been deleted since it was cached.
    async fn list_in_pages<T: Clone, Page: Future<Output = Result<ObjectList<T>, Error>>>(
        &self,
        kind: &ObjectKind,
        labels: &str,
        ask: impl Fn(ListParams) -> Page,
        mut each: impl FnMut(T),
    ) -> Result<(), KubeError> {
        let mut page = ListParams::default().limit(PAGE_SIZE).labels(labels);
        loop {
            let list =
                ask(page.clone()).await.map_err(|why| failure::classify_error(&describe_kind(kind), &why));
            if let Err(KubeError::NotFound { .. }) = list {
                self.lock_kinds().remove(kind);
            }
            let list = list?;
            list.items.into_iter().for_each(&mut each);
            match list.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => page = page.continue_token(&token),
                None => return Ok(()),
            }
        }
    }
}

fn describe_kind(kind: &ObjectKind) -> String {
    format!("kind {} of {}", kind.kind, kind.api_version)
}

fn as_json(object: &DynamicObject) -> Value {
    serde_json::to_value(object).expect("it was JSON before")
}

#[async_trait]
impl Objects for super::Api {
    async fn find_scope(&self, kind: &ObjectKind) -> Result<Option<Scope>, KubeError> {
        Ok(self.discover_kind(kind).await?.map(|(_, scope)| scope))
    }

    async fn list_metadata(
        &self,
        kind: &ObjectKind,
        namespace: Option<&str>,
        labels: &str,
    ) -> Result<Vec<Value>, KubeError> {
        let api = &self.build_api(kind, namespace).await?;
        let mut all = Vec::new();
        let each =
            |object: PartialObjectMeta<DynamicObject>| all.push(json!({ "metadata": object.metadata }));
        self.list_in_pages(kind, labels, |page| async move { api.list_metadata(&page).await }, each).await?;
        Ok(all)
    }

    async fn list(
        &self,
        kind: &ObjectKind,
        namespace: Option<&str>,
        labels: &str,
    ) -> Result<Vec<Value>, KubeError> {
        let api = &self.build_api(kind, namespace).await?;
        let mut all = Vec::new();
        let each = |item: DynamicObject| {
            // The items of a list do not repeat their kind, unless it is a custom resource.
            let mut object = as_json(&item);
            object["apiVersion"] = kind.api_version.as_str().into();
            object["kind"] = kind.kind.as_str().into();
            all.push(object);
        };
        self.list_in_pages(kind, labels, |page| async move { api.list(&page).await }, each).await?;
        Ok(all)
    }

    fn find_fallback_server(&self) -> Option<String> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.server.clone()
    }

    async fn open_proxy(&self, shared: Vec<SharedObject>) -> Result<Proxy, KubeError> {
        let open = async {
            let kubeconfig = self.store.read(KUBECONFIG)?.unwrap_or_default();
            let client = build_watch_client(&kubeconfig, self.find_fallback_server().as_deref()).await?;
            proxy::open_proxy(client, shared).await
        };
        open.await.map_err(|why| KubeError::NotReached { why: failure::format_error_chain(&*why) })
    }

    async fn get(&self, id: &ObjectId) -> Result<Option<Value>, KubeError> {
        let api = self.build_api(&id.kind, id.namespace.as_deref()).await?;
        let found =
            api.get_opt(&id.name).await.map_err(|why| failure::classify_error(&id.to_string(), &why))?;
        Ok(found.as_ref().map(as_json))
    }

    async fn apply(&self, object: &Value, how: ApplyOptions) -> Result<Value, KubeError> {
        let id =
            ObjectId::from_object(object).map_err(|why| KubeError::Refused { message: why.to_string() })?;
        let api = self.build_api(&id.kind, id.namespace.as_deref()).await?;
        let parameters = PatchParams {
            dry_run: how.is_dry_run,
            force: how.takes_over,
            field_manager: Some(how.manager.as_str().to_owned()),
            ..PatchParams::default()
        };
        let applied = api.patch(&id.name, &parameters, &Patch::Apply(object)).await;
        applied.as_ref().map(as_json).map_err(|why| failure::classify_error(&id.to_string(), why))
    }

    async fn patch(&self, id: &ObjectId, change: &Value) -> Result<(), KubeError> {
        let api = self.build_api(&id.kind, id.namespace.as_deref()).await?;
        let changed = api.patch(&id.name, &PatchParams::default(), &Patch::Merge(change)).await;
        changed.map(drop).map_err(|why| failure::classify_error(&id.to_string(), &why))
    }

    async fn delete(&self, id: &ObjectId, uid: &str) -> Result<(), KubeError> {
        let api = self.build_api(&id.kind, id.namespace.as_deref()).await?;
        let parameters = DeleteParams {
            preconditions: Some(Preconditions { uid: Some(uid.to_owned()), resource_version: None }),
            propagation_policy: Some(PropagationPolicy::Background),
            ..DeleteParams::default()
        };
        match api.delete(&id.name, &parameters).await {
            Ok(_) => Ok(()),
            Err(Error::Api(status)) if status.code == 404 => Ok(()),
            Err(why) => Err(failure::classify_error(&id.to_string(), &why)),
        }
    }
}
