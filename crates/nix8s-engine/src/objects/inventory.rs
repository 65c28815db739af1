//! Inventories, which are stored in the cluster: one Secret for each set of objects.

use std::collections::BTreeMap;
use std::io::BufReader;
use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use futures_util::StreamExt;
use futures_util::TryStreamExt;
use futures_util::stream;
use nix8s_core::objects::FieldManager;
use nix8s_core::objects::INVENTORY_PREFIX;
use nix8s_core::objects::Inventory;
use serde_json::Value;
use serde_json::json;

use super::REQUESTS_AT_ONCE;
use crate::port::ApplyOptions;
use crate::port::KubeError;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// The key in the Secret's data.
const DATA_KEY: &str = "inventory";

/// The size in bytes from which an inventory is compressed. A Secret holds at most 1 MiB, which 6,000 objects would fill.
const COMPRESSION_THRESHOLD_BYTES: usize = 256 * 1024;

/// The first bytes of compressed data.
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Every inventory, by the name of its set.
pub async fn read_inventories(world: &World) -> Result<BTreeMap<String, Inventory>, KubeError> {
    let id = Inventory::secret_id("");
    let owned = world.ports.kube.objects().list_owned_digests(&id.kind, id.namespace.as_deref());
    let names = world.call_api(API_REQUEST_TIMEOUT, owned).await?.into_keys();
    let sets = names.filter_map(|name| name.strip_prefix(INVENTORY_PREFIX).map(str::to_owned));
    let with_name = |set: String| async move {
        Ok::<_, KubeError>(read_inventory(world, &set).await?.map(|inventory| (set, inventory)))
    };
    let all: Vec<_> = stream::iter(sets).map(with_name).buffered(REQUESTS_AT_ONCE).try_collect().await?;
    Ok(all.into_iter().flatten().collect())
}

/// The inventory of a set, if there is one.
pub async fn read_inventory(world: &World, set: &str) -> Result<Option<Inventory>, KubeError> {
    let id = Inventory::secret_id(set);
    let Some(secret) = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.objects().get(&id)).await? else {
        return Ok(None);
    };
    let bytes = secret["data"][DATA_KEY].as_str().and_then(|text| STANDARD.decode(text).ok());
    let read = bytes.and_then(|bytes| decode_inventory(&bytes));
    let message = || {
        format!(
            "{id} no longer lists the objects that nix8s has applied, because another program has changed it: restore or delete the Secret"
        )
    };
    read.map(Some).ok_or_else(|| KubeError::Refused { message: message() })
}

/// Saves the inventory of a set; `None` deletes it.
pub async fn store_inventory(
    world: &World,
    set: &str,
    inventory: Option<&Inventory>,
) -> Result<(), KubeError> {
    let (objects, id) = (world.ports.kube.objects(), Inventory::secret_id(set));
    let Some(inventory) = inventory else {
        let Some(there) = world.call_api(API_REQUEST_TIMEOUT, objects.get(&id)).await? else { return Ok(()) };
        let uid = there["metadata"]["uid"].as_str().unwrap_or_default();
        return world.call_api(API_REQUEST_TIMEOUT, objects.delete(&id, uid)).await;
    };
    let secret: Value = json!({
        "apiVersion": id.kind.api_version,
        "kind": id.kind.kind,
        "type": "nix8s.io/inventory",
        "metadata": { "name": id.name, "namespace": id.namespace },
        "data": { DATA_KEY: STANDARD.encode(encode_inventory(inventory)) },
    });
    let how = ApplyOptions { is_dry_run: false, takes_over: true, manager: FieldManager::Nix8s };
    world.call_api(API_REQUEST_TIMEOUT, objects.apply(&secret, how)).await.map(drop)
}

fn encode_inventory(inventory: &Inventory) -> Vec<u8> {
    let text = serde_json::to_vec(inventory).expect("plain data");
    if text.len() < COMPRESSION_THRESHOLD_BYTES {
        return text;
    }
    let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
    compressed.write_all(&text).and_then(|()| compressed.finish()).expect("memory takes everything")
}

fn decode_inventory(bytes: &[u8]) -> Option<Inventory> {
    match bytes.starts_with(&GZIP_MAGIC) {
        true => serde_json::from_reader(BufReader::new(GzDecoder::new(bytes))).ok(),
        false => serde_json::from_slice(bytes).ok(),
    }
}

#[cfg(test)]
mod tests {
    use nix8s_core::objects::AppliedObject;
    use nix8s_core::value::digest;

    use super::*;

    #[test]
    fn ten_thousand_objects_fit_into_a_secret() {
        let applied = |number: u32| {
            let digests =
                (digest::short_sha256(&number.to_be_bytes()), digest::short_sha256(&number.to_le_bytes()));
            AppliedObject {
                id: Inventory::secret_id(&number.to_string()),
                digests: Some(digests),
                has_secrets: false,
            }
        };
        let inventory = Inventory { objects: (0..10_000).map(applied).collect(), ..Inventory::default() };
        let bytes = encode_inventory(&inventory);
        assert!(bytes.len() < 512 * 1024, "{}", bytes.len());
        assert_eq!(decode_inventory(&bytes), Some(inventory));
        assert_eq!(decode_inventory(&bytes[..bytes.len() / 2]), None);
    }
}
