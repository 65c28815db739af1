//! Rewrites a control plane's kubeconfig for use on this computer, and merges it into the user's own kubeconfig.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::secret::authority::certificate;
use serde_json::Value;
use serde_json::json;

/// Why a string cannot be used as a kubeconfig.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KubeconfigError {
    /// The text is not YAML, or not a kubeconfig.
    #[error("it is not a kubeconfig: {0}")]
    NotAKubeconfig(String),
    /// A field is missing.
    #[error("it has no {0}")]
    Lacks(&'static str),
    /// Serialising the parsed kubeconfig again would change its content.
    #[error("it contains something that nix8s could not preserve")]
    NotTheSame,
}

/// The API server's address for clients on this computer: the virtual address, or else the control plane's own; `None`
/// if neither is known.
pub fn choose_server_url(cluster: &Cluster, via: &Machine) -> Option<String> {
    match cluster.ha.public_ip.or(cluster.ha.vip) {
        Some(vip) => Some(format!("https://{}", SocketAddr::new(vip, cluster.ha.port))),
        None => via.external_api_url(),
    }
}

/// Every address that [`choose_server_url`] can return for this cluster. A kubeconfig with any other address is not for this
/// cluster.
pub fn list_server_urls(cluster: &Cluster) -> BTreeSet<String> {
    cluster.managed_control_planes().filter_map(|machine| choose_server_url(cluster, machine)).collect()
}

/// Every address at which a cluster's API answers. Control planes answer at their own addresses too, even if the
/// virtual address fails.
pub fn list_api_urls(cluster: &Cluster) -> BTreeSet<String> {
    list_server_urls(cluster)
        .into_iter()
        .chain(cluster.managed_control_planes().filter_map(Machine::external_api_url))
        .collect()
}

/// Reduces a control plane's kubeconfig to its current context, and sets the address to `server`. The cluster, the user and the
/// context are all named `name`.
///
/// # Errors
/// When the text is not a kubeconfig, or a field is missing.
pub fn rewrite_for_client(fetched: &str, server: &str, name: &str) -> Result<String, KubeconfigError> {
    let found = parse_kubeconfig(fetched)?;
    let context = found["current-context"].as_str().ok_or(KubeconfigError::Lacks("current-context"))?;
    let context = &find_entry(&found, "contexts", context)
        .ok_or(KubeconfigError::Lacks("entry for its current context"))?["context"];
    let part = |list: &str, key: &str| -> Option<Value> {
        let name = context[key].as_str()?;
        find_entry(&found, list, name).map(|entry| entry[key].clone()).filter(Value::is_object)
    };
    let mut cluster =
        part("clusters", "cluster").ok_or(KubeconfigError::Lacks("cluster for its current context"))?;
    let user = part("users", "user").ok_or(KubeconfigError::Lacks("user for its current context"))?;
    cluster["server"] = json!(server);
    serialize_kubeconfig(&json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{ "cluster": cluster, "name": name }],
        "contexts": [{ "context": { "cluster": name, "user": name }, "name": name }],
        "current-context": name,
        "users": [{ "name": name, "user": user }],
    }))
}

/// Replaces the user in a kubeconfig from [`rewrite_for_client`]. `login` has the fields of a kubeconfig's `user`.
///
/// # Errors
/// When `admin` is not a kubeconfig.
pub fn replace_user(admin: &str, name: &str, login: &Value) -> Result<String, KubeconfigError> {
    let mut found = parse_kubeconfig(admin)?;
    let cluster = found["clusters"][0]["name"]
        .as_str()
        .ok_or(KubeconfigError::Lacks("cluster for its current context"))?
        .to_owned();
    let context = format!("{name}@{cluster}");
    found["users"] = json!([{ "name": context, "user": login }]);
    found["contexts"] = json!([{ "name": context, "context": { "cluster": cluster, "user": context } }]);
    found["current-context"] = context.into();
    serialize_kubeconfig(&found)
}

