//! kubeadm: init, join, upgrade and reset of a node.

use std::time::Duration;

use super::Command;
use super::UnexpectedOutput;
use super::error_message::ErrorMessage;
use super::error_message::permanent;
use super::error_message::transient;
use super::on_node::NodeRequest;
use super::on_node::request::KubeadmAuthorities;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::StorePath;
use crate::model::Version;
use crate::secret::authority::Goal;
use crate::value::redacted::Redacted;

/// Long enough to pull images over a slow connection.
pub(super) const KUBEADM_TIMEOUT: Duration = Duration::from_secs(900);

/// The systemd unit in which kubeadm changes a machine: only one runs at a time, and it finishes even if the
/// connection is lost. Its output is in the journal of this unit.
pub const UNIT: &str = "nix8s-runs-kubeadm";

/// The message of a machine on which kubeadm is already running.
pub const BUSY: &str = "another kubeadm still runs on this machine";

/// Initialises the control plane from the configuration that the NixOS module wrote. nix8s does not use the join token that
/// kubeadm creates, so a flag keeps kubeadm from printing the token.
pub fn init(machine: &Machine) -> Command {
    let words = ["init", "--config", "/etc/kubernetes/kubeadm.yaml", "--skip-token-print"];
    NodeRequest::Kubeadm { of: None, arguments: words.map(str::to_owned).into() }
        .to_command(machine, KUBEADM_TIMEOUT)
}

/// The API server's EncryptionConfiguration on control planes. `nix/distributions/kubeadm/configuration.nix` has the same path.
pub const ENCRYPTION_FILE: &str = "/var/lib/nix8s/encryption/config.json";

/// Creates the key that encrypts Secrets on the first control plane. Other control planes get a copy when they join.
pub fn create_encryption_key(machine: &Machine) -> Command {
    NodeRequest::KubeadmEncryptionKey.to_command(machine, super::SHORT_TIMEOUT)
}

/// Prints a file of the user's certificate authority on this computer.
pub fn read_authority_file(path: &str) -> Command {
    Command::local(["head", "-c", "1048576", "--", path], super::SHORT_TIMEOUT)
}

/// Gives the first control plane the CA certificate and key that `kubeadm init` uses instead of generating a CA.
pub fn put_authority(machine: &Machine, pair: &[Redacted]) -> Command {
    let pair: serde_json::Value = pair.iter().map(Redacted::expose).collect();
    NodeRequest::KubeadmOwnAuthority.to_command(machine, super::SHORT_TIMEOUT).with_stdin(pair.to_string())
}

/// Uploads the control plane certificates, encrypted with a new key, and prints that key as the last line. The upload expires
/// after 2 h.
pub fn upload_certs(via: &Machine) -> Command {
    Command::on_machine(via, ["sh", "-c", UPLOAD_CERTS], KUBEADM_TIMEOUT)
}

/// The script of [`upload_certs`]. An interrupted `nix8s recover` may have left `--force-new-cluster` in etcd's
/// manifest. With that flag, this member would drop the joining member at its next start.
pub const UPLOAD_CERTS: &str = r#"etcd=/etc/kubernetes/manifests/etcd.yaml
if grep -qs -- --force-new-cluster "$etcd"; then
  grep -v -- --force-new-cluster "$etcd" >"${etcd%/*}/.etcd.yaml" && mv "${etcd%/*}/.etcd.yaml" "$etcd" || exit
fi
exec kubeadm init phase upload-certs --upload-certs"#;

/// Reads the key that [`upload_certs`] printed.
///
/// # Errors
/// If the last line is not 64 hexadecimal digits.
pub fn parse_certificate_key(stdout: &str) -> Result<String, UnexpectedOutput> {
    let key = stdout.lines().last().unwrap_or_default().trim();
    if key.len() == 64 && key.bytes().all(|b| b.is_ascii_hexdigit()) {
        Ok(key.to_owned())
    } else {
        let why = "the last line is not a certificate key".to_owned();
        Err(UnexpectedOutput { program: "kubeadm init phase upload-certs", why })
    }
}

