//! Imports a `clusterConfig` of cozystack-bootstrap (kubeadm): one cluster, its node configurations, and
//! machines inside provisioners.

mod machine;
mod names;
mod options;
mod provisioner;
mod script;

use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::draft::Draft;
use super::note::Why;
use super::source::Part;
use super::source::Source;
use names::Names;

/// A setting whose value is imported unchanged: its old path, and its new path below the cluster.
type Move = (&'static [&'static str], &'static [&'static str]);

const CLUSTER_MOVES: &[Move] = &[
    (&["domain"], &["domain"]),
    (&["kubernetes", "version"], &["version"]),
    (&["kubernetes", "podCidr"], &["network", "podCidr"]),
    (&["kubernetes", "serviceCidr"], &["network", "serviceCidr"]),
    (&["kubernetes", "pki", "external"], &["pki", "external"]),
    (&["kubernetes", "pki", "caCert"], &["pki", "caCert"]),
    (&["kubernetes", "pki", "caKey"], &["pki", "caKey"]),
    (&["cozystack", "version"], &["cozystack", "version"]),
    (&["cozystack", "host"], &["cozystack", "host"]),
    (&["cozystack", "variant"], &["cozystack", "variant"]),
    (&["cozystack", "maxPods"], &["cozystack", "maxPods"]),
    (&["reconciler", "update", "strategy"], &["upgrade", "strategy"]),
    (&["reconciler", "update", "maxUnavailable"], &["upgrade", "maxUnavailable"]),
    (&["reconciler", "update", "healthCheck", "retries"], &["gates", "retries"]),
];

/// The state of an import.
struct Import<'d> {
    draft: &'d mut Draft,
    /// The cluster's name.
    cluster: String,
    /// Node configurations and their new names.
    templates: Names,
    /// Machines and their new names.
    machines: Names,
    /// Names of scripts that were imported.
    scripts: Vec<String>,
    /// How many hooks have become scripts. Hooks have no names, so this count is used to name their scripts.
    hooks: usize,
    /// Whether there is a note about static addresses, which applies to all machines.
    has_noted_dhcp: bool,
}

impl Import<'_> {
    fn set_in_cluster(&mut self, path: &[&str], value: impl Into<Value>) {
        let at = [&["clusters", self.cluster.as_str()], path].concat();
        self.draft.put(&at, value);
    }

    fn set_in_member(&mut self, machine: &str, path: &[&str], value: impl Into<Value>) {
        self.set_in_cluster(&[&["members", machine], path].concat(), value);
    }
}

/// Imports a `clusterConfig`, or a document that contains one.
pub fn import_cluster_config(source: &mut Source, draft: &mut Draft) {
    let inside = source.root_part().peek(&["clusterConfig"]).is_some();
    let mut all = source.root_part();
    let mut part = all.below(if inside { &["clusterConfig"] } else { &[] });
    let cluster = import_name(&mut part);
    let templates = names::collect_key_names(&mut part, &["nodeConfigurations"]);
    let machines = names::collect_machine_names(&mut part);
    let scripts = script::list_script_names(&part);
    let mut cx = Import { draft, cluster, templates, machines, scripts, hooks: 0, has_noted_dhcp: false };
    import_cluster_settings(&mut part, &mut cx);
    import_ha(&mut part, &mut cx);
    import_reconciler(&mut part, &mut cx);
    for key in part.below(&["nodeConfigurations"]).keys() {
        machine::import_template(&mut part.below(&["nodeConfigurations", &key]), &key, &mut cx);
    }
    provisioner::import_provisioners(&mut part, &mut cx);
    options::import_options(&mut part, &mut cx);
    // cozystack-bootstrap has no keys for features such as the WireGuard mesh.
    if let Some(settings) = part.take_value(&["nix8s"]) {
        cx.set_in_cluster(&[], settings);
    }
    script::import_hooks(&mut part, &mut cx);
    script::import_bootstrap(&mut part, &mut cx);
}

fn import_name(part: &mut Part<'_>) -> String {
    match part.take_text(&["name"]) {
        Some(name) => {
            let today = names::to_dns_label(&name);
            if today != name {
                let message = format!("{name:?} is not a DNS label, so the cluster is renamed to {today}");
                part.add_note(
                    Why::Changed,
                    &["name"],
                    message,
                    "if you want another name, change it before the first apply",
                );
            }
            today
        }
        None => {
            let help = "rename clusters.cluster before the first apply";
            part.add_note(
                Why::Missing,
                &["name"],
                "the cluster has no name, so nix8s names it `cluster`",
                help,
            );
            "cluster".to_owned()
        }
    }
}