/// Merges the entries of `managed` into the user's kubeconfig: they replace entries of the same names, or are appended. The user's
/// current context is kept, if there is one.
///
/// # Errors
/// When the user's file is not a kubeconfig, or would lose something.
pub fn merge_entries(theirs: &str, managed: &str) -> Result<String, KubeconfigError> {
    let (mut all, managed) = (parse_kubeconfig(theirs)?, parse_kubeconfig(managed)?);
    if all.is_null() {
        return serialize_kubeconfig(&managed);
    }
    for list in ["clusters", "contexts", "users"] {
        let mut entries = match &all[list] {
            Value::Null => Vec::new(),
            Value::Array(entries) => entries.clone(),
            _ => return Err(KubeconfigError::NotAKubeconfig(format!("{list} is not a list"))),
        };
        for entry in managed[list].as_array().into_iter().flatten() {
            match entries.iter_mut().find(|there| there["name"] == entry["name"]) {
                Some(there) => *there = entry.clone(),
                None => entries.push(entry.clone()),
            }
        }
        all[list] = Value::Array(entries);
    }
    if all["current-context"].as_str().unwrap_or_default().is_empty() {
        all["current-context"] = managed["current-context"].clone();
    }
    for key in ["apiVersion", "kind"] {
        if all[key].is_null() {
            all[key] = managed[key].clone();
        }
    }
    serialize_kubeconfig(&all)
}

/// Removes the entries of `managed` from the user's kubeconfig. Returns `None` unless all of them are there unchanged: an entry
/// with the same name and other content is not managed by nix8s.
///
/// # Errors
/// When the user's file is not a kubeconfig, or would lose something else.
pub fn remove_entries(theirs: &str, managed: &str) -> Result<Option<String>, KubeconfigError> {
    let (mut all, managed) = (parse_kubeconfig(theirs)?, parse_kubeconfig(managed)?);
    let mut changed = Vec::new();
    for list in ["clusters", "contexts", "users"] {
        let (Some(entries), Some(same)) = (all[list].as_array(), managed[list].as_array()) else {
            return Ok(None);
        };
        if same.is_empty() || !same.iter().all(|entry| entries.contains(entry)) {
            return Ok(None);
        }
        let left: Vec<Value> = entries.iter().filter(|entry| !same.contains(entry)).cloned().collect();
        changed.push((list, left));
    }
    for (list, left) in changed {
        all[list] = Value::Array(left);
    }
    if all["current-context"] == managed["current-context"] {
        all["current-context"] = json!("");
    }
    serialize_kubeconfig(&all).map(Some)
}

/// Whether merging would replace entries of another cluster with the same name. Entries belong to this cluster if they have one of
/// its addresses, or are in `kept`, the kubeconfig that was fetched before.
pub fn would_replace_another(theirs: &str, cluster: &Cluster, kept: &str) -> bool {
    let Ok(all) = parse_kubeconfig(theirs) else { return false };
    let name = cluster.name.as_str();
    let is_taken =
        ["clusters", "contexts", "users"].iter().any(|list| find_entry(&all, list, name).is_some());
    is_taken && !has_cluster(theirs, cluster) && !matches!(remove_entries(theirs, kept), Ok(Some(_)))
}

/// Whether the user's kubeconfig has a cluster of this name at one of its addresses.
pub fn has_cluster(theirs: &str, cluster: &Cluster) -> bool {
    let Ok(theirs) = parse_kubeconfig(theirs) else { return false };
    let entry = find_entry(&theirs, "clusters", cluster.name.as_str());
    let server = entry.and_then(|entry| entry["cluster"]["server"].as_str());
    server.is_some_and(|server| list_api_urls(cluster).contains(server))
}

