//! k0s on a machine: the scripts that start it, and nix8s's own part, with a substitute that accepts the arguments of
//! the real k0s.

use std::fs::File;
use std::path::Path;
use std::process::Command;

use nix8s_core::secret::authority::Trust;
use nix8s_core::secret::authority::read_staged_trust;
use nix8s_core::tool::k0s::NEXT_AUTHORITIES;

use crate::project::Project;
use crate::project::Ran;

/// The files that NixOS makes for k0s; a test in `tests/nix` compares them with those of its modules.
const OF_NIXOS: &str = include_str!("../../../nix8s-lab/src/toy/k0s.txt");

/// One of these files, for a machine.
fn of_nixos(name: &str) -> String {
    let (_, rest) = OF_NIXOS.split_once(&format!("==> {name} <==\n")).unwrap();
    rest.split("\n==> ").next().unwrap().replace("@name@", "m").replace("@address@", "10.0.0.1")
}

/// Accepts the arguments of `k0s controller` and `k0s worker` that nix8s uses (k0s 1.35, pkg/config/cli.go), reads the
/// member of etcd from `k0s.yaml`, and creates the same files as they do when a machine has initialised a cluster or joined
/// one. Its actions are recorded in `did`.
const K0S: &str = r#"
root=${0%/bin/k0s}
[ "$1" != kubectl ] || exit 0
role=$1 token=
shift
for word; do
  case $role$word in
    *--kubelet-root-dir=/* | *--kubelet-extra-args=--* | *--labels=?*=* | *--taints=?*:*) ;;
    *--ignore-pre-flight-checks) ;;
    *--token-file=*) token=$(cat "${word#*=}") || exit 1 ;;
    controller--enable-worker | controller--no-taints | controller--disable-components=*) ;;
    *) echo "Error: unknown flag: $word" >&2; exit 1 ;;
  esac
done
mkdir -p "$root/var/lib/k0s/etcd/member/snap" "$root/var/lib/k0s/pki"
case $role in
  worker)
    [ -e "$root/var/lib/k0s/kubelet.conf" ] || [ "$token" = "H4sIworker" ] || { echo 'Error: no join token given' >&2; exit 1; }
    did=joined ;;
  controller)
    config=$root/etc/k0s/k0s.yaml
    grep -q '"apiVersion":"k0s.k0sproject.io/v1beta1","kind":"ClusterConfig"' "$config" || { echo 'Error: invalid node config' >&2; exit 1; }
    sed 's/.*"etcd":{"extraArgs":{"name":"\([^"]*\)"},"peerAddress":"\([^"]*\)".*/\1=\2/' "$config" >"$root/member"
    did=begun
    [ -z "$token" ] || did=joined
    [ ! -e "$root/var/lib/k0s/etcd/member/snap/db" ] || did='gone on'
    : >"$root/var/lib/k0s/etcd/member/snap/db" ;;
esac
: >"$root/var/lib/k0s/kubelet.conf"
echo "$did" >>"$root/did"
"#;

fn machine() -> Project {
    let project = Project::new("");
    project.programs(&[("k0s", K0S), ("systemctl", "echo \"$*\" >>\"${0%/bin/systemctl}/asked\"")]);
    project.write("etc/k0s/k0s.yaml", of_nixos("control-plane/etc/k0s/k0s.yaml").as_bytes());
    project
        .write("etc/nix8s/k0s-registration", b"--labels=rack=r1,zone=a\n--taints=dedicated=db:NoSchedule\n");
    project
}

