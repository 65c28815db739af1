//! k3s: its unit waits for `/var/lib/nix8s/k3s.yaml`, which says whether it initialises or joins the cluster.

use super::Command;
use super::curl;
use super::on_node::NodeRequest;
use crate::model::Machine;
use crate::secret::authority::Goal;
use crate::value::redacted::Redacted;

/// The file with the role of k3s on a machine, written when the machine may start it.
pub const ROLE_FILE: &str = "/var/lib/nix8s/k3s.yaml";

/// Makes the first server initialise the cluster.
pub fn init_cluster(machine: &Machine) -> Command {
    write_role(machine, "cluster-init: true")
}

/// Makes a machine join through the server at this URL. A server that has joined needs the URL again if it loses its data. A
/// server with data starts from that data. With neither data nor a URL, it creates a second cluster with the same name and CAs
/// (k3s, pkg/etcd/etcd.go, Start; k3s-io/k3s#13623).
pub fn join_cluster(machine: &Machine, server: &str) -> Command {
    write_role(machine, &format!("server: {server}"))
}

/// Removes the labels from the role file. k3s sets them on the Node again at every start (pkg/agent/run.go, updateMutableLabels),
/// which would bring back labels that the user has changed or removed since.
pub fn forget_labels(machine: &Machine) -> Command {
    Command::on_machine(machine, ["sh", "-c", FORGET_LABELS, ROLE_FILE], super::SHORT_TIMEOUT)
}

/// The script of [`forget_labels`].
pub const FORGET_LABELS: &str = r#"grep -qs ^node-label: "$0" || exit 0
umask 077
grep -v ^node-label: "$0" >"$0.new" && sync "$0.new" && mv "$0.new" "$0""#;

/// Writes the URL through which a server would rejoin. The file needs no labels, because the server's Node already has them.
pub fn write_server_url(machine: &Machine, server: &str) -> Command {
    super::on_node::write_file(machine, ROLE_FILE, format!("server: {server}\n"))
}

/// Writes the role file, including the labels that the Node registers with. The labels are not part of the NixOS system, so a new
/// label changes no system.
fn write_role(machine: &Machine, role: &str) -> Command {
    let labels = machine.node.list_registration_labels();
    let labels = if labels.is_empty() {
        String::new()
    } else {
        format!("node-label: {}\n", serde_json::json!(labels))
    };
    super::on_node::write_file(machine, ROLE_FILE, format!("{role}\n{labels}"))
}

/// The URL of the server through which a machine with this role file joins.
pub fn parse_server_url(role: &str) -> Option<&str> {
    role.lines().find_map(|line| line.strip_prefix("server:")).map(str::trim)
}

/// Writes the role file of a machine that is already a member, because k3s in the machine's next system also waits for that file.
/// A server starts from its own datastore and needs no URL, but an agent needs a URL at every start.
pub fn write_member_role(machine: &Machine, server: Option<&str>) -> Command {
    let text = match server {
        Some(server) => format!("server: {server}\n"),
        // This is the default of k3s: a file without settings might be mistaken for a truncated one.
        None => "write-kubeconfig-mode: \"0600\"\n".to_owned(),
    };
    super::on_node::write_file(machine, ROLE_FILE, text)
}

/// Restarts k3s. The unit of a server has `Type=notify`: systemctl waits until it has started.
pub fn restart(machine: &Machine) -> Command {
    Command::on_machine(machine, ["systemctl", "restart", "k3s.service"], super::RESTART_TIMEOUT)
}

/// Renews all certificates of k3s. By itself, k3s renews at a start only those that expire within 90 days.
pub fn renew_certificates(machine: &Machine) -> Command {
    NodeRequest::K3sRenew.to_command(machine, super::RESTART_TIMEOUT)
}

/// Changes the certificate authorities, which every k3s in the cluster loads when it starts.
pub fn change_authorities(machine: &Machine, goal: Goal) -> Command {
    NodeRequest::K3sAuthorities { alone: goal == Goal::NewAlone }.to_command(machine, super::SHORT_TIMEOUT)
}

/// Prints the CA certificates that k3s on this machine loaded when it started.
pub fn print_authorities(machine: &Machine) -> Command {
    Command::on_machine(machine, ["cat", "/var/lib/rancher/k3s/agent/server-ca.crt"], super::SHORT_TIMEOUT)
}

/// The base URL for requests that servers make with their token. The address is one that the server's
/// certificate contains.
const SUPERVISOR: &str = "https://127.0.0.1:6443/v1-k3s";

/// Asks this server to replace the current server token, with which the datastore is encrypted. `PUT
/// /v1-k3s/token` is the request of `k3s token rotate` (k3s 1.28 and newer); that command would need the new
/// token as an argument, which every user on the machine could read. The output is the HTTP status; the
/// server's message is in stderr.
pub fn rotate_token(machine: &Machine, before: &Redacted, now: &Redacted) -> Command {
    send_token_request(machine, before, &render_put_options(now))
}

fn render_put_options(now: &Redacted) -> String {
    let body = serde_json::json!({ "newToken": extract_password(now) }).to_string();
    format!("request = \"PUT\"\ndata = {}\n", curl::quote_value(&body))
}

/// Asks this server whether it accepts a server token; [`is_accepted`] interprets the answer. Changing the
/// token needs the role `k3s:server`, which is the only role of the user `server`; `/v1-k3s/config`, for
/// example, needs `k3s:agent`. The request is a GET instead of a PUT, which k3s refuses only after it has
/// accepted the token.
pub fn test_token(machine: &Machine, token: &Redacted) -> Command {
    send_token_request(machine, token, "")
}

