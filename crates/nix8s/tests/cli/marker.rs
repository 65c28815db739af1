//! Puts a marker into every setting that can hold a credential, runs every command, and searches the output, the arguments of child
//! processes, the state and the generated flake. Helm and curl are real. `clusters/team.rs` does the same search with real machines.

use std::io::BufRead;
use std::io::BufReader;
use std::io::Write;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;
use std::process::Stdio;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::desk::Desk;
use crate::project::Ran;
use crate::project::SMALL;

/// `CREDENTIAL` becomes the marker itself, or a reference to a secret with the marker.
const SETTINGS: &str = r#"
    backup: { to: "s3://backups", endpoint: "http://SERVER", accessKey: id, secretKey: "${secret:marker}" }
    etcd: { snapshot: { s3: { bucket: b, accessKey: id, secretKey: "CREDENTIAL" } } }
    secrets: { token: MARKER-token, files: { app: { content: "${secret:marker}" } } }
    gates: { http: [{ url: "http://me:CREDENTIAL@SERVER/" }] }
    scripts: [{ name: login, when: post-join, text: "login --password CREDENTIAL" }]
    helm:
      repos: { own: "http://me:CREDENTIAL@SERVER" }
      charts:
        web: { chart: own/web, version: 1.0.0, values: { s3: { secretAccessKey: "CREDENTIAL" }, env: [{ name: DB_PASSWORD, value: "CREDENTIAL" }] } }
        direct: { chart: "http://me:CREDENTIAL@SERVER/web-1.0.0.tgz", version: 1.0.0, values: { url: "postgres://me:CREDENTIAL@db" } }
    manifests:
      resources:
        fetched: { url: "http://me:CREDENTIAL@SERVER/object.yaml" }
        inline: { content: { apiVersion: v1, kind: Secret, metadata: { name: inline }, stringData: { any: "CREDENTIAL" } } }
    members:"#;

const BACKEND: &str =
    "  terraform: { provider: hcloud, backend: { type: s3, bucket: b, secret_key: \"CREDENTIAL\" } }\n";

/// Every command, in an order in which the simulated cluster exists for most of them.
const COMMANDS: &str = "validate; validate --full; doctor; config show; config export --to yaml; config export --to colmena; \
    config export --to cluster-nix; objects; images; bundle create bundle; bundle load bundle; plan; plan --simulate --out saved.plan; apply --simulate --yes --plan saved.plan; rehearse --simulate; status --simulate; \
    events --simulate; report --simulate; graph; explain clusters; node list --simulate; discover; monitoring alerts; pxe settings dnsmasq; lima status; \
    iso build cp1; hive build; ssh cp1; exec prod -- true; logs cp1; kubeconfig; operator manifests; secrets check; secrets show; \
    backup list; backup now --simulate; restore prod --from newest --simulate; recover prod --simulate; certs check --simulate; update; state push; \
    reboot --all --simulate --yes; shutdown --simulate --dry-run; start --simulate; rollback --simulate --list; support; completions bash; man; version; init; simulate power-off w2; destroy prod --simulate; reset prod --simulate";

/// Serves a directory to clients that log in with this password.
fn serve_directory(directory: PathBuf, password: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, login) = (listener.local_addr().unwrap(), BASE64_STANDARD.encode(format!("me:{password}")));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let request: String = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let path = request.split(' ').nth(1).filter(|_| request.contains(&login));
            let _ = match path.and_then(|path| std::fs::read(directory.join(&path[1..])).ok()) {
                Some(body) => stream.write_all(&[b"HTTP/1.0 200 OK\r\n\r\n", body.as_slice()].concat()),
                None => stream.write_all(b"HTTP/1.0 401 Unauthorized\r\n\r\n"),
            };
        }
    });
    address.to_string()
}

