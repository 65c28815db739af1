//! Reads the operator's clusters from the API server.

use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_engine::operator::resources::Resources;

use crate::context::Cx;
use crate::context::environment;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::global::Global;
use crate::operator;

/// Lists the KubernetesClusters of a namespace, or only the named cluster. The default namespace is in the kubeconfig.
pub fn list_clusters(
    cx: &Cx<'_>,
    namespace: Option<&str>,
    name: Option<&str>,
) -> Result<Vec<KubernetesCluster>, CliError> {
    let unreached = |error| {
        CliError::new(ErrorKind::ProgramFailed, "could not read the clusters")
            .because(error)
            .hint(operator::KUBECONFIG_HINT)
    };
    let global = Global { simulate: false, ..cx.global.clone() };
    let all = environment::build_runtime(&global)?.block_on(async {
        let resources = Resources::connect("plan").await?;
        let namespace = namespace.unwrap_or(resources.namespace());
        resources.list(Kind::KubernetesCluster, namespace).await
    });
    let all = all.map_err(unreached)?.into_iter().filter_map(|value| serde_json::from_value(value).ok());
    let is_wanted = |it: &KubernetesCluster| name.is_none_or(|name| name == it.metadata.name);
    let all: Vec<KubernetesCluster> = all.filter(is_wanted).collect();
    if let (Some(name), []) = (name, all.as_slice()) {
        return Err(CliError::new(ErrorKind::Usage, format!("there is no KubernetesCluster {name}"))
            .hint("Specify the namespace with -n."));
    }
    Ok(all)
}
