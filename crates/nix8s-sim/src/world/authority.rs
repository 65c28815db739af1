//! Certificate authorities (CAs): which CAs a machine uses, and which machines can therefore talk to each other.

use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use serde::Deserialize;
use serde::Serialize;

use super::World;

/// The CAs of a machine. Each CA is a number, and a cluster begins with 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// The CA that signs the machine's certificates.
    pub signs: u64,
    /// The previous CA, if that CA is still trusted and has cross-signed the current CA.
    pub former: Option<u64>,
}

impl Authority {
    /// Whether the CAs were never rotated.
    pub fn is_original(&self) -> bool {
        *self == Self::default()
    }

    /// Whether two machines accept each other's certificates.
    pub fn accepts(self, other: Self) -> bool {
        self.signs == other.signs || self.former == Some(other.signs) || other.former == Some(self.signs)
    }

    /// The content of `ca.crt`. The number of a CA is a part of its public key; no program verifies the signatures.
    pub fn to_pem(self) -> String {
        let render = |id: u64| {
            format!(
                "-----BEGIN CERTIFICATE-----\n\
                 MIIBRjCB+aADAgECAhQLKerasGf/M73cDrRqWyGsRxo7eDAFBgMrZXAwGTEXMBUG\n\
                 A1UEAwwOa3ViZS1hcGlzZXJ2ZXIwHhcNMjYxMjIwMTE0MzE2WhcNMjcxMjIwMTE0\n\
                 MzE2WjAZMRcwFQYDVQQDDA5rdWJlLWFwaXNlcnZlcjAqMAUGAytlcAMhAD4UzLy6\n\
                 {id:016x}2ArTgXNaJWwkuLI5ByDdo1MwUTAdBgNVHQ4EFgQUX3qeC+zC\n\
                 rfdtly6rDFqUxH9B+tgwHwYDVR0jBBgwFoAUX3qeC+zCrfdtly6rDFqUxH9B+tgw\n\
                 DwYDVR0TAQH/BAUwAwEB/zAFBgMrZXADQQC8eopwZ2YtJFytqkc/OZ2aghz0wFsu\n\
                 jrigLWWZyulP9jxCkaDHuF3Y8TB+rPl6zuFyT5uXW8S2dqM2bbcd54UC\n\
                 -----END CERTIFICATE-----\n"
            )
        };
        let rest = self.former.into_iter().flat_map(|former| [self.signs, former]);
        [self.signs].into_iter().chain(rest).map(render).collect()
    }
}

impl World {
    /// Gives a machine other CAs.
    pub fn set_authority(&mut self, name: &MachineName, authority: Authority) {
        if self.hosts.get(name).is_none_or(|host| host.kube.authority == authority) {
            return;
        }
        self.check_authority_change(name, authority);
        if let Some(host) = self.host_mut(name) {
            host.kube.authority = authority;
        }
    }

    /// Gives a joining machine the CAs that the cluster has published.
    pub fn hand_out_authority(&mut self, name: &MachineName) {
        let published = self.common.etcd.as_ref().map(|etcd| etcd.authority).unwrap_or_default();
        if let Some(host) = self.host_mut(name) {
            host.kube.authority = published;
        }
    }

    /// Loads the CAs and tokens of a starting k3s. A server loads its CAs from the datastore, and an agent loads them from a
    /// running server.
    pub(super) fn load_k3s_credentials(&mut self, name: &MachineName, role: Role) {
        let authority = match role {
            Role::ControlPlane => self.common.etcd.as_ref().map(|etcd| etcd.authority),
            Role::Worker | Role::None => {
                self.voters().1.last().map(|server| self.hosts[server].kube.authority)
            }
        };
        if let Some(authority) = authority {
            self.set_authority(name, authority);
        }
        if let Some(host) = self.host_mut(name) {
            host.kube.has_older_tokens = false;
        }
    }
}