/// The address of a kubeconfig's current cluster.
///
/// # Errors
/// When the text is not a kubeconfig, or has no address.
pub fn read_server_url(text: &str) -> Result<String, KubeconfigError> {
    let found = parse_kubeconfig(text)?;
    let lacks = || KubeconfigError::Lacks("server");
    let context = found["current-context"].as_str().ok_or_else(lacks)?;
    let cluster =
        find_entry(&found, "contexts", context).and_then(|entry| entry["context"]["cluster"].as_str());
    let cluster = cluster.and_then(|name| find_entry(&found, "clusters", name)).ok_or_else(lacks)?;
    cluster["cluster"]["server"].as_str().map(str::to_owned).ok_or_else(lacks)
}

/// When the client certificate in a kubeconfig expires; `None` if there is none, or it cannot be read.
pub fn read_certificate_expiry(text: &str) -> Option<Timestamp> {
    let found = parse_kubeconfig(text).ok()?;
    let context = find_entry(&found, "contexts", found["current-context"].as_str()?)?;
    let user = find_entry(&found, "users", context["context"]["user"].as_str()?)?;
    let pem = BASE64_STANDARD.decode(user["user"]["client-certificate-data"].as_str()?).ok()?;
    certificate::parse_expiry(&String::from_utf8(pem).ok()?)
}

fn find_entry<'a>(all: &'a Value, list: &str, name: &str) -> Option<&'a Value> {
    all[list].as_array()?.iter().find(|entry| entry["name"] == name)
}

fn parse_kubeconfig(text: &str) -> Result<Value, KubeconfigError> {
    if text.trim().is_empty() {
        return Ok(Value::Null);
    }
    let wrong = |why: String| KubeconfigError::NotAKubeconfig(why);
    let value: Value = serde_saphyr::from_str(text).map_err(|why| wrong(first_line(&why.to_string())))?;
    if value.is_object() || value.is_null() { Ok(value) } else { Err(wrong("it is not a map".to_owned())) }
}

/// Shortens a parser's message to its first line, because the input that the message quotes below may contain a key.
fn first_line(message: &str) -> String {
    message.lines().next().unwrap_or_default().to_owned()
}

/// Serialises a kubeconfig. Keys and certificates stay on one line, as kubectl writes them, because scripts extract them by line.
fn serialize_kubeconfig(value: &Value) -> Result<String, KubeconfigError> {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    let text =
        serde_saphyr::to_string_with_options(value, options).map_err(|_| KubeconfigError::NotTheSame)?;
    if parse_kubeconfig(&text)? == *value { Ok(text) } else { Err(KubeconfigError::NotTheSame) }
}

#[cfg(test)]
mod tests {
    use nix8s_core::model::Distribution;

    use super::*;

    const K3S: &str = "apiVersion: v1\nclusters:\n- cluster:\n    certificate-authority-data: QUJD\n    \
        server: https://127.0.0.1:6443\n  name: default\ncontexts:\n- context:\n    cluster: default\n    user: default\n  \
        name: default\ncurrent-context: default\nkind: Config\npreferences: {}\nusers:\n- name: default\n  user:\n    \
        client-certificate-data: REVG\n    client-key-data: R0hJ\n";

    #[test]
    fn the_kubeconfig_points_to_the_address_that_works_from_here() {
        let there = rewrite_for_client(K3S, "https://10.0.0.1:8443", "prod").unwrap();
        assert_eq!(read_server_url(&there).unwrap(), "https://10.0.0.1:8443");
        assert!(!there.contains("127.0.0.1") && !there.contains("default"), "{there}");
        let expected = "apiVersion: v1\nclusters:\n- cluster:\n    certificate-authority-data: QUJD\n    \
            server: https://10.0.0.1:8443\n  name: prod\ncontexts:\n- context:\n    cluster: prod\n    user: prod\n  \
            name: prod\ncurrent-context: prod\nkind: Config\nusers:\n- name: prod\n  user:\n    \
            client-certificate-data: REVG\n    client-key-data: R0hJ\n";
        assert_eq!(parse_kubeconfig(&there).unwrap(), parse_kubeconfig(expected).unwrap());
    }

    #[test]
    fn keys_are_on_one_line() {
        let key = "QUJD".repeat(500);
        let there = rewrite_for_client(&K3S.replace("R0hJ", &key), "https://10.0.0.1:6443", "prod").unwrap();
        assert!(there.lines().any(|line| line.trim() == format!("client-key-data: {key}")), "{there}");
    }

