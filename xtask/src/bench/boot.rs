//! Measures the boot server next to Kea, dnsmasq, tftpd-hpa and nginx.

use std::path::Path;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;

use super::Report;
use super::hosts::NAMESPACES;
use super::hosts::is_possible;
use super::scratch::Scratch;
use super::table::Figure;

/// Programs that the measurement needs, and the Debian packages that contain them.
const PROGRAMS: &[(&str, &str)] = &[
    ("curl", "curl"),
    ("dnsmasq", "dnsmasq-base"),
    ("in.tftpd", "tftpd-hpa"),
    ("ip", "iproute2"),
    ("kea-dhcp4", "kea-dhcp4-server"),
    ("nft", "nftables"),
    ("nginx", "nginx-light"),
    ("perfdhcp", "kea-admin"),
    ("wrk", "wrk"),
];

/// Runs the measurements, if this computer has the programs.
pub fn boot(scratch: &Scratch, report: &mut Report) {
    if !is_possible("boot", PROGRAMS) {
        return;
    }
    let output = Command::new("unshare")
        .args(NAMESPACES)
        .args(["bash", "-c", include_str!("script/boot.sh"), "boot"])
        .arg(scratch.directory().join("boot"))
        .arg(scratch.binary())
        .arg(Path::new(scratch.binary()).with_file_name("examples/machines"))
        .stdin(Stdio::null())
        .output();
    let output = match output {
        Ok(output) => output,
        Err(why) => return report.row("the boot server", Err(format!("could not run unshare: {why}")), None),
    };
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        if let [what, unit, value, limit] = line.split('\t').collect::<Vec<_>>()[..] {
            report.row(what, figure(unit, value).ok_or_else(|| "no result".to_owned()), figure(unit, limit));
        }
    }
    if !output.status.success() {
        report.row("the boot server", Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()), None);
    }
}

fn figure(unit: &str, value: &str) -> Option<Figure> {
    match unit {
        "seconds" => Duration::try_from_secs_f64(value.parse().ok()?).ok().map(Figure::Time),
        "bytes" => value.parse().ok().map(Figure::Bytes),
        "ratio" => value.parse().ok().map(Figure::Ratio),
        _ => value.parse().ok().map(Figure::Count),
    }
}
