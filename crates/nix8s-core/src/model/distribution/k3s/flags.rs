//! Flags of k3s: parses a command line, and knows which flags nix8s sets itself.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

/// The table of k3s flags, which the NixOS modules also read.
static FLAG_TABLE: LazyLock<FlagTable> = LazyLock::new(|| {
    let text = include_str!("../../../../../../nix/distributions/k3s/flags.json");
    serde_json::from_str(text).expect("a test reads it")
});

#[derive(Deserialize)]
struct FlagTable {
    /// Short flags and their long names.
    short: BTreeMap<String, String>,
    /// Flags that users may not set, with reasons.
    refused: BTreeMap<String, String>,
    /// The server flags that an agent fetches when it starts.
    #[serde(rename = "fromServers")]
    from_servers: Vec<String>,
}

/// A flag as k3s reads it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flag {
    /// Its name in the configuration file.
    pub name: String,
    /// Its value; `None` if the flag takes none.
    pub value: Option<String>,
}

impl std::fmt::Display for Flag {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.value {
            Some(value) => write!(f, "--{}={value}", self.name),
            None => write!(f, "--{}", self.name),
        }
    }
}

/// Splits a command line into flags and the arguments that belong to no flag. A flag's value follows `=` or is the next argument.
pub fn parse_arguments<'a>(arguments: impl IntoIterator<Item = &'a str>) -> (Vec<Flag>, Vec<&'a str>) {
    let (mut flags, mut others) = (Vec::<Flag>::new(), Vec::new());
    for argument in arguments {
        if let Some(flag) = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')) {
            let (name, value) = match flag.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (flag, None),
            };
            flags.push(Flag { name: expand_short_name(name).to_owned(), value });
        } else if let Some(last) = flags.last_mut().filter(|last| last.value.is_none()) {
            last.value = Some(argument.to_owned());
        } else {
            others.push(argument);
        }
    }
    (flags, others)
}

/// The long name of a flag.
pub fn expand_short_name(name: &str) -> &str {
    FLAG_TABLE.short.get(name).map_or(name, String::as_str)
}

/// The reason why users may not set a flag; `None` if the flag is allowed.
pub fn find_refusal(name: &str) -> Option<&'static str> {
    FLAG_TABLE.refused.get(expand_short_name(name)).map(String::as_str)
}

/// The flags of servers that an agent fetches when it starts.
pub fn list_fetched_by_agents() -> impl Iterator<Item = &'static str> {
    FLAG_TABLE.from_servers.iter().map(String::as_str)
}

/// Whether a flag must be the same on all servers of a cluster.
pub fn is_cluster_wide(name: &str) -> bool {
    let networks = ["cluster-cidr", "cluster-dns", "cluster-domain", "service-cidr"];
    networks
        .into_iter()
        .chain(["disable", "secrets-encryption"])
        .chain(list_fetched_by_agents())
        .any(|flag| flag == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_as_k3s_reads_them() {
        let line =
            ["--disable", "traefik", "--node-ip=10.0.0.1", "-t", "x", "--cluster-init", "--v=2", "stray"];
        let (flags, others) = parse_arguments(line);
        let shown: Vec<String> = flags.iter().map(Flag::to_string).collect();
        assert_eq!(others, ["stray"]);
        assert_eq!(
            shown,
            ["--disable=traefik", "--node-ip=10.0.0.1", "--token=x", "--cluster-init", "--v=2"]
        );
        assert!(find_refusal("t").is_some() && find_refusal("disable").is_none());
    }
}
