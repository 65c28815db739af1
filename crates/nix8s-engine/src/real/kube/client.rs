//! Creates a client from a kubeconfig, using only what the file contains.

use std::time::Duration;

use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use kube::Client;
use kube::Config;
use kube::client::ConfigExt;
use kube::config::AuthInfo;
use kube::config::Cluster;
use kube::config::KubeConfigOptions;
use kube::config::Kubeconfig;
use tower::BoxError;
use tower::ServiceBuilder;

/// How long connecting may take: machines that are off do not answer at all.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an answer, or its next part, may take. Less than the limit of every call ([`crate::world::REQUEST`]).
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Why no client can be created from a kubeconfig.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The text is not YAML, or not a kubeconfig.
    #[error("it is not a kubeconfig: {0}")]
    NotAKubeconfig(String),
    /// A field is missing.
    #[error("it has no {0}")]
    Lacks(&'static str),
    /// The kubeconfig uses external files or programs, or an insecure connection.
    #[error("it uses {0}, which nix8s does not support")]
    Unused(&'static str),
}

/// Creates a client that trusts only this kubeconfig's CA and uses only its credentials. The client connects to the server in the
/// file, or to another server of the same cluster (`elsewhere`). Proxies and other settings from the environment are ignored.
///
/// # Errors
/// When the kubeconfig cannot be read, or refers to other files, to programs, or to an unverified connection.
pub async fn from_kubeconfig(text: &[u8], elsewhere: Option<&str>) -> Result<Client, ClientError> {
    Client::try_from(read_config(text, elsewhere).await?).map_err(|why| refuse_kubeconfig(&why))
}

/// Like [`from_kubeconfig`], for watches that can be silent for minutes. Instead of a time limit, TCP keepalive detects a dead
/// connection.
pub async fn build_watch_client(text: &[u8], elsewhere: Option<&str>) -> Result<Client, BoxError> {
    let config = read_config(text, elsewhere).await?;
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    tcp.set_keepalive(Some(READ_TIMEOUT / 3));
    tcp.set_keepalive_interval(Some(READ_TIMEOUT / 6));
    tcp.set_keepalive_retries(Some(4));
    // Keepalive does not cover a request that was never acknowledged.
    #[cfg(target_os = "linux")]
    tcp.set_tcp_user_timeout(Some(READ_TIMEOUT));
    let https =
        legacy::Builder::new(TokioExecutor::new()).build(config.rustls_https_connector_with_connector(tcp)?);
    let layers = ServiceBuilder::new().layer(config.base_uri_layer()).option_layer(config.auth_layer()?);
    Ok(Client::new(layers.map_err(BoxError::from).service(https), config.default_namespace))
}

fn refuse_kubeconfig(why: &dyn std::error::Error) -> ClientError {
    ClientError::NotAKubeconfig(super::failure::format_error_chain(why))
}

async fn read_config(text: &[u8], elsewhere: Option<&str>) -> Result<Config, ClientError> {
    let text = std::str::from_utf8(text).map_err(|why| refuse_kubeconfig(&why))?;
    let kubeconfig = Kubeconfig::from_yaml(text).map_err(|why| refuse_kubeconfig(&why))?;
    let context = kubeconfig.current_context.as_ref().ok_or(ClientError::Lacks("current-context"))?;
    let context = kubeconfig.contexts.iter().find(|named| named.name == *context);
    let context = context
        .and_then(|named| named.context.as_ref())
        .ok_or(ClientError::Lacks("entry for its current context"))?;
    let cluster = kubeconfig.clusters.iter().find(|named| named.name == context.cluster);
    let user = kubeconfig.auth_infos.iter().find(|named| Some(&named.name) == context.user.as_ref());
    check_cluster(
        cluster
            .and_then(|named| named.cluster.as_ref())
            .ok_or(ClientError::Lacks("cluster for its current context"))?,
    )?;
    check_user(
        user.and_then(|named| named.auth_info.as_ref())
            .ok_or(ClientError::Lacks("user for its current context"))?,
    )?;

    let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
    let mut config = config.map_err(|why| refuse_kubeconfig(&why))?;
    if let Some(server) = elsewhere {
        config.cluster_url = server.parse().map_err(|why| refuse_kubeconfig(&why))?;
    }
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(READ_TIMEOUT);
    // $HTTPS_PROXY is for the internet; machines are contacted directly, as over SSH.
    config.proxy_url = None;
    // Otherwise the client would immediately retry an eviction that a budget refuses.
    config.default_retry = false;
    Ok(config)
}

fn check_cluster(cluster: &Cluster) -> Result<(), ClientError> {
    let server = cluster.server.as_deref().ok_or(ClientError::Lacks("server"))?;
    if !server.starts_with("https://") {
        return Err(ClientError::Unused("a server without https"));
    }
    if cluster.insecure_skip_tls_verify == Some(true) {
        return Err(ClientError::Unused("insecure-skip-tls-verify"));
    }
    if cluster.proxy_url.is_some() {
        return Err(ClientError::Unused("proxy-url"));
    }
    match cluster.certificate_authority_data {
        Some(_) => Ok(()),
        None => Err(ClientError::Lacks("certificate-authority-data")),
    }
}

fn check_user(user: &AuthInfo) -> Result<(), ClientError> {
    let unused = [
        (user.exec.is_some(), "exec"),
        (user.auth_provider.is_some(), "auth-provider"),
        (user.token_file.is_some(), "tokenFile"),
        (user.client_certificate.is_some(), "client-certificate"),
        (user.client_key.is_some(), "client-key"),
        (user.impersonate.is_some(), "as"),
    ];
    if let Some((_, what)) = unused.iter().find(|(is_there, _)| *is_there) {
        return Err(ClientError::Unused(what));
    }
    let has_certificate = user.client_certificate_data.is_some() && user.client_key_data.is_some();
    if has_certificate || user.token.is_some() {
        Ok(())
    } else {
        Err(ClientError::Lacks("client certificate"))
    }
}
