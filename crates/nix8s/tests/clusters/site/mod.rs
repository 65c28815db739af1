//! Clusters at a site without the internet, with NixOS's own modules: a bundle, a private mirror, a proxy, NAT and single
//! sign-on. The registry and the proxy are real; the OpenID provider is two static documents and a token signed by OpenSSL.

mod settings;
mod vpn;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use nix8s_lab::PREVIOUS;
use serde_json::json;

use crate::background::Apply;
use crate::real::Server;
use crate::real::edit;
use crate::real::eventually;
use crate::real::kubectl;
use crate::real::nix8s;
use crate::real::pods_reach_each_other;
use crate::real::secrets;
use crate::real::set;
use crate::real::sh;
use crate::real::write;

/// This password would break any file into which it is put without quoting.
const MIRROR_PASSWORD: &str = r#"m1rr0r "s3cret\ $x"#;
const PROXY_PASSWORD: &str = "pr0xy-s3cret";

const MIRROR: &str = "https://10.80.0.2:5000";

/// A lab with the servers of the site. The project names the mirror, and has its secrets.
struct Site {
    mirror: Server,
    internet: Option<Server>,
    _web: Server,
    lab: Lab,
}

impl Site {
    fn start(distribution: Distribution, hosts: &[&str]) -> Option<Self> {
        let lab =
            Lab::at_site_or_skip(distribution, hosts).filter(|lab| lab.provide_program_or_skip("helm"))?;
        write(&lab, "../servers.sh", include_str!("servers.sh"));
        sh(&lab, &format!("bash ~/servers.sh '{MIRROR_PASSWORD}' {PROXY_PASSWORD}"));
        let web = "env -C ~/site/web openssl s_server -quiet -WWW -accept 443 -cert ../server.crt -key ../server.key";
        let site = Self {
            mirror: start_registry(&lab, "mirror"),
            internet: Some(start_registry(&lab, "internet")),
            _web: Server::start(&lab, web),
            lab,
        };
        let lab = &site.lab;
        sh(lab, include_str!("publish.sh"));
        secrets(lab);
        set_secret(lab, "mirror", MIRROR_PASSWORD);
        set_mirror(lab, MIRROR);
        set(lab, "extraImages", "[lab/web:1]");
        if distribution == Distribution::Kubeadm {
            set(lab, "network", "{ cni: flannel }");
            set(
                lab,
                "helm",
                "{ repos: { site: 'https://github.com/charts' }, charts: { flannel: { chart: site/flannel, version: 1.0.0 } } }",
            );
        }
        edit(lab, |text| text.replace("dhcp: false", "prefixLength: 24, gateway: 10.80.0.1"));
        Some(site)
    }

    /// Creates a bundle, and loads it after the internet, the Nix store and the chart cache are gone.
    fn carry_bundle(&mut self) {
        let lab = &self.lab;
        self.internet.get_or_insert_with(|| start_registry(lab, "internet"));
        nix8s(lab, &["bundle", "create", "../bundle"], 0);
        self.internet = None;
        sh(lab, "rm -rf ~/.local/state/nix8s/{charts,bundles}.d ~/site/web/charts; nix-store --gc");
        nix8s(lab, &["bundle", "load", "../bundle"], 0);
    }
}

fn start_registry(lab: &Lab, name: &str) -> Server {
    Server::start(lab, &format!("docker-registry serve ~/site/{name}.yaml"))
}

fn read_authority(lab: &Lab) -> String {
    sh(lab, "cat ~/site/ca.crt")
}

fn set_secret(lab: &Lab, name: &str, value: &str) {
    sh(lab, &format!("printf %s '{value}' | nix8s secrets set {name}"));
}

fn set_mirror(lab: &Lab, url: &str) {
    let mirror =
        json!({ "mirror": url, "username": "ci", "password": "${secret:mirror}", "ca": read_authority(lab) });
    set(lab, "registries", &json!({ "*": mirror }).to_string());
}

/// Runs `apply`, whose output must have no credential.
#[track_caller]
fn apply(lab: &Lab) -> String {
    let output = Apply::begin(lab).succeeds();
    assert!(!output.contains("s3cret"), "{output}");
    output
}

fn live_at_a_site(distribution: Distribution) {
    let Some(mut site) = Site::start(distribution, &["cp1", "w1"]) else { return };
    site.lab.put_behind_nat("w1");
    sh(&site.lab, "sed -i s/10.80.0.12/198.51.100.7/ ~/.ssh/known_hosts");
    let behind_nat = "ip: 192.168.7.11, network: { gateway: 192.168.7.1, publicIp: 198.51.100.7 }";
    edit(&site.lab, |text| text.replace("ip: 10.80.0.12", behind_nat));
    let is_upgraded = distribution == Distribution::K3s;
    if is_upgraded {
        set(&site.lab, "version", &distribution.version(PREVIOUS));
    }
    let images = nix8s(&site.lab, &["images"], 0);
    assert!(images.contains("docker.io/lab/web:1\n") && images.contains("pause:"), "{images}");
    site.carry_bundle();
    apply(&site.lab);
    pods_reach_each_other(&site.lab, 2);

    add_single_sign_on(&site.lab);
    issue_user_credential(&site.lab);
    refuse_broken_mirrors(&mut site);
    if is_upgraded {
        set(&site.lab, "version", &distribution.version(FIRST));
        site.carry_bundle();
        apply(&site.lab);
        let is_current = format!(
            "all(.items[]; .status.nodeInfo.kubeletVersion == {:?})",
            distribution.node_version(FIRST)
        );
        site.lab.kubernetes().wait_until("/api/v1/nodes", &is_current);
    }
    pull_through_proxy(&site.lab);

    let search = "grep -rls s3cret /nix/store";
    assert_eq!(sh(&site.lab, &format!("{search} ~/.local/state ~/bundle || true")), "");
    for host in site.lab.hosts() {
        assert_eq!(
            host.sh(&format!("{search} /etc/kubernetes || true; journalctl | grep s3cret || true")),
            ""
        );
    }
}

