//! Generates Terraform files for providers whose machines need no other resources.

use std::collections::BTreeSet;

use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use crate::model::VmSettings;
use crate::value::redacted::reference::has_reference;

/// A Terraform provider, and how its resources describe a machine.
#[derive(Debug)]
pub struct Cloud {
    /// The provider's name in `provisioning.terraform.provider`.
    pub name: &'static str,
    source: &'static str,
    version: &'static str,
    /// The resource type of a machine.
    resource: &'static str,
    /// The resource's attribute with the IP address.
    ip: &'static str,
    /// Aliases of settings: the name in other tools, and the name in this provider.
    renamed: &'static [(&'static str, &'static str)],
    /// Settings that are blocks of Terraform, which cannot be written as values.
    blocks: &'static [&'static str],
    /// Values of a block that are written even if the user sets none: the block, the key, and the value for Terraform.
    always: &'static [(&'static str, &'static str, &'static str)],
    /// The system that a machine boots before NixOS is installed on it.
    image: &'static str,
    /// The attributes for `ignore_changes`. They matter only until NixOS is installed, and a change would replace the machine.
    once: &'static [&'static str],
}

/// The providers for which nix8s generates Terraform files.
pub const CLOUDS: &[Cloud] = &[Cloud {
    name: "hcloud",
    source: "hetznercloud/hcloud",
    version: "~> 1.45",
    resource: "hcloud_server",
    ip: "ipv4_address",
    renamed: &[("instance_type", "server_type"), ("region", "location")],
    blocks: &["network", "public_net"],
    // Without `alias_ips`, Terraform 1.4 and later detach the network at each apply (documentation of hcloud_server).
    always: &[("network", "alias_ips", "[]")],
    image: "debian-12",
    once: &["image", "ssh_keys", "user_data"],
}];

/// The provider with this name.
pub fn find_cloud(name: &str) -> Option<&'static Cloud> {
    CLOUDS.iter().find(|cloud| cloud.name == name)
}

/// Whether a server has no public IPv4 address. nix8s then uses the server's address in its private network.
pub fn is_private_server(settings: &VmSettings) -> bool {
    settings.get("public_net").is_some_and(|block| block.get(0).unwrap_or(block)["ipv4_enabled"] == false)
}

impl Cloud {
    /// Translates a machine's settings to this provider's names, and adds the default image.
    pub fn translate_settings(&self, settings: &VmSettings) -> VmSettings {
        let today = |key: &String| {
            let renamed = self.renamed.iter().find(|(other, _)| other == key);
            renamed.map_or_else(|| key.clone(), |(_, own)| (*own).to_owned())
        };
        let mut settings: VmSettings =
            settings.iter().map(|(key, value)| (today(key), value.clone())).collect();
        settings.entry("image").or_insert_with(|| self.image.into());
        settings
    }

