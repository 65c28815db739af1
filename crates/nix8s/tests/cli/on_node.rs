//! The commands that run on machines, with another root directory.

use std::os::unix::fs::PermissionsExt;

use crate::project::Project;
use crate::project::Ran;

fn on_node(project: &Project, args: &[&str], stdin: &str) -> Ran {
    let root = project.path().display().to_string();
    let args: Vec<&str> = ["on-node", "--root", &root].into_iter().chain(args.iter().copied()).collect();
    project.run_reading(&args, stdin.as_bytes())
}

#[test]
fn files_are_written_whole_below_one_directory_and_nowhere_else() {
    let project = Project::new("");
    let path = "/var/lib/nix8s/membership.json";
    assert_eq!(on_node(&project, &["write", path], "{\"a\": 1}").code, 0);
    let file = project.path().join("var/lib/nix8s/membership.json");
    let mode = |path: &std::path::Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&file), mode(file.parent().unwrap())), (0o600, 0o700));
    assert_eq!(on_node(&project, &["read", path], "").stdout, "{\"a\": 1}");
    for evil in
        ["/etc/passwd", "/var/lib/nix8s/../../../etc/passwd", "/var/lib/nix8s/", "/var/lib/nix8s/.x", "x"]
    {
        let ran = on_node(&project, &["write", evil], "x");
        assert_eq!(ran.code, 4, "{evil}: {}", ran.stderr);
        assert_eq!(on_node(&project, &["read", evil], "").code, 4, "{evil}");
    }
    // A failed write leaves the old content.
    std::fs::create_dir(project.path().join("var/lib/nix8s/folder")).unwrap();
    let ran = on_node(&project, &["write", "/var/lib/nix8s/folder"], "x");
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("could not write /var/lib/nix8s/folder"), "{}", ran.stderr);
}

#[test]
fn secrets_are_written_with_their_modes_and_nothing_else_is() {
    let project = Project::new("");
    let files = r#"{ "etc/ssh/nix8s_authorized_keys": { "mode": 420, "text": "ssh-ed25519 AAAA\n" },
        "var/lib/nix8s/secrets/agent-token": { "mode": 384, "text": "hunter2" } }"#;
    let ran = on_node(&project, &["deliver"], files);
    assert_eq!((ran.code, ran.stderr.as_str()), (0, ""));
    let mode = |path: &str| project.path().join(path).metadata().unwrap().permissions().mode() & 0o777;
    let modes =
        ["etc/ssh/nix8s_authorized_keys", "var/lib/nix8s/secrets/agent-token", "var/lib/nix8s/secrets"]
            .map(mode);
    assert_eq!(modes, [0o644, 0o600, 0o700]);
    for evil in [
        "etc/passwd",
        "/etc/ssh/nix8s_authorized_keys",
        "var/lib/nix8s/secrets/../x",
        "var/lib/nix8s/secrets/x",
    ] {
        let ran = on_node(
            &project,
            &["deliver"],
            &format!(r#"{{ "{evil}": {{ "mode": 384, "text": "hunter2" }} }}"#),
        );
        assert_eq!(ran.code, 4, "{evil}: {}", ran.stderr);
        assert!(!ran.stderr.contains("hunter2"));
    }
    let ran = on_node(&project, &["deliver"], "hunter2");
    assert!(ran.code == 64 && !ran.stderr.contains("hunter2"), "{}", ran.stderr);
}

#[test]
fn a_failed_write_leaves_no_temporary_file() {
    let project = Project::new("");
    let directory = project.path().join("etc/ssh");
    std::fs::create_dir_all(directory.join("nix8s_authorized_keys")).unwrap();
    let files = r#"{ "etc/ssh/nix8s_authorized_keys": { "mode": 420, "text": "ssh-ed25519 AAAA\n" } }"#;
    let ran = on_node(&project, &["deliver"], files);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 1);
}

