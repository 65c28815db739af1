//! Issues a kubeconfig with a short-lived client certificate for a named user. The private key is created on this computer,
//! and the cluster signs the certificate through its API, so the audit log records who was given access.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::tool::kubectl;
use nix8s_core::tool::last_lines;
use nix8s_engine::kubeconfig;
use nix8s_engine::world::World;
use nix8s_node::certificate::request::create_request;
use serde_json::json;

use crate::catch_up;
use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::kubeconfig::fetch_kubeconfig;

/// The API server refuses a shorter lifetime.
const LIFETIME_MIN: Duration = Duration::from_secs(600);

/// Kubernetes cannot revoke a certificate, and its signer issues certificates for a year at most.
const LIFETIME_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// The person who gets a credential.
pub struct User<'a> {
    pub name: &'a str,
    pub groups: &'a [String],
    pub lifetime: Duration,
}

/// Returns the kubeconfig of a user.
pub fn issue_kubeconfig(cx: &Cx<'_>, cluster: &Arc<Cluster>, user: &User<'_>) -> Result<String, CliError> {
    ensure_user_is_ordinary(user)?;
    OpenCluster::open(cx, cluster)?.read(async |world| request_kubeconfig(world, user).await)
}

async fn request_kubeconfig(world: &World, user: &User<'_>) -> Result<String, CliError> {
    let admin = fetch_kubeconfig(world).await?;
    let doing = format!("could not issue a certificate for {}", user.name);
    let mut failures = Vec::new();
    for machine in catch_up::list_control_planes(world)? {
        // Each attempt has its own key, because the name of the request comes from its content.
        let (request, key) = create_request(user.name, user.groups)
            .map_err(|error| CliError::new(ErrorKind::Computer, &doing).because(error))?;
        match sign_request(world, machine, &request, user.lifetime).await {
            Ok(certificate) => {
                let login = json!({ "client-certificate-data": certificate, "client-key-data": BASE64_STANDARD.encode(key.expose()) });
                return kubeconfig::replace_user(&admin, user.name, &login)
                    .map_err(|error| CliError::new(ErrorKind::MachineFailed, doing).because(error));
            }
            Err(why) => failures.push(format!("{}: {why}", machine.name)),
        }
    }
    let hint = "The API server and the controller manager must be running: see `nix8s status`.";
    Err(CliError::new(ErrorKind::MachineFailed, doing).with_output(failures).hint(hint))
}

fn ensure_user_is_ordinary(user: &User<'_>) -> Result<(), CliError> {
    if !(LIFETIME_MIN..=LIFETIME_MAX).contains(&user.lifetime) {
        return Err(CliError::new(ErrorKind::Usage, "--ttl must be between 10m and 365d"));
    }
    for name in user.groups.iter().map(String::as_str).chain([user.name]) {
        if name.trim().is_empty() || name.chars().any(char::is_control) {
            return Err(CliError::new(
                ErrorKind::Usage,
                format!("{name:?} is not a valid user or group name"),
            ));
        }
        if name.starts_with("system:") {
            let hint = "Choose another name, and grant permissions with a role binding. To revoke the \
                 permissions, delete the binding.";
            return Err(CliError::new(ErrorKind::Usage, format!("{name} is reserved for Kubernetes itself"))
                .hint(hint));
        }
    }
    Ok(())
}

/// Returns the certificate in base64, or why this control plane could not get it.
async fn sign_request(
    world: &World,
    via: &Machine,
    request: &str,
    lifetime: Duration,
) -> Result<String, String> {
    let mut stdout = String::new();
    for command in kubectl::sign_client_certificate(via, world.cluster.distribution, request, lifetime) {
        let output = world.exec(&command).await.map_err(|error| error.to_string())?;
        if output.status != 0 {
            return Err(last_lines(&output.stderr));
        }
        stdout = output.stdout;
    }
    Ok(stdout.trim().to_owned())
}
