//! The page of `nix8s pxe serve`: a new machine reports, and a user approves it in a browser. All connections use the
//! loopback interface.

use std::fs;
use std::io::BufRead;
use std::io::BufReader;
use std::io::Read;
use std::io::Write;
use std::net::TcpListener;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;

use tempfile::TempDir;

use crate::browser::Browser;

/// Only HTTP, which needs no privileges.
const CONFIGURATION: &str = r#"
nodes:
  server: { role: control-plane, install: { disk: /dev/vda } }
  storage: { role: worker, install: { disk: /dev/vda } }
clusters:
  lab:
    version: "1.34"
    members:
      one: { node: server, provisioner: pxe, ip: 10.0.0.11, network: { mac: "52:54:00:00:00:01" } }
provisioning:
  pxe:
    server: { interface: lo }
    http: { port: PORT, tlsPort: 8443 }
    tftp: { enable: false }
    dhcp: { mode: "off" }
    discovery: { rules: [{ match: { memoryGb: ">= 16" }, assign: storage }] }
"#;

/// A string from a machine that would run a script if it were not escaped.
const HOSTILE: &str = "<img src=x onerror=document.title=1>";

/// A project with a running boot server.
struct Served {
    dir: TempDir,
    server: Child,
    /// The address of the boot server.
    boot: String,
    /// The address of the page.
    page: String,
}

impl Served {
    fn begin() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let put = |path: &str, text: &str| {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let [free, other] = [(); 2]
            .map(|()| TcpListener::bind("127.0.0.1:0").unwrap())
            .map(|free| free.local_addr().unwrap().port());
        put(
            "nix8s.yaml",
            &CONFIGURATION.replace("8443", &other.to_string()).replace("PORT", &free.to_string()),
        );
        for part in ["kernel", "initrd"] {
            put(&format!("files/installer/{part}"), "x");
        }
        put("root/etc/ssh/ssh_host_ed25519_key.pub", "ssh-ed25519 AAAAhost root@installer\n");
        put("root/proc/cpuinfo", "processor : 0\nvendor_id : GenuineIntel\n");
        put("root/proc/meminfo", "MemTotal: 32000000 kB\n");
        put("root/sys/class/dmi/id/sys_vendor", HOSTILE);
        assert!(nix8s(&dir).args(["secrets", "generate"]).output().unwrap().status.success());
        let mut serve = nix8s(&dir);
        serve.args(["pxe", "serve", "--files", "files", "--listen", "127.0.0.1:0"]).stdout(Stdio::null());
        Self::wait(dir, serve, format!("127.0.0.1:{free}"))
    }

    /// Starts a server, and waits until it prints the address of its page.
    fn wait(dir: TempDir, mut command: Command, boot: String) -> Self {
        let mut server = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut stderr = BufReader::new(server.stderr.take().unwrap());
        let mut line = String::new();
        while !line.starts_with("Page: http://") {
            line.clear();
            assert_ne!(stderr.read_line(&mut line).unwrap(), 0, "it ended: {:?}", server.wait());
        }
        let page = line["Page: http://".len()..].split('/').next().unwrap().to_owned();
        // Its later output is not read, but must not block it.
        std::thread::spawn(move || std::io::copy(&mut stderr, &mut std::io::sink()));
        Self { dir, server, boot, page }
    }