/// Creates a bootstrap token that is valid for ten minutes, and prints the whole join command.
pub fn create_token(via: &Machine) -> Command {
    Command::on_machine(
        via,
        ["kubeadm", "token", "create", "--ttl", "10m", "--print-join-command"],
        super::SHORT_TIMEOUT,
    )
}

/// Reads the join command that [`create_token`] printed: the arguments after `kubeadm join`.
///
/// # Errors
/// If the output has no join command.
pub fn parse_join_arguments(stdout: &str) -> Result<Vec<String>, UnexpectedOutput> {
    let line = stdout.lines().find_map(|l| l.trim().strip_prefix("kubeadm join "));
    let line = line.ok_or_else(|| UnexpectedOutput {
        program: "kubeadm token create",
        why: "there is no line that begins with kubeadm join".to_owned(),
    })?;
    Ok(line.split_whitespace().map(str::to_owned).collect())
}

/// Joins a machine. The arguments with the token are passed on stdin, one per line, so that they do not
/// appear in the process list.
pub fn join(
    machine: &Machine,
    role: Role,
    mut arguments: Vec<String>,
    certificate_key: Option<&str>,
) -> Command {
    if role == Role::ControlPlane {
        arguments.push("--control-plane".to_owned());
        if let Some(key) = certificate_key {
            arguments.extend(["--certificate-key".to_owned(), key.to_owned()]);
        }
    }
    let labels = machine.node.list_registration_labels();
    if !labels.is_empty() {
        arguments.extend(["--node-labels".to_owned(), labels.join(",")]);
    }
    NodeRequest::KubeadmJoin.to_command(machine, KUBEADM_TIMEOUT).with_stdin(arguments.join("\n"))
}

/// The arguments of [`join`] as a JoinConfiguration (kubeadm.k8s.io/v1beta4, or the version in `base`; JSON
/// is YAML). `base` is the part that the machine's own system defines.
///
/// # Errors
/// If the arguments are not those of `kubeadm join`, or the base is not JSON.
pub fn render_join_configuration(arguments: &[&str], base: Option<&str>) -> Result<String, UnexpectedOutput> {
    let wrong = |why: &str| UnexpectedOutput { program: "kubeadm token create", why: why.to_owned() };
    let (mut endpoint, mut token, mut hashes, mut key, mut control_plane) =
        (None, None, Vec::new(), None, false);
    let (mut rest, mut labels) = (arguments.iter(), None);
    while let Some(argument) = rest.next() {
        let mut value = || rest.next().copied().ok_or_else(|| wrong("an option has no value"));
        match *argument {
            "--token" => token = Some(value()?),
            "--discovery-token-ca-cert-hash" => hashes.push(value()?),
            "--certificate-key" => key = Some(value()?),
            "--node-labels" => labels = Some(value()?),
            "--control-plane" => control_plane = true,
            other if other.starts_with('-') => {
                return Err(wrong("the join command has an option that nix8s does not know"));
            }
            other => endpoint = Some(other),
        }
    }
    let (Some(endpoint), Some(token)) = (endpoint, token) else {
        return Err(wrong("there is no address or no token"));
    };
    let mut configuration = match base {
        Some(text) => {
            serde_json::from_str::<serde_json::Map<String, serde_json::Value>>(text).map_err(|error| {
                UnexpectedOutput { program: "the machine's join configuration", why: error.to_string() }
            })?
        }
        None => serde_json::Map::new(),
    };
    // Systems with Kubernetes before 1.31 use v1beta3, in which these fields have the same names.
    configuration.entry("apiVersion").or_insert_with(|| "kubeadm.k8s.io/v1beta4".into());
    configuration.insert("kind".to_owned(), "JoinConfiguration".into());
    let discovery =
        serde_json::json!({ "apiServerEndpoint": endpoint, "token": token, "caCertHashes": hashes });
    configuration.insert("discovery".to_owned(), serde_json::json!({ "bootstrapToken": discovery }));
    if control_plane {
        let own = configuration.entry("controlPlane").or_insert_with(|| serde_json::json!({}));
        if let (Some(own), Some(key)) = (own.as_object_mut(), key) {
            own.insert("certificateKey".to_owned(), key.into());
        }
    }
    let mut configuration = serde_json::Value::Object(configuration);
    if let Some(labels) = labels {
        add_node_labels(&mut configuration, labels);
    }
    Ok(configuration.to_string())
}