/// A project with a chart repository, and with programs that log their arguments.
fn prepare_desk() -> Option<Desk> {
    let find_program = |name| {
        std::env::split_paths(&std::env::var_os("PATH")?)
            .map(|directory| directory.join(name))
            .find(|path| path.is_file())
    };
    let (Some(helm), Some(curl)) = (find_program("helm"), find_program("curl")) else {
        nix8s_lab::report_skipped("helm or curl is not installed");
        return None;
    };
    let desk = Desk::new("");
    let log = format!("#!/bin/sh\necho \"$0 $*\" >>'{}/arguments'\n", desk.home.path().display());
    desk.program("helm", &format!("{log}exec {} \"$@\"", helm.display()));
    // `doctor` also asks the machines' addresses, which do not belong to this test.
    desk.program("curl", &format!("{log}exec {} --connect-to ::127.0.0.1: \"$@\"", curl.display()));
    for name in
        ["ssh", "ssh-keyscan", "sftp", "nix", "nixos-anywhere", "terraform", "tofu", "limactl", "colmena"]
    {
        desk.program(name, &format!("{log}[ \"$1\" = --version ] && echo 'nix (Nix) 2.26.3'"));
    }
    desk.project.write("web/Chart.yaml", b"apiVersion: v2\nname: web\nversion: 1.0.0\n");
    desk.project.write("web/templates/all.yaml", b"apiVersion: v1\nkind: ConfigMap\nmetadata: { name: {{ .Release.Name }} }\ndata: { all: {{ toJson .Values | quote }} }\n");
    desk.project
        .write("served/object.yaml", b"{ apiVersion: v1, kind: ConfigMap, metadata: { name: fetched } }");
    for args in [["package", "web", "--destination=served"], ["repo", "index", "served"]] {
        assert!(
            Command::new(&helm)
                .args(args)
                .current_dir(desk.project.path())
                .output()
                .unwrap()
                .status
                .success()
        );
    }
    Some(desk)
}

fn assert_marker_stays_secret(credential: &str, value: &str) {
    let Some(desk) = prepare_desk() else { return };
    let server = serve_directory(desk.project.path().join("served"), value);
    let yaml = (SMALL.replace("\n    members:", SETTINGS) + BACKEND).replace("SERVER", &server);
    // The first plan shows the change of every credential.
    desk.project.write("nix8s.yaml", yaml.replace("CREDENTIAL", "MARKER-former").as_bytes());
    desk.set_secret("marker", value);
    desk.project.write("nix8s.lock", b"{}");
    let mut output = desk.well(&["apply", "--simulate", "--yes"]).all();
    desk.project.write("nix8s.yaml", yaml.replace("CREDENTIAL", credential).as_bytes());
    assert_eq!(
        desk.well(&["objects", "--reveal"]).stdout.matches("MARKER").count(),
        4,
        "the values and logins are used"
    );

    let mut service = desk
        .command(&["run", "--simulate", "-o", "json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    output.extend(
        BufReader::new(service.stdout.take().unwrap())
            .lines()
            .map(Result::unwrap)
            .take_while(|line| !line.contains("rested")),
    );
    service.kill().and_then(|()| service.wait()).unwrap();
    for (command, format) in
        COMMANDS.split("; ").flat_map(|command| [(command, "--verbose"), (command, "--output=json")])
    {
        let ran = Ran::from(desk.command(&[format]).args(command.split(' ')).output().unwrap());
        assert!(!ran.stderr.contains("Usage:"), "{command}: {}", ran.all());
        output += &ran.all();
    }
    desk.project.write("printed", output.as_bytes());
    assert!(
        desk.project.find_flake().join("document.json").exists()
            && desk.home.path().join("arguments").exists()
    );
    let mut grep = Command::new("grep");
    grep.args(["-rE", "--exclude=nix8s.yaml", &format!("MARKER|{}", BASE64_STANDARD.encode("MARKER"))]);
    let found = Ran::from(grep.args([desk.project.path(), desk.home.path()]).output().unwrap());
    assert_eq!(found.code, 1, "{}", found.all());
}

#[test]
fn a_referenced_secret_appears_nowhere() {
    assert_marker_stays_secret("${secret:marker}", "MARKER/p@ss:\"word");
}

#[test]
fn a_credential_in_the_configuration_appears_nowhere_else() {
    assert_marker_stays_secret("MARKER-inline", "MARKER-inline");
}

#[test]
fn the_marker_tests_run_every_command() {
    let help = Desk::new("").well(&["--help"]).stdout;
    let listed = help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let tested: Vec<_> = COMMANDS
        .split("; ")
        .filter_map(|command| command.split(' ').next())
        .chain(["run", "nix8s"])
        .collect();
    let untested: Vec<_> =
        listed.filter(|word| word.starts_with(char::is_lowercase) && !tested.contains(word)).collect();
    assert_eq!(untested, [""; 0]);
}
