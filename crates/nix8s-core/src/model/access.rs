//! How the machines of a cluster reach container registries.

use std::collections::BTreeMap;

use serde::Serialize;

/// `registries`, `proxy` and `extraImages` of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ImageAccess {
    /// The configured registries, by their names in images. `*` names all other registries.
    pub registries: BTreeMap<String, Registry>,
    /// Whether the machines use an HTTP proxy.
    pub has_proxy: bool,
    /// The images that the cluster needs in addition to those that nix8s finds.
    pub extra_images: Vec<String>,
}

/// An entry of `registries`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Registry {
    /// The URL of the first mirror, to which the login and the CA belong.
    pub mirror: Option<String>,
    /// The user name, and the password with unresolved references to secrets.
    pub login: Option<(String, String)>,
    /// The PEM certificate of a private certificate authority.
    pub ca: Option<String>,
}

impl ImageAccess {
    /// Whether nothing is configured.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the systems have health checks for a registry or a proxy.
    pub fn has_health_checks(&self) -> bool {
        self.has_proxy || !self.registries.is_empty()
    }

    /// The settings that containerd uses for the images of a registry.
    pub fn find_registry(&self, name: &str) -> Option<&Registry> {
        self.registries.get(name).or_else(|| self.registries.get("*"))
    }
}