/// Passes labels to the kubelet, unless the machine's system has labels of its own.
fn add_node_labels(configuration: &mut serde_json::Value, labels: &str) {
    let is_map = configuration["apiVersion"] == "kubeadm.k8s.io/v1beta3";
    let arguments = &mut configuration["nodeRegistration"]["kubeletExtraArgs"];
    if arguments.is_null() {
        *arguments = if is_map { serde_json::json!({}) } else { serde_json::json!([]) };
    }
    if let Some(map) = arguments.as_object_mut() {
        map.entry("node-labels").or_insert_with(|| labels.into());
    } else if let Some(list) =
        arguments.as_array_mut().filter(|list| list.iter().all(|it| it["name"] != "node-labels"))
    {
        list.push(serde_json::json!({ "name": "node-labels", "value": labels }));
    }
}

/// Runs `kubeadm upgrade`: `apply` on the first control plane, which also upgrades the cluster's configuration, and `node` on the
/// other machines. The binary comes from the copied system, which is not active yet, because kubeadm refuses to upgrade to a minor
/// release above its own.
pub fn upgrade(machine: &Machine, system: &StorePath, version: &Version, apply: bool) -> Command {
    let version = version.to_string();
    let words: &[&str] = if apply { &["upgrade", "apply", "--yes", &version] } else { &["upgrade", "node"] };
    let arguments = words.iter().map(ToString::to_string).collect();
    NodeRequest::Kubeadm { of: Some(system.clone()), arguments }.to_command(machine, KUBEADM_TIMEOUT)
}

/// Renews a control plane's certificates and restarts its static pods: nothing else renews them, except
/// `kubeadm upgrade`.
pub fn renew_certificates(machine: &Machine) -> Command {
    NodeRequest::KubeadmRenew.to_command(machine, KUBEADM_TIMEOUT)
}

/// The file with the CAs that a control plane installs when its certificates are renewed. It maps file names below
/// `/etc/kubernetes/pki` to their contents.
pub const NEXT_AUTHORITIES: &str = "/var/lib/nix8s/authorities.json";

/// The certificate of the former CA, which is kept while a control plane switches to new CAs.
pub const FORMER_AUTHORITY: &str = "/var/lib/nix8s/former-ca.crt";

/// Prints the CA certificates that a machine uses. A control plane whose renewal was interrupted still prints the former CA.
pub fn print_authorities(machine: &Machine) -> Command {
    let script = format!("cat {FORMER_AUTHORITY} 2>/dev/null || cat /etc/kubernetes/pki/ca.crt");
    Command::on_machine(machine, ["sh", "-c", &script], super::SHORT_TIMEOUT)
}

/// Creates the CAs that a rotation's goal needs, and prints them with their keys.
pub fn create_next_authorities(via: &Machine, goal: Goal) -> Command {
    let verb = KubeadmAuthorities::Next { alone: goal == Goal::NewAlone };
    NodeRequest::KubeadmAuthorities { verb }.to_command(via, super::SHORT_TIMEOUT)
}