    /// Renders `main.tf.json` for machines with these settings. The file does not list the machines: they are passed in a
    /// variable.
    pub fn render_main_file<'s>(
        &self,
        backend: Option<&Value>,
        machines: impl Iterator<Item = &'s VmSettings>,
    ) -> String {
        let mut machine = Map::from_iter([
            ("for_each".to_owned(), json!("${var.machines}")),
            ("name".to_owned(), json!("${each.key}")),
            ("user_data".to_owned(), json!("${var.user_data[each.key]}")),
            ("lifecycle".to_owned(), json!({ "ignore_changes": self.once })),
        ]);
        let mut blocks = Map::new();
        let machines: Vec<&VmSettings> = machines.collect();
        let keys: BTreeSet<&String> = machines.iter().flat_map(|settings| settings.keys()).collect();
        for key in keys.into_iter().filter(|key| !BUILT_IN_ATTRIBUTES.contains(&key.as_str())) {
            match self.blocks.contains(&key.as_str()) {
                true => blocks.insert(key.clone(), self.render_dynamic_block(key, &machines)),
                false => machine.insert(key.clone(), json!(format!("${{try(each.value.{key}, null)}}"))),
            };
        }
        if !blocks.is_empty() {
            machine.insert("dynamic".to_owned(), blocks.into());
        }
        let Self { name, source, version, resource, ip, .. } = self;
        let mut terraform =
            json!({ "required_providers": { *name: { "source": source, "version": version } } });
        if let Some((kind, settings)) = backend.and_then(split_backend) {
            terraform["backend"] = json!({ kind: settings });
        }
        let address = match machines.iter().copied().any(is_private_server) {
            true => format!("coalesce(it.{ip}, try(tolist(it.network)[0].ip, null))"),
            false => format!("it.{ip}"),
        };
        let addresses = format!("${{{{for name, it in {resource}.machine : name => {{ ip = {address} }}}}}}");
        let file = json!({
            "//": "Written by nix8s, and written again before each use.",
            "terraform": terraform,
            "variable": {
                "cluster": { "type": "string" },
                "machines": { "type": "any" },
                "user_data": { "type": "map(string)", "sensitive": true },
            },
            "resource": { *resource: { "machine": machine } },
            "output": { "machines": { "value": addresses } },
        });
        serde_json::to_string_pretty(&file).expect("strings")
    }

    /// Renders a `dynamic` block, which expands to one block for each value of the setting: a single object, or a list of objects.
    fn render_dynamic_block(&self, key: &str, machines: &[&VmSettings]) -> Value {
        let values = machines.iter().filter_map(|settings| settings.get(key));
        let each =
            values.flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
        let keys =
            each.filter_map(Value::as_object).flat_map(Map::keys).map(|inner| (inner.as_str(), "null"));
        let always =
            self.always.iter().filter(|(of, ..)| *of == key).map(|(_, inner, value)| (*inner, *value));
        let content: Map<String, Value> = keys
            .chain(always)
            .map(|(inner, value)| {
                (inner.to_owned(), json!(format!("${{try({key}.value.{inner}, {value})}}")))
            })
            .collect();
        json!({ "for_each": format!("${{try(flatten([each.value.{key}]), [])}}"), "content": content })
    }
}

/// The attributes that nix8s passes for every machine, in addition to the machine's settings.
const BUILT_IN_ATTRIBUTES: &[&str] = &["ip", "name", "role"];

/// The arguments that nix8s reserves for itself, and that no setting may override.
pub const RESERVED_ARGUMENTS: &[&str] =
    &["user_data", "lifecycle", "for_each", "count", "provider", "depends_on", "connection", "provisioner"];

/// The kind of a backend and its settings. Settings that refer to secrets are passed in the environment instead.
fn split_backend(backend: &Value) -> Option<(&str, Value)> {
    let settings = backend.as_object()?;
    let rest: Map<String, Value> = settings
        .iter()
        .filter(|(key, value)| *key != "type" && !value.as_str().is_some_and(has_reference))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    Some((settings.get("type")?.as_str()?, rest.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_network_of_hetzner_stays_attached() {
        let settings: VmSettings =
            serde_json::from_value(json!({ "server_type": "cx33", "network": { "network_id": 4711 } }))
                .unwrap();
        let file: Value =
            serde_json::from_str(&CLOUDS[0].render_main_file(None, [&settings].into_iter())).unwrap();
        let content = &file["resource"]["hcloud_server"]["machine"]["dynamic"]["network"]["content"];
        let wanted = json!({
            "network_id": "${try(network.value.network_id, null)}",
            "alias_ips": "${try(network.value.alias_ips, [])}",
        });
        assert_eq!(*content, wanted);
    }

    #[test]
    fn a_server_without_a_public_address_is_reached_in_its_private_network() {
        let read_output = |settings| {
            let settings: VmSettings = serde_json::from_value(settings).unwrap();
            let file: Value =
                serde_json::from_str(&CLOUDS[0].render_main_file(None, [&settings].into_iter())).unwrap();
            file["output"]["machines"]["value"].to_string()
        };
        assert!(
            read_output(json!({ "public_net": { "ipv4_enabled": false } }))
                .contains("tolist(it.network)[0].ip")
        );
        assert!(
            read_output(json!({ "public_net": { "ipv6_enabled": false } }))
                .contains("ip = it.ipv4_address }")
        );
    }
}