fn on_node(project: &Project, args: &[&str], stdin: &str) -> Ran {
    let root = project.path().display().to_string();
    let args: Vec<&str> = ["on-node", "--root", &root].into_iter().chain(args.iter().copied()).collect();
    project.write("stdin", stdin.as_bytes());
    let stdin = File::open(project.path().join("stdin")).unwrap();
    let path = format!("{root}/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    Ran::from(project.command(&args).env("PATH", path).stdin(stdin).output().unwrap())
}

/// Runs the script that starts the unit of a role, from the NixOS side.
fn starts(project: &Project, role: &str) -> Result<String, String> {
    let texts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../nix/distributions/k0s");
    let root = project.path();
    let run = |text: &str, args: &[&str]| {
        let mut command = Command::new("sh");
        command.arg(texts.join(text)).args(args).env("NIX8S_ROOT", root);
        command.env("MAINPID", std::process::id().to_string()).output().unwrap()
    };
    let program = root.join("bin/k0s").display().to_string();
    let unit = of_nixos(if role == "controller" {
        "control-plane/units/k0s.service"
    } else {
        "worker/units/k0s.service"
    });
    let line = unit.lines().find_map(|line| Some(line.split_once("@programs@/k0s ")?.1)).unwrap();
    // Every second part is in quotes.
    let parts = line.split('"').enumerate();
    let arguments =
        parts.flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
    let started = run("start.sh", &[program.as_str()].into_iter().chain(arguments).collect::<Vec<_>>());
    if !started.status.success() {
        return Err(String::from_utf8_lossy(&started.stderr).into_owned());
    }
    assert!(run("joined.sh", &[]).status.success());
    let did = std::fs::read_to_string(root.join("did")).unwrap();
    Ok(did.lines().last().unwrap().to_owned())
}

#[test]
fn a_control_plane_that_began_the_cluster_never_begins_another() {
    let project = machine();
    assert_eq!(on_node(&project, &["k0s", "begin"], "").code, 0);
    let asked = std::fs::read_to_string(project.path().join("asked")).unwrap();
    assert_eq!(asked, "restart --no-block k0s.service\n");
    assert_eq!(starts(&project, "controller").as_deref(), Ok("begun"));
    assert_eq!(std::fs::read_to_string(project.path().join("member")).unwrap().trim(), "m=10.0.0.1");
    assert_eq!(starts(&project, "controller").as_deref(), Ok("gone on"));
    std::fs::remove_dir_all(project.path().join("var/lib/k0s")).unwrap();
    let why = starts(&project, "controller").unwrap_err();
    assert!(why.contains("no data of its cluster, and no token to join it"), "{why}");
}

#[test]
fn a_token_is_used_once_and_is_on_no_disk() {
    for role in ["controller", "worker"] {
        let project = machine();
        assert!(starts(&project, role).is_err(), "it is not its turn");
        assert_eq!(on_node(&project, &["k0s", "join"], &format!("H4sI{role}")).code, 0);
        let token = project.path().join("run/nix8s/k0s-token");
        assert_eq!(std::fs::read_to_string(&token).unwrap(), format!("H4sI{role}"));
        assert_eq!(starts(&project, role).as_deref(), Ok("joined"));
        assert!(!token.exists());
        assert!(starts(&project, role).is_ok(), "it needs none any more");
    }
}

#[test]
fn a_worker_logs_in_again_with_a_new_token() {
    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n";
    let project = machine();
    on_node(&project, &["k0s", "join"], "H4sIworker");
    starts(&project, "worker").unwrap();
    project
        .write("var/lib/kubelet/pki/kubelet-client-current.pem", format!("{CERTIFICATE}its key").as_bytes());
    assert_eq!(on_node(&project, &["k0s", "log-in-again"], "H4sIworker").code, 0);
    assert!(!project.path().join("var/lib/k0s/kubelet.conf").exists());
    let kept = std::fs::read_to_string(project.path().join("var/lib/kubelet/pki/kubelet-client-current.pem"));
    assert_eq!(kept.unwrap(), CERTIFICATE);
    assert_eq!(starts(&project, "worker").as_deref(), Ok("joined"));
}

#[test]
fn a_control_plane_takes_the_authorities_that_another_one_made() {
    let project = machine();
    assert_eq!(on_node(&project, &["k0s-authorities", "--take"], "").code, 1);
    let next = on_node(&project, &["k0s-authorities"], "").stdout;
    on_node(&project, &["write", NEXT_AUTHORITIES], &next);
    assert_eq!(on_node(&project, &["k0s-authorities", "--take"], "").code, 0);
    let taken = std::fs::read_to_string(project.path().join("var/lib/k0s/pki/ca.crt")).unwrap();
    assert_eq!(taken.matches("BEGIN CERTIFICATE").count(), 1, "k0s refuses several");
    assert!(read_staged_trust(&next).is_some() && Trust::from_pem(&taken) == read_staged_trust(&next));
}

#[test]
fn the_admin_kubeconfig_can_be_fetched_and_no_key_next_to_it() {
    let project = machine();
    project.write("var/lib/k0s/pki/admin.conf", b"kind: Config\n");
    project.write("var/lib/k0s/pki/ca.key", b"hunter2");
    assert_eq!(on_node(&project, &["read", "/var/lib/k0s/pki/admin.conf"], "").stdout, "kind: Config\n");
    assert_eq!(on_node(&project, &["read", "/var/lib/k0s/pki/ca.key"], "").code, 4);
}