    #[test]
    fn an_invalid_kubeconfig_is_not_used() {
        for (text, why) in [
            ("", "it has no current-context"),
            ("no kubeconfig", "it is not a kubeconfig: it is not a map"),
            ("current-context: a\ncontexts: []\n", "it has no entry for its current context"),
        ] {
            assert_eq!(
                rewrite_for_client(text, "https://10.0.0.1:6443", "prod").unwrap_err().to_string(),
                why,
                "{text}"
            );
        }
        let without = K3S.replace("user: default", "user: other");
        assert_eq!(
            rewrite_for_client(&without, "https://a:6443", "prod"),
            Err(KubeconfigError::Lacks("user for its current context"))
        );
        assert!(matches!(merge_entries("a: [", K3S), Err(KubeconfigError::NotAKubeconfig(_))));
        assert!(matches!(merge_entries("users: x", K3S), Err(KubeconfigError::NotAKubeconfig(_))));
    }

    #[test]
    fn the_users_own_entries_stay_in_place() {
        let theirs = "apiVersion: v1\nkind: Config\ncurrent-context: home\npreferences: { colors: true }\nextra: 'yes'\n\
            clusters:\n- { name: zoo, cluster: { server: 'https://zoo' } }\n- { name: prod, cluster: { server: 'https://old' } }\n\
            - { name: home, cluster: { server: 'https://home' } }\n\
            contexts:\n- { name: home, context: { cluster: home, user: me, namespace: '0123' } }\n\
            users:\n- { name: me, user: { exec: { apiVersion: v1, command: login, args: ['true', '1e3'] } } }\n";
        let managed = rewrite_for_client(K3S, "https://10.0.0.1:6443", "prod").unwrap();
        let once = merge_entries(theirs, &managed).unwrap();
        let (before, after) = (parse_kubeconfig(theirs).unwrap(), parse_kubeconfig(&once).unwrap());
        let names = |list: &str| -> Vec<String> {
            let entries = after[list].as_array().unwrap().iter();
            entries.map(|entry| entry["name"].as_str().unwrap().to_owned()).collect()
        };
        assert_eq!(names("clusters"), ["zoo", "prod", "home"]);
        assert_eq!(names("contexts"), ["home", "prod"]);
        assert_eq!(names("users"), ["me", "prod"]);
        assert_eq!(after["clusters"][1]["cluster"]["server"], "https://10.0.0.1:6443");
        for (list, at) in [("clusters", 0), ("clusters", 2), ("contexts", 0), ("users", 0)] {
            assert_eq!(after[list][at], before[list][at], "{list} {at}");
        }
        for key in ["current-context", "preferences", "extra"] {
            assert_eq!(after[key], before[key], "{key}");
        }
        assert_eq!(merge_entries(&once, &managed).unwrap(), once);
    }

    #[test]
    fn our_entries_are_removed_and_all_others_stay() {
        let managed = rewrite_for_client(K3S, "https://10.0.0.1:6443", "prod").unwrap();
        let theirs = "apiVersion: v1\nkind: Config\ncurrent-context: home\nextra: 'yes'\n\
            clusters:\n- { name: home, cluster: { server: 'https://home' } }\n\
            contexts:\n- { name: home, context: { cluster: home, user: me } }\n\
            users:\n- { name: me, user: { token: '0123' } }\n";
        let both = merge_entries(theirs, &managed).unwrap();
        let left = remove_entries(&both, &managed).unwrap().unwrap();
        assert_eq!(parse_kubeconfig(&left).unwrap(), parse_kubeconfig(theirs).unwrap());
        assert_eq!(remove_entries(&left, &managed), Ok(None));
        // Another cluster of the same name.
        let other = rewrite_for_client(K3S, "https://10.9.9.9:6443", "prod").unwrap();
        assert_eq!(remove_entries(&merge_entries(theirs, &other).unwrap(), &managed), Ok(None));
        let own = parse_kubeconfig(&remove_entries(&managed, &managed).unwrap().unwrap()).unwrap();
        assert_eq!((&own["current-context"], &own["users"]), (&json!(""), &json!([])));
    }