#[test]
fn a_mark_is_seen_by_the_next_probe_and_is_on_the_boot_partition_too() {
    let project = Project::new("");
    std::fs::create_dir_all(project.path().join("boot/EFI")).unwrap();
    project.write("etc/os-release", b"ID=nixos\nVERSION_ID=\"26.05\"\n");
    let mark = r#"{"cluster":"prod","machine":"prod-w1","installation":"i1","booted":true}"#;
    assert_eq!(on_node(&project, &["adopt"], mark).code, 0);
    assert_eq!(std::fs::read_to_string(project.path().join("boot/EFI/nix8s/identity.json")).unwrap(), mark);
    let probe = on_node(&project, &["probe"], "").json();
    assert_eq!(probe["mark"]["installation"], "i1");
    assert_eq!(probe["os"]["nix-os"]["release"], "26.05");
    assert_eq!(on_node(&project, &["adopt"], "no mark, and maybe a secret").code, 64);
}

#[test]
fn a_managed_disk_is_recognised_by_its_partitions() {
    let project = Project::new("");
    project.disk();
    let root = project.path().display().to_string();
    let mut command = project.command(&["on-node", "--root", &root, "probe"]);
    let ran = command.env("PATH", format!("{root}/bin:/usr/bin:/bin")).output().unwrap();
    let disks = Ran::from(ran).json()["hardware"]["disks"].clone();
    let describe_disk =
        |disk: &serde_json::Value| (disk["paths"][0].to_string(), disk["content"].to_string());
    let summaries: Vec<_> = disks.as_array().unwrap().iter().map(describe_disk).collect();
    assert_eq!(summaries, [("\"/dev/sda\"".to_owned(), "\"ours\"".to_owned())]);
}

#[test]
fn a_k3s_server_with_sqlite_is_distinguished_from_one_with_etcd() {
    let project = Project::new("");
    let seen = || {
        let probe = on_node(&project, &["probe"], "").json();
        (probe["datastore"].as_bool().unwrap(), probe["sqlite"].as_bool().unwrap())
    };
    assert_eq!(seen(), (false, false));
    project.write("var/lib/rancher/k3s/server/db/state.db", b"SQLite format 3");
    assert_eq!(seen(), (true, true));
    project.write("var/lib/rancher/k3s/server/db/etcd/member/wal/0.wal", b"");
    assert_eq!(seen(), (true, false), "where there is etcd, it is what counts");
}

/// etcd 3.6 after its data was deleted, as kubeadm's kubelet logs it.
#[test]
fn an_etcd_member_that_has_lost_its_data_says_so() {
    const PANIC: &str = "2026-12-23T07:33:13.840530133Z stderr F panic: tocommit(835) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?\n";
    let project = Project::new("");
    let seen = || on_node(&project, &["probe"], "").json()["data_lost"].as_bool();
    project.write("var/log/pods/kube-system_etcd-cp3_3276/etcd/2.log", PANIC.as_bytes());
    assert_eq!(seen(), None, "there is no etcd here any more");
    project.write("etc/kubernetes/pki/etcd/ca.crt", b"");
    assert_eq!(seen(), Some(true));
    project.write("var/log/pods/kube-system_etcd-cp3_3276/etcd/3.log", b"it starts\n");
    assert_eq!(seen(), None, "that was an earlier start");
    // It may not begin a cluster, and has only made an empty database.
    project.write("etc/kubernetes/manifests/etcd.yaml", b"    - --data-dir=/var/lib/etcd\n");
    project.write("var/lib/etcd/member/snap/db", b"");
    assert_eq!(seen(), Some(true));
    project.write("var/lib/etcd/member/wal/0.wal", b"");
    assert_eq!(seen(), None);
}

/// The answers of etcd 3.6 on a machine with both kinds of addresses, next to a member that is down and one that is a
/// learner, and the handling of brackets by curl unless an option makes it ignore them. `listens` contains the addresses of
/// the machine's own etcd, and `k3s` exists if that is k3s's: then port 2379 is only for gRPC, and curl gets an empty
/// 415 there.
const ETCD: &str = r#"
glob=yes fail=
for word; do
  case $word in
    --globoff) glob= ;;
    --fail) fail=yes ;;
    *'['*) [ -z "$glob" ] || { echo "curl: (3) bad range in URL position 9:" >&2; exit 3; } ;;
  esac