fn add_single_sign_on(lab: &Lab) {
    let ask = "kubectl --token=$(cat ~/site/token) --user=none auth whoami";
    sh(lab, "kubectl config set-credentials none --token=none");
    assert!(sh(lab, &format!("{ask} 2>&1 || true")).contains("Unauthorized"));
    set(
        lab,
        "oidc",
        &json!({ "issuer": "https://10.80.0.2", "clientId": "kube", "ca": read_authority(lab) }).to_string(),
    );
    set(lab, "audit", "{ level: Request }");
    let read_worker_system = || lab.host("w1").sh("readlink /run/current-system");
    let before = read_worker_system();
    let output = apply(lab);
    assert_eq!(read_worker_system(), before, "a worker has no API server: {output}");
    let user = eventually(lab, ask);
    assert!(user.contains("oidc:ann@example.com") && user.contains("oidc:dev"), "{user}");

    kubectl(lab, &["create", "secret", "generic", "audited", "--from-literal=password=hunter2"]);
    let log = lab.host("cp1").read("/var/log/kubernetes/audit/audit.log").unwrap();
    assert!(log.contains(r#""username":"oidc:ann@example.com""#) && log.contains(r#""name":"audited""#));
    assert!(!log.contains("aHVudGVyMg"), "the content of a Secret is in the audit log");
}

fn issue_user_credential(lab: &Lab) {
    nix8s(lab, &["kubeconfig", "--user", "bob", "--group", "dev", "--ttl", "1h", "--out", "../bob.yaml"], 0);
    let list_pods = "kubectl --kubeconfig ~/bob.yaml get pods";
    assert!(sh(lab, &format!("{list_pods} 2>&1 || true")).contains(r#"User "bob" cannot list"#));
    kubectl(lab, &["create", "rolebinding", "dev", "--clusterrole=view", "--group=dev"]);
    eventually(lab, list_pods);
    let certificate =
        "sed -n 's/.*client-certificate-data: //p' ~/bob.yaml | base64 -d | openssl x509 -noout";
    sh(lab, &format!("{certificate} -checkend 3000 && ! {certificate} -checkend 3700"));
}

fn refuse_broken_mirrors(site: &mut Site) {
    let lab = &site.lab;
    let probe = || sh(lab, "nix8s status --probe 2>&1 || true");
    site.mirror = Server::start(lab, "true");
    assert!(probe().contains("https://10.80.0.2:5000 is unreachable"), "{}", probe());
    site.mirror = start_registry(lab, "expired");
    eventually(lab, "(nix8s status --probe || true) 2>&1 | grep 'certificate has expired'");
    site.mirror = Server::start(lab, "true");
    site.mirror = start_registry(lab, "mirror");

    let read_start = || lab.host("cp1").sh("systemctl show --property=InvocationID k3s containerd");
    let started = read_start();
    set(lab, "gates", "{ soak: 2s, timeout: 10s }");
    set_secret(lab, "mirror", "wrong");
    let mut rollout = Apply::begin(lab);
    rollout
        .wait_for("with the changed secret: registries: https://10.80.0.2:5000 refuses the password of ci");
    rollout.gets_killed();
    assert_eq!(read_start(), started, "the rollout has gone on after the first machine");
    set(lab, "gates", "{ soak: 2s }");
    set_secret(lab, "mirror", MIRROR_PASSWORD);
    apply(lab);
}

fn pull_through_proxy(lab: &Lab) {
    let _proxy = Server::start(lab, "tinyproxy -d -c ~/site/proxy.conf");
    set_secret(lab, "proxy", PROXY_PASSWORD);
    set(lab, "proxy", "{ url: 'http://10.80.0.2:3128', username: ci, password: '${secret:proxy}' }");
    set_mirror(lab, "https://mirror.example:5000");
    apply(lab);
    sh(lab, "truncate --size=0 ~/site/proxy.log");
    sh(
        lab,
        "kubectl run pulled --image=lab/web:1 --image-pull-policy=Always && kubectl wait --for=condition=Ready pod/pulled --timeout=120s",
    );
    pods_reach_each_other(lab, 2);
    assert_eq!(
        sh(lab, "grep -aoE 'CONNECT [^ ]+' ~/site/proxy.log | sort -u"),
        "CONNECT mirror.example:5000"
    );
    let environment = lab.host("cp1").sh(
        "tr '\\0' '\\n' </proc/$(systemctl start nix-daemon && systemctl show -P MainPID nix-daemon)/environ",
    );
    assert!(environment.contains("https_proxy=http://ci:") && environment.contains("10.42.0.0/16"));
}

#[test]
#[ignore = "takes a quarter of an hour: make test-features"]
fn k3s_lives_at_a_site_without_the_internet() {
    live_at_a_site(Distribution::K3s);
}

#[test]
#[ignore = "takes a quarter of an hour: make test-features"]
fn kubeadm_lives_at_a_site_without_the_internet() {
    live_at_a_site(Distribution::Kubeadm);
}