    #[test]
    fn entries_of_another_cluster_with_the_same_name_are_recognised() {
        let cluster = &crate::testing::cluster(Distribution::K3s, &[]);
        let at = |server: &str| merge_entries("", &rewrite_for_client(K3S, server, "c").unwrap()).unwrap();
        let (now, before, other) =
            (at("https://10.0.0.1:6443"), at("https://10.0.0.9:6443"), at("https://eks.example"));
        assert!(!would_replace_another("", cluster, ""));
        assert!(!would_replace_another(&now, cluster, ""), "it has the address of the cluster");
        assert!(
            !would_replace_another(&before, cluster, &before),
            "it was merged before the address changed"
        );
        assert!(would_replace_another(&other, cluster, &before));
        let user = "clusters: []\ncontexts: []\nusers: [{ name: c, user: { token: a } }]\n";
        assert!(would_replace_another(user, cluster, &before));
    }

    #[test]
    fn a_missing_kubeconfig_is_treated_as_an_empty_one() {
        let managed = rewrite_for_client(K3S, "https://10.0.0.1:6443", "prod").unwrap();
        assert_eq!(merge_entries("", &managed).unwrap(), managed);
        // An empty kubeconfig, as kubectl writes it.
        let empty = "apiVersion: v1\nclusters: null\ncontexts: null\ncurrent-context: \"\"\nkind: Config\nusers: null\n";
        assert_eq!(
            parse_kubeconfig(&merge_entries(empty, &managed).unwrap()).unwrap(),
            parse_kubeconfig(&managed).unwrap()
        );
    }

    /// Self-signed, by `openssl req -x509 -newkey ed25519 -days 3650`.
    const CERTIFICATE: &str = concat!(
        "LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJORENCNTZBREFnRUNBaFFIcVNxSHFVOGNRKzNCc3E3Z1hXWGhyM0dYdVRB",
        "RkJnTXJaWEF3RURFT01Bd0cKQTFVRUF3d0ZZV1J0YVc0d0hoY05Nall4TVRJeE1UazFPVE14V2hjTk16WXhNVEU0TVRrMU9UTXhX",
        "akFRTVE0dwpEQVlEVlFRRERBVmhaRzFwYmpBcU1BVUdBeXRsY0FNaEFIUTV1L1BjSGpvMCtSZWxjdDRVclc0S2RyN3RaYkx5ClJC",
        "RVlFeDhZUTM2T28xTXdVVEFkQmdOVkhRNEVGZ1FVakVwRXVqWUhSd3BaUy9kajdYUDl0bHViaWJ3d0h3WUQKVlIwakJCZ3dGb0FV",
        "akVwRXVqWUhSd3BaUy9kajdYUDl0bHViaWJ3d0R3WURWUjBUQVFIL0JBVXdBd0VCL3pBRgpCZ01yWlhBRFFRQjg3VURUek1hY2ly",
        "eGlLNDc2TlJ2UzJLNHJvTGwyWG1DVHZKNTl3T2xXaC9RamRwV2wxSWpQCldYc1QrM1RlWFFZYUNTYzNzUFk4dVk3ZGQ3UWxxd29D",
        "Ci0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K",
    );

    #[test]
    fn a_kubeconfig_expires_with_its_certificate() {
        let with = |certificate: &str| {
            read_certificate_expiry(&K3S.replace("REVG", certificate)).map(|at| at.to_string())
        };
        assert_eq!(with(CERTIFICATE).as_deref(), Some("2036-11-18T19:59:31Z"));
        for broken in ["REVG", "", "!", "LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCg=="] {
            assert_eq!(with(broken), None, "{broken}");
        }
        assert_eq!(read_certificate_expiry("no kubeconfig"), None);
    }
}
