//! `backup`: how often backups are made, where they are stored, how many are kept.

use std::time::Duration;

use serde::Deserialize;
use serde::Deserializer;
use serde::Serialize;
use serde::de::Error;

use super::Destination;

/// `backup` of a cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Backup {
    /// Whether nix8s makes backups automatically: on schedule, before upgrades, and before a control plane is removed.
    #[serde(skip_deserializing)]
    pub is_on: bool,
    /// The interval between backups: a backup is made when the newest backup is this old. `None` means no scheduled backups.
    #[serde(default, deserialize_with = "crate::value::size::duration::some")]
    pub schedule: Option<Duration>,
    /// The interval between checks of the newest backup, counted from the last successful check. `None` means no automatic checks.
    #[serde(default, deserialize_with = "crate::value::size::duration::some")]
    pub check: Option<Duration>,
    /// How many backups are kept at each destination.
    pub keep: u32,
    /// The destinations; if empty, a directory next to the state of the cluster.
    #[serde(default, deserialize_with = "one_or_several")]
    pub to: Vec<Destination>,
    /// The URL of the S3 service (default: Amazon's).
    pub endpoint: Option<String>,
    /// The region of the S3 service.
    pub region: String,
    /// The access key of the S3 service, which may refer to a secret.
    #[serde(rename = "accessKey", alias = "access_key", skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
    /// A reference to the secret key of the S3 service.
    #[serde(rename = "secretKey", alias = "secret_key", skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<String>,
}

/// Deserializes one destination, or a list of them.
fn one_or_several<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Destination>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum OneOrSeveral {
        One(String),
        Several(Vec<String>),
    }
    let texts = match OneOrSeveral::deserialize(from)? {
        OneOrSeveral::One(place) => vec![place],
        OneOrSeveral::Several(places) => places,
    };
    texts.iter().map(|place| place.parse().map_err(D::Error::custom)).collect()
}
