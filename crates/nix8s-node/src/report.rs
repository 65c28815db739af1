//! Reports this machine's hardware and host key to the boot server that started the installer.

use std::io;
use std::io::Read;
use std::io::Write;
use std::net::TcpStream;
use std::thread;
use std::time::Duration;
use std::time::Instant;

use crate::tls;
use nix8s_core::tool::on_node::discover::Discovered;
use nix8s_core::tool::on_node::report::Receiver;
use nix8s_core::tool::on_node::report::Report;
use nix8s_core::tool::on_node::report::parse_receiver;

use super::failed;
use super::machine::Machine;
use crate::error::NodeError;

/// How long the report is retried, which is a token's default lifetime. The machine may get its address late, and the server may
/// be restarting.
const RETRY_PERIOD: Duration = Duration::from_secs(600);
const PAUSE: Duration = Duration::from_secs(3);
/// How long the server may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How many bytes of a response are read. The boot server's responses are shorter.
const ANSWER_MAX: u64 = 4096;

/// The program that restarts NixOS.
const REBOOT: &str = "/run/current-system/sw/bin/reboot";

/// What an installer does after the server's response.
enum Next {
    Wait,
    /// The installer reboots, for this reason.
    Reboot(String),
}

/// Sends the report, if the kernel command line contains the boot server's address.
pub fn report_hardware(machine: &Machine, hardware: Discovered) -> Result<(), NodeError> {
    let read = |path| std::fs::read_to_string(machine.resolve_path(path));
    let arguments = read("/proc/cmdline").unwrap_or_default();
    let Some(to) = parse_receiver(&arguments) else { return Ok(()) };
    let key = "/etc/ssh/ssh_host_ed25519_key.pub";
    let host_key = read(key).map_err(|error| failed(format!("could not read {key}")).because(error))?;
    let host_key = host_key.try_into().map_err(|why: String| failed(format!("{key}: {why}")))?;
    // If the disks cannot be read, the machine stays in the installer, where `apply` reports the disks and erases nothing.
    let is_installed = machine.probe().is_ok_and(|probe| probe.mark.is_some_and(|mark| mark.booted));
    let body = serde_json::to_string(&Report { hardware, host_key, is_installed }).expect("plain data");
    let (began, mut said) = (Instant::now(), String::new());
    loop {
        match send_report(&to, &body) {
            Ok(Next::Wait) => return Ok(()),
            Ok(Next::Reboot(why)) => {
                eprintln!("Rebooting this machine: {why}.");
                return machine.run(&[&machine.resolve_path(REBOOT).to_string_lossy()]);
            }
            Err(error) if began.elapsed() < RETRY_PERIOD && !is_final(&error) => {
                if std::mem::replace(&mut said, error.to_string()) != said {
                    eprintln!("Could not send the report to the boot server {} yet: {said}", to.address);
                }
                thread::sleep(PAUSE);
            }
            Err(error) => {
                let message = format!("could not report to the boot server {}", to.address);
                return Err(failed(message).because(error).hint("Restart this machine to try again."));
            }
        }
    }
}

/// Whether a retry is pointless: the server has refused the report, or is not the pinned server.
fn is_final(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidData)
}

fn send_report(to: &Receiver<'_>, body: &str) -> io::Result<Next> {
    let Receiver { address, path, pin } = to;
    let socket = address.parse().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let stream = TcpStream::connect_timeout(&socket, RESPONSE_TIMEOUT)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    let (mut stream, length) = (tls::connect_pinned(stream, pin)?, body.len());
    let head = format!(
        "Host: {address}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nConnection: close"
    );
    stream.write_all(format!("POST {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes())?;
    let mut answer = String::new();
    stream.take(ANSWER_MAX).read_to_string(&mut answer)?;
    let why =
        answer.split_once("\r\n\r\n").map_or("the boot server does not answer", |(_, body)| body.trim());
    match answer.split(' ').nth(1) {
        Some("204") => Ok(Next::Wait),
        Some("205") => {
            Ok(Next::Reboot("it is already installed, and a reinstallation is not approved".to_owned()))
        }
        // The next boot gets a new token. In a large rack, the downloads alone can outlast a token.
        Some("403") => Ok(Next::Reboot(why.to_owned())),
        Some("400" | "409") => Err(io::Error::new(io::ErrorKind::PermissionDenied, why)),
        _ => Err(io::Error::other(why)),
    }
}