fn import_cluster_settings(part: &mut Part<'_>, cx: &mut Import<'_>) {
    cx.set_in_cluster(&["distribution"], "kubeadm");
    if part.peek(&["cozystack"]).is_some() {
        let enable = part.take_bool(&["cozystack", "enable"]).unwrap_or(true);
        cx.set_in_cluster(&["cozystack", "enable"], enable);
    }
    for (from, to) in CLUSTER_MOVES {
        if let Some(value) = part.take_value(from) {
            cx.set_in_cluster(to, value);
        }
    }
    for (key, today) in [("podCIDR", "podCidr"), ("serviceCIDR", "serviceCidr"), ("joinCIDR", "joinCidr")] {
        for key in [key, today] {
            if let Some(value) = part.take_value(&["cozystack", "network", key]) {
                cx.set_in_cluster(&["cozystack", "network", today], value);
            }
        }
    }
}

/// Imports the high-availability settings. cozystack-bootstrap uses kube-vip as its load balancer.
fn import_ha(part: &mut Part<'_>, cx: &mut Import<'_>) {
    const AT: &[&str] = &["ha", "loadBalancer"];
    let enabled = part.take_bool(&["ha", "enabled"]).or_else(|| part.take_bool(&["ha", "enable"]));
    if enabled == Some(false) {
        cx.set_in_cluster(&["ha", "mode"], "none");
        for key in part.below(AT).keys() {
            let help = "to enable high availability, remove `ha.mode: none` and set ha.vip";
            part.below(AT).discard_with_note(&[&key], "has no effect: ha.enabled is false", help);
        }
        return;
    }
    if enabled == Some(true) {
        cx.set_in_cluster(&["ha", "mode"], "kube-vip");
    }
    for key in ["vip", "interface"] {
        if let Some(value) = part.below(AT).take_value(&[key]) {
            cx.set_in_cluster(&["ha", key], value);
        }
    }
    if enabled == Some(true) && cx.draft.get(&["clusters", &cx.cluster, "ha", "vip"]).is_none() {
        let help = "set ha.vip to a free address in the machines' network";
        part.add_note(
            Why::Missing,
            &["ha", "loadBalancer", "vip"],
            "high availability needs a virtual IP",
            help,
        );
    }
}

fn import_reconciler(part: &mut Part<'_>, cx: &mut Import<'_>) {
    for key in ["interval", "timeout"] {
        if let Some(value) = take_duration(part, &["reconciler", key]) {
            cx.draft.put(&["reconciler", key], value);
        }
    }
    if let Some(wait) = take_duration(part, &["reconciler", "update", "healthCheck", "wait"]) {
        cx.set_in_cluster(&["gates", "soak"], wait);
    }
    let boots = part.peek(&["provisioners", "pxe"]).is_some();
    let mut discovery = part.below(&["reconciler", "discovery"]);
    if !boots {
        for key in discovery.keys() {
            let help =
                "discovery finds machines that boot over the network: configure provisioning.pxe first";
            discovery.discard_with_note(&[&key], "has no effect without network boot", help);
        }
        return;
    }
    if let Some(ttl) = take_duration(&mut discovery, &["ttl"]) {
        cx.draft.put(&["provisioning", "pxe", "discovery", "ttl"], ttl);
    }
    import_discovery_rules(&mut discovery, cx);
}

/// Imports the rules that choose a template by hardware. The nested conditions of each rule are flattened into one map.
fn import_discovery_rules(discovery: &mut Part<'_>, cx: &mut Import<'_>) {
    const AT: &[&str] = &["autoConfiguration", "rules"];
    for (index, rule) in discovery.take_items(AT).into_iter().enumerate() {
        let item = format!("rules[{index}]");
        discovery.below(&["autoConfiguration"]).put_back(&item, rule);
        let mut rule = discovery.below(&["autoConfiguration", &item]);
        let Some(assign) = rule.take_text(&["assign"]) else { continue };
        let Some(template) = cx.templates.find_new_name(&assign).map(str::to_owned) else {
            let message = format!("the rule is left out: the node configuration {assign} does not exist");
            rule.add_note(
                Why::Left,
                &[],
                message,
                "add the rule again with the name of a template under `nodes`",
            );
            rule.take(&["match"]);
            continue;
        };
        let mut found = match rule.take_value(&["match", "hardware"]) {
            Some(Value::Object(conditions)) => conditions,
            Some(_) => {
                let help = "write the conditions as a map, such as memoryGb: \">= 64\"";
                rule.add_note(Why::Left, &["match", "hardware"], "is not a map of conditions", help);
                Map::new()
            }
            None => Map::new(),
        };
        for key in rule.below(&["match"]).keys() {
            if let Some(value) = rule.take_value(&["match", &key]) {
                found.insert(key, value);
            }
        }
        let rules = &["provisioning", "pxe", "discovery", "rules"];
        cx.draft.push(rules, json!({ "match": found, "assign": template }));
    }
}

/// Takes a duration from the source: either a number of seconds, or a duration in nix8s's format.
fn take_duration(part: &mut Part<'_>, path: &[&str]) -> Option<Value> {
    match part.peek(path)?.integer() {
        Some(seconds) => {
            part.take(path);
            Some(format!("{seconds}s").into())
        }
        None => part.take_value(path),
    }
}