done
case $word in
  https://10.0.0.12:2379/etcdserverpb.KV/Range | https://\[fd00::1\]:2379/etcdserverpb.KV/Range)
    [ "$(od -An -tx1 | tr -d ' ')" = 00000000080a066865616c7468 ] || exit 1
    printf 'HTTP/2 200 \r\ncontent-type: application/grpc\r\n\r\ngrpc-status: 0\r\n'
    exit ;;
  https://10.0.0.12:2380/downgrade/enabled | https://\[fd00::1\]:2380/downgrade/enabled)
    case "$*" in *--http1.1*) ;; *) exit 18 ;; esac
    case "$*" in */pki/etcd/peer.crt*) exit ;; *) exit 52 ;; esac ;;
  https://10.0.0.14:2379/etcdserverpb.KV/Range) printf 'HTTP/2 200 \r\ngrpc-status: 9\r\n'; exit ;;
esac
own=${word#https://} own=${own%%/*}
grep -qxF "$own" "${0%/*}/listens" || exit 7
case $own in
  *:2379) if [ -e "${0%/*}/k3s" ]; then [ -z "$fail" ] || exit 22; exit 0; fi ;;
esac
case $word in
  */version) echo '{"etcdserver":"3.6.5","etcdcluster":"3.6.0","storage":"3.6.0"}' ;;
  */v3/cluster/member/list) cat <<'END'
{"header":{"cluster_id":"1","member_id":"2","raft_term":"3"},"members":[{"ID":"1","name":"cp1","peerURLs":["https://[fd00::1]:2380"],"clientURLs":["https://[fd00::1]:2379"]},{"ID":"2","name":"cp2","peerURLs":["https://10.0.0.12:2380"],"clientURLs":["https://10.0.0.12:2379","https://[fd00::2]:2379"]},{"ID":"3","name":"cp3","peerURLs":["https://[fd00::3]:2380"],"clientURLs":["https://[fd00::3]:2379"]},{"ID":"4","name":"cp4","peerURLs":["https://10.0.0.14:2380"],"clientURLs":["https://10.0.0.14:2379"],"isLearner":true}]}
END
  ;;
  *) exit 22 ;;
esac"#;

