//! Imports the k3s flags of each machine. A flag becomes a setting of the cluster or of the machine, or is dropped if nix8s sets
//! the flag itself.

use serde_json::json;

use super::draft::Draft;
use super::note::Why;
use super::secret::is_secret;
use super::source::Part;
use crate::model::distribution::k3s::flags;
use crate::model::distribution::k3s::flags::Flag;

/// Flags that stay with their machine, even if the cluster has only one machine.
const PER_MACHINE_FLAGS: &[&str] = &[
    "advertise-address",
    "bind-address",
    "flannel-iface",
    "node-external-dns",
    "node-external-ip",
    "node-internal-dns",
];

/// Flags that become settings of the cluster.
const CLUSTER_FLAGS: &[(&str, &[&str])] = &[
    ("cluster-cidr", &["network", "podCidr"]),
    ("cluster-dns", &["network", "clusterDns"]),
    ("cluster-domain", &["clusterDomain"]),
    ("service-cidr", &["network", "serviceCidr"]),
];

/// Flags that become list settings of the cluster. The values of all servers are merged.
const LIST_FLAGS: &[(&str, &[&str])] =
    &[("disable", &["k3s", "disable"]), ("tls-san", &["k3s", "apiServerAddresses"])];

/// A machine, and its flags.
#[derive(Debug)]
pub struct Machine {
    /// The machine's key in the imported document.
    pub key: String,
    /// `control-plane` or `worker`.
    pub role: &'static str,
    /// The machine's flags, except the flags that became machine settings.
    pub flags: Vec<Flag>,
}

/// Takes the flags of a machine, as a string or as a list. An item may contain several arguments: NixOS joins
/// them with spaces.
pub fn take_flags(part: &mut Part<'_>, path: &[&str]) -> Vec<Flag> {
    let texts = match part.take_text(path) {
        Some(text) => vec![text],
        None => part.take_texts(path).into_iter().map(|(_, text)| text).collect(),
    };
    let words: Vec<String> = texts.iter().flat_map(|text| split_words(text)).collect();
    let (flags, others) = flags::parse_arguments(words.iter().map(String::as_str));
    if !others.is_empty() {
        let message =
            format!("{} is neither a flag nor a flag's value, and is not imported", others.join(" "));
        part.add_note(Why::Left, path, message, "add the intended flag to the cluster's k3s.extraArgs");
    }
    flags
}

/// The words of a command line, without their quotes.
fn split_words(text: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    for c in text.chars() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, c) if c.is_whitespace() => words.extend(word.take()),
            (_, c) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// Imports the flags that become settings of one machine, and returns the remaining flags.
pub fn import_machine_flags(
    flags: Vec<Flag>,
    own: &[&str],
    part: &mut Part<'_>,
    draft: &mut Draft,
) -> Vec<Flag> {
    const AT: &[&str] = &["services", "k3s", "extraFlags"];
    let (mut left, mut managed) = (Vec::new(), Vec::new());
    let address = find_node_ip(&flags);
    for flag in flags {
        let value = flag.value.as_deref().unwrap_or_default();
        match &*flag.name {
            "node-ip" => managed.push(format!("--node-ip={value}")),
            "advertise-address" if address.as_deref() == Some(value) => managed.push(flag.to_string()),
            "node-label" => {
                for label in value.split(',') {
                    let (key, value) = label.split_once('=').unwrap_or((label, ""));
                    draft.put(&[own, &["kubernetes", "labels", key]].concat(), value);
                }
            }
            "node-taint" => {
                for taint in value.split(',') {
                    draft.push(&[own, &["kubernetes", "taints"]].concat(), taint.into());
                }
            }
            name if flags::find_refusal(name).is_some() => {
                // The value may be a secret.
                let why = flags::find_refusal(name).unwrap_or_default();
                part.add_note(Why::Left, AT, format!("--{name} is left out: {why}"), "nothing to do");
            }
            name if is_secret(name, value) => {
                let message = format!("--{name} is a secret in clear text; its value was not imported");
                part.add_note(
                    Why::Secret,
                    AT,
                    message,
                    "store the secret in a file on the machine, and pass the file's path",
                );
            }
            _ => left.push(flag),
        }
    }
    if !managed.is_empty() {
        let message = format!("{} is left out: nix8s sets it from each machine's ip", managed.join(" "));
        part.add_note(Why::Left, AT, message, "nothing to do");
    }
    left
}

/// The machine's address in the cluster, according to its flags.
pub fn find_node_ip(flags: &[Flag]) -> Option<String> {
    let flag = flags.iter().find(|flag| flag.name == "node-ip")?;
    flag.value.as_deref()?.split(',').next().map(str::to_owned)
}

/// Imports the flags that all machines of a role share as settings of the cluster. The other flags stay with their machines.
pub fn import_shared_flags(machines: &[Machine], cluster: &[&str], all: &mut Part<'_>, draft: &mut Draft) {
    for role in ["control-plane", "worker"] {
        let of: Vec<&Machine> = machines.iter().filter(|machine| machine.role == role).collect();
        let Some(first) = of.first() else { continue };
        let is_shared = |flag: &Flag| {
            !PER_MACHINE_FLAGS.contains(&&*flag.name) && of.iter().all(|machine| machine.flags.contains(flag))
        };
        let mut arguments = Vec::new();
        for flag in first.flags.iter().filter(|flag| is_shared(flag) && !is_setting(flag)) {
            arguments.push(flag.to_string());
        }
        if !arguments.is_empty() {
            draft.put(&[cluster, &["k3s", "extraArgs", role]].concat(), json!(arguments));
        }
        for machine in &of {
            let mut rest = Vec::new();
            for flag in &machine.flags {
                match find_setting(flag) {
                    Some((to, is_list)) => put_cluster_setting(flag, &[cluster, to].concat(), is_list, draft),
                    None if is_shared(flag) => {}
                    None => rest.push(flag.to_string()),
                }
            }
            if rest.is_empty() {
                continue;
            }
            let message = format!(
                "{} is set only on this machine, and is imported for this machine only",
                rest.join(" ")
            );
            let help = "see nixos.services.k3s.extraFlags of the member";
            all.add_note(Why::Changed, &[&machine.key, "services", "k3s", "extraFlags"], message, help);
            let at = ["members", &machine.key, "nixos", "services", "k3s", "extraFlags"];
            draft.put(&[cluster, &at].concat(), json!(rest));
        }
    }
}

fn find_setting(flag: &Flag) -> Option<(&'static [&'static str], bool)> {
    let find = |table: &[(&str, &'static [&'static str])]| {
        table.iter().find(|(name, _)| *name == flag.name).map(|(_, to)| *to)
    };
    flag.value.as_ref()?;
    find(CLUSTER_FLAGS).map(|to| (to, false)).or_else(|| find(LIST_FLAGS).map(|to| (to, true)))
}

fn is_setting(flag: &Flag) -> bool {
    find_setting(flag).is_some()
}

fn put_cluster_setting(flag: &Flag, at: &[&str], is_list: bool, draft: &mut Draft) {
    let value = flag.value.as_deref().unwrap_or_default();
    if !is_list {
        return draft.put(at, value);
    }
    for item in value.split(',') {
        let is_there =
            draft.get(at).and_then(|list| list.as_array()).is_some_and(|list| list.contains(&json!(item)));
        if !is_there {
            draft.push(at, item.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_split_as_systemd_does() {
        assert_eq!(
            split_words(r#"--disable servicelb  --x="a b" 'c d'"#),
            ["--disable", "servicelb", "--x=a b", "c d"]
        );
        assert!(split_words("  ").is_empty());
    }
}
