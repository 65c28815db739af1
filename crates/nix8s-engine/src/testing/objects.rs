//! The objects of the small API server, which has none.

use async_trait::async_trait;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::Scope;
use serde_json::Value;

use super::Api;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::port::Objects;

#[async_trait]
impl Objects for Api {
    async fn find_scope(&self, _kind: &ObjectKind) -> Result<Option<Scope>, KubeError> {
        self.ensure_reachable().map(|()| None)
    }

    async fn list(
        &self,
        _kind: &ObjectKind,
        _namespace: Option<&str>,
        _labels: &str,
    ) -> Result<Vec<Value>, KubeError> {
        self.ensure_reachable().map(|()| Vec::new())
    }

    async fn get(&self, _id: &ObjectId) -> Result<Option<Value>, KubeError> {
        self.ensure_reachable().map(|()| None)
    }

    async fn apply(&self, object: &Value, _how: ApplyOptions) -> Result<Value, KubeError> {
        self.ensure_reachable().map(|()| object.clone())
    }

    async fn patch(&self, _id: &ObjectId, _change: &Value) -> Result<(), KubeError> {
        self.ensure_reachable()
    }

    async fn delete(&self, _id: &ObjectId, _uid: &str) -> Result<(), KubeError> {
        self.ensure_reachable()
    }
}