#[test]
fn the_health_of_etcd_members_is_checked_with_any_kind_of_address() {
    const KUBEADM: &str = "etc/kubernetes/pki/etcd/ca.crt";
    const K3S: &str = "var/lib/rancher/k3s/server/tls/etcd/server-ca.crt";
    const K0S: &str = "var/lib/k0s/pki/etcd/ca.crt";
    // Each listens only on the loopback address of the cluster's first address family. k3s spoke HTTP on port 2379
    // before v1.28.3.
    for (authority, listens, is_k3s) in [
        (KUBEADM, "127.0.0.1:2379\n", false),
        (KUBEADM, "[::1]:2379\n", false),
        (K3S, "127.0.0.1:2379\n127.0.0.1:2382\n", true),
        (K3S, "[::1]:2379\n[::1]:2382\n", true),
        (K3S, "127.0.0.1:2379\n", false),
        (K0S, "127.0.0.1:2379\n", false),
    ] {
        let project = Project::new("");
        project.programs(&[("curl", ETCD)]);
        project.write(authority, b"");
        project.write("bin/listens", listens.as_bytes());
        if is_k3s {
            project.write("bin/k3s", b"");
        }
        let root = project.path().display().to_string();
        let mut command = project.command(&["on-node", "--root", &root, "probe"]);
        let ran = command.env("PATH", format!("{root}/bin:/usr/sbin:/usr/bin:/sbin:/bin")).output().unwrap();
        let members = Ran::from(ran).json()["etcd"].clone();
        let describe_member = |member: &serde_json::Value| {
            format!("{} {} {}", member["name"], member["healthy"], member["learner"])
        };
        let summaries: Vec<_> = members.as_array().into_iter().flatten().map(describe_member).collect();
        let expected =
            [r#""cp1" true null"#, r#""cp2" true null"#, r#""cp3" false null"#, r#""cp4" false true"#];
        assert_eq!(summaries, expected, "{authority} {listens}");
    }
}

/// Removing a member uses the same address of etcd as the probe.
#[test]
fn etcdctl_is_given_the_address_where_etcd_listens() {
    for own in ["127.0.0.1:2379", "[::1]:2379"] {
        let project = Project::new("");
        project.programs(&[("curl", ETCD), ("etcdctl", "printf '%s\\n' \"$@\"")]);
        project.write("etc/kubernetes/pki/etcd/ca.crt", b"");
        let root = project.path().display().to_string();
        let etcdctl = || {
            let words = ["on-node", "--root", &root, "etcdctl", "member", "remove", "b2"];
            let path = format!("{root}/bin:/usr/sbin:/usr/bin:/sbin:/bin");
            Ran::from(project.command(&words).env("PATH", path).output().unwrap())
        };
        let ran = etcdctl();
        let expected = "error[N8S-0215]: etcd does not answer on this machine\n";
        assert_eq!((ran.code, ran.stderr.as_str()), (1, expected));
        project.write("bin/listens", own.as_bytes());
        let ran = etcdctl();
        let keys = format!("{root}/etc/kubernetes/pki/etcd").replace("//", "/");
        let stdout = ran.stdout.replace("//", "/").replace(&keys, "KEYS");
        let expected = format!(
            "--endpoints=https:/{own}\n--cacert=KEYS/ca.crt\n--cert=KEYS/healthcheck-client.crt\n\
             --key=KEYS/healthcheck-client.key\nmember\nremove\nb2\n"
        );
        assert_eq!((ran.code, stdout), (0, expected));
    }
}

#[test]
fn k3s_restarts_again_when_a_removal_is_withdrawn() {
    let project = Project::new("");
    // It restarts again and again, because it has lost its data.
    let systemctl = "case $1 in is-active) echo activating ;; *) echo \"$@\" >&2 ;; esac";
    project.programs(&[("systemctl", systemctl)]);
    project.write("members", b"{}");
    let root = project.path().display().to_string();
    let path = format!("{root}/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    let on_node = |args: &[&str]| {
        let mut command = project.command(&[&["on-node", "--root", &root], args].concat());
        let stdin = std::fs::File::open(project.path().join("members")).unwrap();
        let ran = Ran::from(command.env("PATH", &path).stdin(stdin).output().unwrap());
        assert_eq!(ran.code, 0, "{}", ran.all());
        ran
    };
    let write = || on_node(&["write", "/var/lib/nix8s/membership.json"]).stderr;
    let members = || on_node(&["probe"]).json()["membership"].clone();
    assert_eq!(write(), "");
    let digest = members();
    assert!(digest.is_string(), "{digest}");
    assert_eq!(on_node(&["stay-out"]).stderr, "daemon-reload\nstop k3s.service\n");
    let file = project.path().join("run/systemd/system/k3s.service.d/nix8s-leaves.conf");
    assert!(file.exists());
    // So it gets the membership data again when it should stay.
    assert!(members().is_null());
    assert_eq!(on_node(&["write", "/var/lib/nix8s/other"]).stderr, "");
    assert!(file.exists());
    assert_eq!(write(), "daemon-reload\nstart --no-block k3s.service\n");
    assert!(!file.exists());
    assert_eq!((members(), write()), (digest, String::new()));
}

/// systemd-boot prefers the default that the firmware stores to the one in loader.conf, which NixOS writes.
#[test]
fn a_default_in_the_firmware_is_removed_if_it_selects_another_system() {
    let variable = "sys/firmware/efi/efivars/LoaderEntryDefault-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f";
    let boot_entry_after = |remembered: Option<&str>| {
        let project = Project::new("");
        let quiet = [("nix-env", "exit 0"), ("systemctl", "exit 3"), ("systemd-run", "exit 0")];
        project.programs(&quiet);
        project.programs(&[("journalctl", "exit 0"), ("bootctl", "echo \"$*\" >> \"$0.told\"")]);
        for (generation, system) in [(6, "old"), (7, "new"), (8, "new")] {
            let entry = format!("title NixOS\noptions init=/nix/store/{system}-nixos/init quiet\n");
            let path = format!("boot/loader/entries/nixos-generation-{generation}.conf");
            project.write(&path, entry.as_bytes());
        }
        project.write("nix/store/new-nixos/bin/switch-to-configuration", b"");
        if let Some(entry) = remembered {
            let text = entry.encode_utf16().chain([0]).flat_map(u16::to_le_bytes);
            project.write(variable, &[7, 0, 0, 0].into_iter().chain(text).collect::<Vec<u8>>());
        }
        let root = project.path().display().to_string();
        let switch = ["on-node", "--root", &root, "switch", "--boot-only", "/nix/store/new-nixos"];
        let mut command = project.command(&switch);
        let path = format!("{root}/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        let ran = Ran::from(command.env("PATH", path).output().unwrap());
        assert_eq!(ran.code, 0, "{}", ran.all());
        std::fs::read_to_string(project.path().join("bin/bootctl.told")).unwrap()
    };
    assert_eq!(boot_entry_after(Some("nixos-generation-6.conf")), "set-default \nset-oneshot \n");
    // Some releases of NixOS store their default there.
    assert_eq!(boot_entry_after(Some("nixos-generation-8.conf")), "set-oneshot \n");
    assert_eq!(boot_entry_after(None), "set-oneshot \n");
}

/// The tests in the lab check how systemd runs it.
#[test]
fn kubeadm_is_begun_in_a_unit_with_what_it_needs_and_without_secrets() {
    let project = Project::new("");
    let begun = "printf '%s\\n' \"$@\" > \"$0.begun\"; cat run/nix8s/*.json; exit 1";
    let says = "case $* in *--identifier=nix8s-runs-kubeadm-*) echo '[ERROR Swap]: swap is on' ;; esac";
    project.programs(&[("systemctl", "exit 3"), ("systemd-run", begun), ("journalctl", says)]);
    let root = project.path().display().to_string();
    let path = format!("{root}/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    let material = "10.0.0.1:6443\n--token\nabcdef.hunter2\n";
    project.write("material", material.as_bytes());
    let on_node = |args: &[&str]| {
        let mut command = project.command(&[&["on-node", "--root", &root], args].concat());
        let stdin = std::fs::File::open(project.path().join("material")).unwrap();
        let ran = command.env("PATH", &path).env("https_proxy", "http://me:hunter2@proxy").stdin(stdin);
        let ran = Ran::from(ran.output().unwrap());
        let begun = std::fs::read_to_string(project.path().join("bin/systemd-run.begun")).unwrap();
        let programs = "/run/current-system/sw/bin:/nix/var/nix/profiles/system/sw/bin";
        let arguments = begun.replace(&format!("{path}:{programs}"), "PATH").replace(&root, "");
        let completes = format!(
            "--property=ExecStopPost=\"{}\" on-node kubeadm-authorities complete\n",
            env!("CARGO_BIN_EXE_nix8s")
        );
        assert!(arguments.contains(&completes), "{arguments}");
        let arguments = arguments.replace(&completes, "");
        let arguments = arguments
            .lines()
            .map(|word| if word.contains("Identifier=nix8s-runs-kubeadm-") { "NAME" } else { word });
        (ran, arguments.skip(6).collect::<Vec<_>>().join("\n"))
    };
    let (ran, begun) =
        on_node(&["kubeadm", "--of", "/nix/store/a-system", "upgrade", "apply", "--yes", "v1.35.0"]);
    let expected = "NAME\n--setenv=PATH=PATH\n--setenv=https_proxy\n/nix/store/a-system/sw/bin/kubeadm\nupgrade\napply\n--yes\nv1.35.0\n\
                    --ignore-preflight-errors=CreateJob";
    assert_eq!(begun, expected);
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("[ERROR Swap]: swap is on\n"), "{}", ran.stderr);
    let message =
        "kubeadm upgrade apply exited with status 1; `journalctl -u nix8s-runs-kubeadm` on the machine";
    assert!(ran.stderr.contains(message), "{}", ran.stderr);

    // The settings for joining also apply to upgrades.
    let bears = |errors| format!(r#"{{"nodeRegistration":{{"ignorePreflightErrors":{errors}}}}}"#);
    let init = format!("{}\n---\n{{\"kind\":\"ClusterConfiguration\"}}", bears(r#"["Swap"]"#));
    project.write("etc/kubernetes/kubeadm-join.json", bears(r#"["Mem","Swap"]"#).as_bytes());
    project.write("etc/kubernetes/kubeadm.yaml", init.as_bytes());
    let (_, begun) = on_node(&["kubeadm", "upgrade", "node"]);
    assert!(
        begun.ends_with("\nkubeadm\nupgrade\nnode\n--ignore-preflight-errors=CreateJob,Mem,Swap"),
        "{begun}"
    );
    std::fs::remove_file(project.path().join("etc/kubernetes/kubeadm-join.json")).unwrap();

    // systemd would expand a variable in braces.
    let (ran, begun) = on_node(&["kubeadm-renew"]);
    assert!(begun.contains("\nkubeadm certs renew all\n") && !begun.contains("${"), "{begun}");
    assert!(ran.stderr.contains("kubeadm certs renew exited with status 1;"), "{}", ran.stderr);

    let (ran, begun) = on_node(&["kubeadm-join"]);
    let removed = "--property=ExecStopPost=/bin/sh -c \"rm -f '/run/nix8s/kubeadm-join.json'\"";
    let expected = format!(
        "NAME\n--setenv=PATH=PATH\n--setenv=https_proxy\n{removed}\nkubeadm\njoin\n--config\n/run/nix8s/kubeadm-join.json"
    );
    assert_eq!(begun, expected);
    assert!(ran.stderr.contains("abcdef.hunter2"), "it is in the file meanwhile: {}", ran.stderr);
    assert!(!project.path().join("run/nix8s/kubeadm-join.json").exists());

    // A kubeadm that still runs is not disturbed, and neither is its kubelet.
    project.programs(&[("systemctl", "[ \"$1\" = is-active ] || echo \"$@\" >&2")]);
    let (ran, _) = on_node(&["clean", "kubeadm"]);
    assert_eq!(ran.code, 1);
    assert_eq!(ran.stderr, "error[N8S-0215]: another kubeadm still runs on this machine\n");
}

#[test]
fn cleaning_removes_the_state_of_a_pod_network_only_if_the_cluster_has_used_it() {
    for (network, of_k3s, stays) in [("10-kube-ovn", "containerd", false), ("nerdctl", "flannel", true)] {
        let project = Project::new("");
        project.programs(&[("systemctl", "exit 0"), ("k3s-killall.sh", "exit 0")]);
        project.write("var/lib/rancher/k3s/agent/etc/containerd/config.toml", b"");
        project.write(&format!("var/lib/rancher/k3s/agent/etc/{of_k3s}/file"), b"");
        let files = [&format!("etc/cni/net.d/{network}.conflist"), "var/lib/ovn/ovnnb_db.db"];
        files.iter().for_each(|file| project.write(file, b""));
        let root = project.path().display().to_string();
        let mut command = project.command(&["on-node", "--root", &root, "clean", "--destroy", "k3s"]);
        let ran = Ran::from(command.env("PATH", format!("{root}/bin:/usr/bin:/bin")).output().unwrap());
        assert_eq!(ran.code, 0, "{}", ran.stderr);
        assert_eq!(files.map(|file| project.path().join(file).exists()), [stays; 2]);
    }
}

/// With a disk mounted in place of etcd's own: cleans the machine, lists the remaining files, and probes it.
const WITH_A_DISK: &str = "
k3s=$1/var/lib/rancher/k3s
mount -t tmpfs disk \"$k3s/server/db\" || exit 77
mkdir -p \"$k3s/server/db/etcd/member\" \"$k3s/server/tls/etcd\"
\"$2\" on-node --root \"$1\" clean k3s || exit
(cd \"$k3s\" && find . -mindepth 1 | tr '\\n' ' ' && echo)
\"$2\" on-node --root \"$1\" probe";

#[test]
fn cleaning_empties_the_disk_of_etcd_and_leaves_no_sign_of_a_distribution() {
    let project = Project::new("");
    project.programs(&[("systemctl", "exit 0"), ("k3s-killall.sh", "exit 0")]);
    project.write("var/lib/rancher/k3s/agent/etc/x", b"");
    std::fs::create_dir_all(project.path().join("var/lib/rancher/k3s/server/db")).unwrap();
    let mut command = std::process::Command::new("unshare");
    command.args(["--map-root-user", "--mount", "--net", "sh", "-c", WITH_A_DISK, "sh"]).arg(project.path());
    let path = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", project.path().join("bin").display());
    let ran = command.arg(env!("CARGO_BIN_EXE_nix8s")).env("PATH", path).output();
    let may_mount = |ran: &std::process::Output| {
        ran.status.code() != Some(77) && !String::from_utf8_lossy(&ran.stderr).starts_with("unshare:")
    };
    let Some(ran) = ran.ok().filter(may_mount).map(Ran::from) else {
        nix8s_lab::report_skipped("nothing can be mounted here (unshare of util-linux)");
        return;
    };
    assert_eq!(ran.code, 0, "{}", ran.all());
    let (left, probe) = ran.stdout.split_once('\n').unwrap();
    assert_eq!(left, "./server ./server/db ");
    let probe: serde_json::Value = serde_json::from_str(probe).unwrap();
    assert_eq!((&probe["datastore"], &probe["distribution_state"]), (&false.into(), &false.into()));
}

#[test]
fn rule_2_a_machine_refuses_when_it_is_not_the_planned_one() {
    let project = Project::new("");
    project.write("etc/os-release", b"ID=nixos\nVARIANT_ID=installer\n");
    project.write("sys/class/dmi/id/product_uuid", b"4C4C4544-0001\n");
    let expected = |uuid: &str| {
        let hardware = format!(r#"{{"uuid":"{uuid}","macs":[],"disks":[]}}"#);
        format!(
            r#"{{"hardware":{hardware},"erase":[],"foreign":false,"ours":false,"mark":null,"any_mark":false}}"#
        )
    };
    let ran = on_node(&project, &["confirm"], &expected("4c4c4544-0001"));
    assert_eq!((ran.code, ran.stderr.as_str()), (0, ""));
    let ran = on_node(&project, &["confirm"], &expected("4c4c4544-0002"));
    assert_eq!(ran.code, 4);
    assert!(ran.stderr.contains("this machine's UUID is 4c4c4544-0001, not 4c4c4544-0002"), "{}", ran.stderr);
    let mark = r#"{"cluster":"prod","machine":"prod-w1","installation":"i1","booted":true}"#;
    project.write("var/lib/nix8s/identity.json", mark.as_bytes());
    let ran = on_node(&project, &["confirm"], &expected("4c4c4544-0001"));
    assert!(ran.stderr.contains("already has a nix8s installation"), "{}", ran.stderr);
}

#[test]
fn a_machine_whose_etcd_listens_without_answering_keeps_its_data() {
    const LOG: &str = "var/lib/rancher/k3s/server/db/etcd/member/wal/0.wal";
    let project = Project::new("");
    project.programs(&[("curl", "exit 28"), ("systemctl", "exit 3")]);
    // If the port is in use, a real etcd of this computer listens there, which serves just as well.
    let _etcd = std::net::TcpListener::bind("127.0.0.1:2382");
    project.write("var/lib/rancher/k3s/server/tls/etcd/server-ca.crt", b"");
    project.write(LOG, b"");
    let root = project.path().display().to_string();
    let mut command = project.command(&["on-node", "--root", &root, "clean", "k3s"]);
    let ran = Ran::from(command.env("PATH", format!("{root}/bin:/usr/bin:/bin")).output().unwrap());
    assert!(ran.code == 1 && ran.stderr.contains("etcd"), "{}", ran.stderr);
    assert!(project.path().join(LOG).exists());
}