/// Interprets the HTTP status that [`test_token`] printed; `None` if it is unknown. k3s before the
/// releases of January 2025 (1.29.13, 1.30.9, 1.31.5) answers 400 where later ones answer 405.
pub fn is_accepted(status: &str) -> Option<bool> {
    match status {
        "405" | "400" => Some(true),
        "401" | "403" => Some(false),
        _ => None,
    }
}

fn send_token_request(machine: &Machine, token: &Redacted, more: &str) -> Command {
    // The whole request is in the configuration that curl reads from standard input.
    Command::on_machine(machine, ["curl", "--config", "-"], super::SHORT_TIMEOUT)
        .with_stdin(render_token_request(token, more))
}

fn render_token_request(token: &Redacted, more: &str) -> String {
    let user = curl::quote_value(&format!("server:{}", extract_password(token)));
    format!(
        "url = \"{SUPERVISOR}/token\"\nuser = {user}\ncacert = \"/var/lib/rancher/k3s/server/tls/server-ca.crt\"\n\
         noproxy = \"*\"\nsilent\nshow-error\noutput = \"/dev/stderr\"\nwrite-out = \"%{{http_code}}\"\n{more}"
    )
}

/// The file in which a server saves the token of its datastore, also when that token is replaced (k3s, pkg/server/handlers/token.go).
pub const SAVED_TOKEN: &str = "/var/lib/rancher/k3s/server/token";

/// The password in a token of the form `K10HASH::server:PASSWORD`, without the user name and the CA's digest.
pub fn extract_password(token: &Redacted) -> &str {
    let text = token.expose().trim();
    text.strip_prefix("K10")
        .and_then(|rest| rest.split_once("::server:"))
        .map_or(text, |(_, password)| password)
}

/// Prints `yes` if k3s on this machine was started with older tokens than those in its files.
pub fn detect_stale_tokens(machine: &Machine) -> Command {
    const SCRIPT: &str = r#"export TZ=UTC
case $(systemctl show --property=ActiveState --value k3s.service) in inactive) echo no; exit ;; esac
began=$(date -d "$(systemctl show --property=ExecMainStartTimestamp --value k3s.service)" +%s) || exit
for file in /var/lib/nix8s/secrets/token /var/lib/nix8s/secrets/agent-token; do
  if [ -e "$file" ] && [ "$(stat -c %Y "$file")" -ge "$began" ]; then echo yes; exit; fi
done
echo no"#;
    Command::on_machine(machine, ["sh", "-c", SCRIPT], super::SHORT_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::input::DocumentPart;
    use crate::config::input::Source;

    #[test]
    fn curl_reads_every_token_as_it_is() {
        let (before, now) = (Redacted::new("K10abc::server:old\"\\"), Redacted::new("new\"\n!"));
        insta::assert_snapshot!(render_token_request(&before, &render_put_options(&now)), @r#"
        url = "https://127.0.0.1:6443/v1-k3s/token"
        user = "server:old\"\\"
        cacert = "/var/lib/rancher/k3s/server/tls/server-ca.crt"
        noproxy = "*"
        silent
        show-error
        output = "/dev/stderr"
        write-out = "%{http_code}"
        request = "PUT"
        data = "{\"newToken\":\"new\\\"\\n!\"}"
        "#);
    }

    #[test]
    fn a_restart_may_take_as_long_as_the_unit_may_take_to_start() {
        let unit = include_str!("../../../../nix/distributions/k3s/default.nix");
        let limit = unit
            .split_once("serviceConfig.TimeoutStartSec = lib.mkOverride 90 \"")
            .expect("the unit has a limit")
            .1;
        let minutes: u64 = limit.split_once("min\"").expect("it is in minutes").0.parse().expect("a number");
        let text = "nodes: { m: { install: { disk: /dev/sda } } }
clusters: { prod: { version: '1.34', members: { cp1: { node: m, role: control-plane, ip: 10.0.0.1 } } } }
provisioning: { nixos-anywhere: {} }";
        let source = Source { name: "x".to_owned(), at: DocumentPart::Document, bytes: text.into() };
        let fleet = crate::config::input::load(&[source]).fleet.unwrap();
        let machine = fleet.clusters.values().next().unwrap().machines.values().next().unwrap();
        assert!(restart(machine).timeout.as_secs() >= minutes * 60 + 90);
    }

    /// `server` has only the role `k3s:server`, and this is the only request for that role that changes
    /// nothing, reveals nothing, and gets another answer than one without a token (k3s,
    /// pkg/server/handlers/router.go and token.go).
    #[test]
    fn a_token_is_tested_with_a_request_that_its_role_may_make() {
        insta::assert_snapshot!(render_token_request(&Redacted::new("new"), ""), @r#"
        url = "https://127.0.0.1:6443/v1-k3s/token"
        user = "server:new"
        cacert = "/var/lib/rancher/k3s/server/tls/server-ca.crt"
        noproxy = "*"
        silent
        show-error
        output = "/dev/stderr"
        write-out = "%{http_code}"
        "#);
        let answers = ["405", "400", "401", "403", "200", "404", "500", "503", "000", ""];
        let verdicts: Vec<_> = answers.into_iter().map(is_accepted).collect();
        let (yes, no) = (Some(true), Some(false));
        assert_eq!(verdicts, [yes, yes, no, no, None, None, None, None, None, None]);
    }
}