/// Publishes a control plane's CA in the ConfigMap `cluster-info`, where joining machines look for it.
pub fn publish_authority(via: &Machine) -> Command {
    const SCRIPT: &str = r#"set -eu
export KUBECONFIG=/etc/kubernetes/admin.conf
authority=$(base64 -w0 /etc/kubernetes/pki/ca.crt)
info=$(kubectl -n kube-public get configmap cluster-info -o 'jsonpath={.data.kubeconfig}')
new=$(printf '%s
' "$info" | sed "s|certificate-authority-data: .*|certificate-authority-data: $authority|")
[ "$info" != "$new" ] || exit 0
{ printf 'data:
  kubeconfig: |
'; printf '%s
' "$new" | sed 's/^/    /'; } |
  kubectl -n kube-public patch configmap cluster-info --patch-file /dev/stdin"#;
    Command::on_machine(via, ["sh", "-c", SCRIPT], super::SHORT_TIMEOUT)
}

/// Restarts the kubelet.
pub fn restart_kubelet(machine: &Machine) -> Command {
    Command::on_machine(machine, ["systemctl", "restart", "kubelet.service"], super::RESTART_TIMEOUT)
}

/// Issues a client certificate and key for the kubelet of `node`, on a control plane. Prints both, followed by the CA
/// certificates.
pub fn issue_kubelet_certificate(via: &Machine, node: &MachineName) -> Command {
    Command::on_machine(via, ["sh", "-c", KUBELET_CERTIFICATE, "sh", node.as_str()], super::SHORT_TIMEOUT)
}

/// The script of [`issue_kubelet_certificate`].
pub const KUBELET_CERTIFICATE: &str = r#"set -eu
said=$(kubeadm kubeconfig user --config /etc/kubernetes/kubeadm.yaml --org system:nodes --client-name "system:node:$1")
for part in certificate key; do
  data=${said#*client-$part-data: }
  [ "$data" != "$said" ]
  printf %s "${data%%[!A-Za-z0-9+/=]*}" | base64 -d
done
cat /etc/kubernetes/pki/ca.crt
echo '# end'"#;

/// Installs the output of [`issue_kubelet_certificate`] under a file name like the kubelet's own, and restarts the
/// kubelet. The CAs stay in that file: the kubelet sends them with its certificate, so that an API server that knows
/// only a former CA accepts the certificate.
pub fn install_kubelet_certificate(machine: &Machine, certificate: String) -> Command {
    Command::on_machine(machine, ["sh", "-c", INSTALL_CERTIFICATE_SCRIPT], super::RESTART_TIMEOUT)
        .with_stdin(certificate)
}

/// The script of [`install_kubelet_certificate`].
pub const INSTALL_CERTIFICATE_SCRIPT: &str = r#"set -eu
umask 077
cd /var/lib/kubelet/pki
new=$PWD/kubelet-client-$(date +%Y-%m-%d-%H-%M-%S).pem
cat >"$new"
# The connection may have broken in the middle.
[ "$(tail -n 1 "$new")" = '# end' ]
authorities=$(sed -e '1,/END .*PRIVATE KEY/d' -e '/^#/d' "$new")
ln -sfn "$new" kubelet-client-current.pem
cd /etc/kubernetes
encoded=$(printf '%s
' "$authorities" | base64 -w0)
sed "s|certificate-authority-data: .*|certificate-authority-data: $encoded|" kubelet.conf >.kubelet.conf
mv .kubelet.conf kubelet.conf
printf '%s
' "$authorities" >pki/.ca.crt
chmod 644 pki/.ca.crt
mv pki/.ca.crt pki/ca.crt
systemctl restart kubelet.service"#;

/// The hint if kubeadm is already running: it contains the name of [`UNIT`].
const BUSY_HINT: &str = "nix8s waits for another kubeadm process to finish. On the machine, `journalctl -u nix8s-runs-kubeadm` shows \
    the log, and `systemctl stop nix8s-runs-kubeadm` stops kubeadm if it hangs";

/// Known error messages of kubeadm.
pub const MESSAGES: &[ErrorMessage] = &[
    transient(BUSY, BUSY_HINT),
    // From systemd-run, if the unit was started a moment earlier.
    transient("Unit nix8s-runs-kubeadm.service was already loaded", BUSY_HINT),
    permanent(
        "[ERROR CoreDNS",
        "kubeadm cannot migrate your Corefile: change it, or list this check in `ignorePreflightErrors` of `kubeadm.config`",
    ),
    permanent("[ERROR NumCPU]", "a control plane needs two CPUs"),
    permanent("[ERROR Mem]", "a control plane needs 1700 MB of memory"),
    // From nix/distributions/kubeadm/etcd/goes-on.sh
    permanent("etcd is older than 3.5.26", "update every etcd member to 3.5.26, then `nix8s node retry`"),
    transient("[ERROR ImagePull]", "check whether the machine can reach the image registry"),
    transient(
        "could not find a JWS signature",
        "the join token has expired: nix8s creates a new token for the next attempt",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unit_is_used_only_here_and_named_in_messages_about_it() {
        let module = include_str!("../../../../nix/distributions/kubeadm/configuration.nix");
        assert!(module.contains("services.nix8s-kubeadm ") && !module.contains(&format!("services.{UNIT} ")));
        assert!(BUSY_HINT.contains(&format!("-u {UNIT}`")) && BUSY_HINT.contains(&format!("stop {UNIT}`")));
        assert!(MESSAGES.iter().any(|known| known.says.contains(&format!("Unit {UNIT}.service"))));
    }

    #[test]
    fn a_join_command_is_merged_into_the_machines_configuration() {
        let hash = "sha256:abc";
        let line =
            ["10.0.0.10:6443", "--token", "abcdef.0123456789abcdef", "--discovery-token-ca-cert-hash", hash];
        let worker = render_join_configuration(&line, None).unwrap();
        let read = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        let token = &read(&worker)["discovery"]["bootstrapToken"];
        assert_eq!(
            (&token["apiServerEndpoint"], &token["caCertHashes"][0]),
            (&"10.0.0.10:6443".into(), &hash.into())
        );
        assert_eq!(read(&worker).get("controlPlane"), None);

        let more = [&line[..], &["--control-plane", "--certificate-key", "k"]].concat();
        assert_eq!(read(&worker)["apiVersion"], "kubeadm.k8s.io/v1beta4");
        let earlier =
            render_join_configuration(&line, Some(r#"{"apiVersion":"kubeadm.k8s.io/v1beta3"}"#)).unwrap();
        assert_eq!(read(&earlier)["apiVersion"], "kubeadm.k8s.io/v1beta3");

        let base =
            r#"{"nodeRegistration":{"name":"cp2"},"controlPlane":{"localAPIEndpoint":{"bindPort":6443}}}"#;
        let second = read(&render_join_configuration(&more, Some(base)).unwrap());
        assert_eq!(second["nodeRegistration"]["name"], "cp2");
        assert_eq!(second["controlPlane"]["certificateKey"], "k");
        assert_eq!(second["controlPlane"]["localAPIEndpoint"]["bindPort"], 6443);

        let labelled = ["x", "--token", "t", "--node-labels", "a=b,c=d"];
        let arguments = |base| {
            read(&render_join_configuration(&labelled, base).unwrap())["nodeRegistration"]["kubeletExtraArgs"]
                .clone()
        };
        assert_eq!(arguments(None), serde_json::json!([{ "name": "node-labels", "value": "a=b,c=d" }]));
        assert_eq!(
            arguments(Some(r#"{"apiVersion":"kubeadm.k8s.io/v1beta3"}"#)),
            serde_json::json!({ "node-labels": "a=b,c=d" })
        );

        for wrong in [
            &["--token"][..],
            &["10.0.0.10:6443"],
            &["x", "--token", "t", "--ignore-preflight-errors", "all"],
        ] {
            assert!(render_join_configuration(wrong, None).is_err(), "{wrong:?}");
        }
    }
}
