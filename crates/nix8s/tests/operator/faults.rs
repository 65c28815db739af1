//! A proxy that makes the API server unreliable.

use std::fs;
use std::process::Command;
use std::process::Stdio;

use crate::Management;
use crate::Operator;

/// It refuses some requests, loses the answers to some that were carried out, and ends watches after four seconds. An instance that
/// cannot renew its lease stops, so those requests pass.
const HAPROXY: &str = r#"
defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 4s
listen api
  bind 127.0.0.1:6080
  log stdout format raw local0
  log-format "%ST %HM %HP"
  http-request set-var(txn.luck) rand(100) unless { path_sub /leases }
  http-request return status 409 content-type application/json string '{"kind":"Status","status":"Failure","reason":"Conflict","code":409}' if { method PATCH } { var(txn.luck) -m int 0:9 }
  http-request return status 429 hdr retry-after 1 if { var(txn.luck) -m int 10:14 }
  http-request return status 500 if { var(txn.luck) -m int 15:19 }
  http-response return status 500 if { var(txn.luck) -m int 20:24 }
  server api ADDRESS:6443 ssl verify none
"#;

/// The address of the proxy.
pub const PROXY: &str = "http://127.0.0.1:6080";

/// Starts the proxy, which writes the status of each answer to ~/proxy.txt.
pub fn proxy(management: &Management<'_>) -> Operator {
    let home = management.lab.home();
    let configuration = HAPROXY.replace("ADDRESS", management.server.address());
    fs::write(home.join("haproxy.cfg"), configuration).unwrap();
    let mut proxy = management.lab.operator(Command::new("haproxy").args(["-db", "-f", "haproxy.cfg"]));
    proxy.stdin(Stdio::null()).stdout(fs::File::create(home.join("proxy.txt")).unwrap());
    Operator { process: proxy.spawn().unwrap() }
}