    fn at(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    fn password(&self) -> String {
        fs::read_to_string(self.at("state/page.password")).unwrap().trim().to_owned()
    }

    /// Boots a machine with this network card, which reports its hardware.
    fn report(&self, mac: &str) {
        let script = ask(&self.boot, &format!("GET /boot/{mac}"), &[], "");
        fs::write(self.at("root/proc/cmdline"), script).unwrap();
        let discovery = nix8s(&self.dir).args(["on-node", "discover", "--root", "root"]).output().unwrap();
        assert!(discovery.status.success(), "{}", String::from_utf8_lossy(&discovery.stderr));
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

fn nix8s(dir: &TempDir) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nix8s"));
    command.current_dir(dir.path()).env("NIX8S_STATE_DIR", dir.path().join("state"));
    command.env("HOME", dir.path()).env("XDG_CONFIG_HOME", dir.path().join(".config"));
    command
}

/// The whole response to a request, including its headers.
fn ask(at: &str, request: &str, headers: &[&str], body: &str) -> String {
    let mut stream = TcpStream::connect(at).unwrap();
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    let kind = "Content-Type: application/x-www-form-urlencoded";
    let length = body.len();
    write!(stream, "{request} HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\n{kind}\r\nContent-Length: {length}\r\n{headers}\r\n{body}")
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn a_new_machine_is_approved_in_a_browser() {
    let Some(mut browser) = Browser::open() else {
        return nix8s_lab::report_skipped("Chromium is not installed");
    };
    let served = Served::begin();
    browser.go(&format!("http://{}/", served.page));
    assert!(browser.text().contains("lab-one"), "{}", browser.text());
    // The machine appears without a reload.
    served.report("52-54-00-00-00-09");
    browser.wait_for("New machines");
    assert!(browser.text().contains(HOSTILE), "{}", browser.text());
    // A button that is replaced while it is pressed would not be clicked.
    browser.press("a.button");
    let stays = "(async () => { const it = document.querySelector('a.button'); it.dataset.is = 'outdated'; \
                 await renew(); return it.isConnected; })()";
    assert_eq!(browser.ask(stays), true);
    browser.click("a.button");
    browser.write("#password", &served.password());
    browser.click("main button");
    // Another address than the reported one.
    browser.ask("document.querySelector('#ip').value = ''");
    browser.write("#ip", "10.0.0.19");
    browser.click("form[method=get] button");
    let text = browser.text();
    assert!(text.contains("+       n-000009:") && text.contains("nix8s.d/n-000009.yaml"), "{text}");
    for width in [390, 1280] {
        assert_eq!(browser.overflow(width), 0, "at {width}");
    }
    browser.click("#approve");
    let text = browser.text();
    assert!(text.contains("lab-n-000009 is now configured") && !text.contains("New machines"), "{text}");
    assert_eq!(browser.ask("document.images.length + document.title"), "0nix8s");
    let written = fs::read_to_string(served.at("nix8s.d/n-000009.yaml")).unwrap();
    assert!(written.contains("node: storage"), "{written}");
    // The installer that reported is still running, and its host key is accepted.
    let known = fs::read_to_string(served.at("state/lab/known_hosts")).unwrap();
    assert!(known.starts_with("lab-n-000009,10.0.0.19 ssh-ed25519 AAAAhost"), "{known}");
    browser.click("nav button");
    assert!(browser.text().contains("Log in"), "{}", browser.text());
}

#[test]
fn nothing_is_approved_without_a_login_or_by_another_site() {
    let served = Served::begin();
    served.report("52-54-00-00-00-09");
    let status = |answer: &str| answer.split(' ').nth(1).unwrap().to_owned();
    let approval = "/approve/52:54:00:00:00:09";
    let probed = ask(&served.page, &format!("GET {approval}"), &[], "");
    assert!(probed.contains("location: /login?card=52:54:00:00:00:09"), "{probed}");
    let log_in = |password: &str, headers: &[&str]| {
        ask(&served.page, "POST /login", headers, &format!("password={password}"))
    };
    assert_eq!(status(&log_in("wrong", &[])), "403");
    assert_eq!(status(&log_in(&served.password(), &["Origin: http://elsewhere.example"])), "403");
    let entered = log_in(&served.password(), &[]);
    let cookie = entered.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite=Strict"), "{cookie}");
    let cookie = format!("Cookie: {}", cookie.split(';').next().unwrap());
    let page = ask(&served.page, &format!("GET {approval}?ip=10.0.0.19"), &[&cookie], "");
    let field = |name: &str| {
        let rest = page.split(&format!("name=\"{name}\" value=\"")).nth(1).unwrap();
        rest.split('"').next().unwrap().to_owned()
    };
    let (form, seen) = (field("form"), field("seen"));
    let approve = |form: &str, seen: &str, headers: &[&str]| {
        let body = format!("form={form}&seen={seen}&name=&ip=10.0.0.19&cluster=&template=");
        status(&ask(&served.page, &format!("POST {approval}"), headers, &body))
    };
    assert_eq!(approve(&form, &seen, &[]), "403");
    assert_eq!(approve("0", &seen, &[&cookie]), "403");
    assert_eq!(approve(&form, &seen, &[&cookie, "Origin: http://elsewhere.example"]), "403");
    // Another text was shown, so the current one is shown first.
    assert_eq!(approve(&form, "0", &[&cookie]), "200");
    assert!(!served.at("nix8s.d").exists());
    assert_eq!(approve(&form, &seen, &[&cookie]), "303");
    assert!(served.at("nix8s.d/n-000009.yaml").exists());
    for page in ["/", approval] {
        let page = ask(&served.page, &format!("GET {page}"), &[&cookie], "");
        assert!(!page.contains(&served.password()), "{page}");
    }
}

/// The whole process on simulated machines: powered on, discovered, approved in a browser, installed, Ready.
#[test]
fn a_machine_goes_from_power_on_to_ready_while_the_page_shows_it() {
    let Some(mut browser) = Browser::open() else {
        return nix8s_lab::report_skipped("Chromium is not installed");
    };
    let dir = tempfile::tempdir().unwrap();
    let configuration = CONFIGURATION.replace("PORT", "8080").replace("dhcp: { mode: \"off\" }", "dhcp: {}");
    fs::write(dir.path().join("nix8s.yaml"), configuration).unwrap();
    let mut run = nix8s(&dir);
    run.args(["run", "--simulate", "--pace", "20", "--listen", "127.0.0.1:0", "-q"]).stdout(Stdio::null());
    let served = Served::wait(dir, run, String::new());
    browser.go(&format!("http://{}/", served.page));
    let switched_on = nix8s(&served.dir).args(["simulate", "new-machine"]).output().unwrap();
    assert!(switched_on.status.success(), "{}", String::from_utf8_lossy(&switched_on.stderr));
    browser.wait_for("Simulated Worker 100");
    browser.click("a.button");
    browser.write("#password", &served.password());
    browser.click("main button");
    browser.click("#approve");
    browser.wait_for_state("lab-n-5e0001", "ready");
}

#[test]
fn a_machine_without_power_leads_the_page_and_has_a_page_of_its_own() {
    let Some(mut browser) = Browser::open() else {
        return nix8s_lab::report_skipped("Chromium is not installed");
    };
    let dir = tempfile::tempdir().unwrap();
    let members = "one: { node: server, ip: 10.0.0.11 }, two: { node: server, role: worker, ip: 10.0.0.12 }";
    let configuration = format!(
        "nodes: {{ server: {{ role: control-plane, install: {{ disk: /dev/vda }} }} }}\nclusters: {{ lab: {{ version: '1.36', members: {{ {members} }} }} }}"
    );
    fs::write(dir.path().join("nix8s.yaml"), configuration).unwrap();
    assert!(nix8s(&dir).args(["apply", "--simulate", "--yes"]).output().unwrap().status.success());
    assert!(nix8s(&dir).args(["simulate", "power-off", "two"]).output().unwrap().status.success());
    let mut run = nix8s(&dir);
    run.args(["run", "--simulate", "--pace", "1", "--listen", "127.0.0.1:0", "-q"]).stdout(Stdio::null());
    let served = Served::wait(dir, run, String::new());
    browser.go(&format!("http://{}/", served.page));
    browser.wait_for_state("lab-two", "Unreachable");
    assert_eq!(browser.ask("document.querySelector('h1').innerText"), "lab is unhealthy");
    assert_eq!([browser.overflow(375), browser.overflow(1280)], [0, 0]);
    browser.click("a[href$='/machines/lab-one']");
    assert_eq!(browser.ask("document.querySelector('h1').innerText"), "lab-one is Ready");
    assert_eq!(browser.ask("document.querySelectorAll('meter').length"), 3);
    assert!(
        ["KubeletReady", "initialise the cluster"].iter().all(|text| browser.text().contains(text)),
        "{}",
        browser.text()
    );
    assert_eq!([browser.overflow(375), browser.overflow(1280)], [0, 0]);
    let unknown = ask(&served.page, "GET /clusters/lab/machines/lab-three", &[], "");
    assert!(unknown.starts_with("HTTP/1.1 404"), "{unknown}");
}
