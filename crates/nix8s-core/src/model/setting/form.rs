//! The forms of strings in a document: each has a description for messages, and a check.
//!
//! Strings that become part of a command line, a path or a Nix expression are limited to plain characters here.

mod access;
mod url;

use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;

use crate::value::Destination;
use crate::value::MacAddr;
use crate::value::MachineName;
use crate::value::Networks;
use crate::value::size::NotAnAmount;
use crate::value::size::parse_duration;
use crate::value::size::parse_size;

pub use url::is_plain_url;

/// A form of string.
#[derive(Debug)]
pub struct Form {
    /// A description of the form, with an example.
    pub what: &'static str,
    /// Checks a string. The error suggests a correction where there is an obvious one.
    pub check: fn(&str) -> Result<(), Option<String>>,
}

macro_rules! forms {
    ($($(#[$doc:meta])* $name:ident = $what:literal, $check:expr;)*) => {
        $($(#[$doc])* pub const $name: Form = Form { what: $what, check: $check };)*
    };
}

forms! {
    /// One line.
    TEXT = "a single-line string", |t| require(!t.chars().any(char::is_control) && t.len() <= 4096);
    /// Any number of lines.
    PROSE = "a string", |t| require(!t.contains('\0'));
    /// A string that refers to a secret instead of containing the secret.
    WITH_SECRET = "a string that refers to a secret, such as ${secret:db-password}", access::check_secret_reference;
    /// An attribute path in nixpkgs.
    PACKAGE = "a package name such as htop, without the prefix pkgs",
        |t| require(!t.starts_with("pkgs.") && t.split('.').all(|part| !part.is_empty() && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-+".contains(&b))));
    /// Permissions in octal digits.
    MODE = "a file mode such as \"0440\"", |t| require(matches!(t.as_bytes(), [b'0', digits @ ..] | digits if digits.len() == 3 && digits.iter().all(|digit| (b'0'..=b'7').contains(digit))));
    /// A path that survives a reboot, and that neither Nix nor nix8s manages.
    SECRET_PATH = "the path of a file below /etc, /var/lib, /srv, /opt or /root, outside of /var/lib/nix8s and /etc/ssh", check_secret_path;
    /// A DNS label (RFC 1123).
    LABEL = "a DNS label: 1 to 63 characters from a-z, 0-9 and -, beginning and ending with a letter or digit", check_label;
    /// DNS labels separated by dots (RFC 1123).
    DOMAIN = "a domain name such as k8s.example.com", |t| require(t.len() <= 253 && t.split('.').all(|l| check_label(l).is_ok()));
    /// IPv4 or IPv6.
    IP = "an IP address such as 192.168.1.10", check_ip;
    /// An address, or `auto` if something else assigns it.
    IP_OR_AUTO = "an IP address such as 192.168.1.10, or auto",
        |t| if t == "auto" { Ok(()) } else { check_ips(t) };
    /// A network in CIDR notation.
    CIDR = "a network such as 10.42.0.0/16", check_cidr;
    /// One network, or one IPv4 and one IPv6 network.
    CIDRS = "a network such as 10.42.0.0/16, or an IPv4 and an IPv6 network such as 10.42.0.0/16,fd00:42::/56", check_cidrs;
    /// An address with its prefix length.
    ADDRESS = "an address with its prefix length such as 10.0.30.10/24", |t| require(t.parse::<IpNet>().is_ok());
    /// A range of addresses.
    IP_RANGE = "a range of addresses such as 192.168.1.100-192.168.1.200", |t| require(parse_address_range(t).is_some());
    /// A range or a network.
    IP_POOL = "a network such as 10.0.9.0/24 or a range such as 10.0.9.1-10.0.9.9",
        |t| require(parse_address_range(t).is_some() || check_cidr(t).is_ok());
    /// A name in the IANA database.
    TIME_ZONE = "a time zone such as Europe/Berlin or UTC", |t| require(jiff::tz::TimeZone::get(t).is_ok_and(|zone| !zone.is_unknown()));
    /// Hours and minutes.
    TIME_OF_DAY = "a time of day such as \"02:30\"", |t| require(t.len() == 5 && t.contains(':') && t.parse::<jiff::civil::Time>().is_ok());
    /// A URL that may be in the Nix store.
    PLAIN_URL = "a URL such as http://192.168.1.5:7500", |t| require(is_plain_url(t));
    /// A URL, or a secret that holds a URL.
    WEBHOOK = "a URL such as https://chat.example.com/hooks/${secret:hook}",
        |t| require(["http://", "https://", "${secret:"].iter().any(|start| t.starts_with(start)) && t.bytes().all(|b| b.is_ascii_graphic()));
    /// A SHA-1 or SHA-256 thumbprint in base64url (RFC 7638).
    THUMBPRINT = "a thumbprint as printed by `tang-show-keys`",
        |t| require(matches!(t.len(), 27 | 43) && t.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b)));
    /// The address of a network card.
    MAC = "a MAC address such as aa:bb:cc:dd:ee:01", |t| require(t.parse::<MacAddr>().is_ok());
    /// A duration greater than zero, and at most a year.
    DURATION = "a duration such as 90s, 5m or 1h30m", |t| check_duration(t, Duration::from_millis(1), "s");
    /// A duration. If the unit is missing, the error suggests minutes.
    MINUTES = "a duration such as 5m or 1h30m", |t| check_duration(t, Duration::from_millis(1), "m");
    /// A duration. If the unit is missing, the error suggests hours.
    HOURS = "a duration such as 6h or 24h", |t| check_duration(t, Duration::from_millis(1), "h");
    /// The time between two backups.
    SCHEDULE = "a duration of at least 10m such as 24h", check_schedule;
    /// A duration from zero to a year.
    DURATION_OR_ZERO = "a duration such as 0s, 90s or 5m", |t| check_duration(t, Duration::ZERO, "s");
    /// A percentage of machines.
    PERCENTAGE = "a percentage such as 25%", |t| require(parse_percentage(t).is_some());
    /// A number of bytes, greater than zero.
    SIZE = "a size such as 512M or 16G", |t| require(parse_size(t).is_ok_and(|bytes| bytes > 0));
    /// The memory or disk of a virtual machine. A number without a unit means bytes.
    MACHINE_SIZE = "a size of at least 256M such as 4GiB", |t| require(parse_size(t).is_ok_and(|bytes| bytes >= 256 << 20));
    /// The size of swap.
    SIZE_OR_NONE = "a size such as 16G, or none", |t| require(t == "none" || parse_size(t).is_ok_and(|b| b > 0));
    /// The size of the root file system: at least 4 GiB.
    SIZE_OR_REST = "a size such as 100G, or rest", |t| require(t == "rest" || parse_size(t).is_ok_and(|b| b >= 4 << 30));
    /// At least 256 MiB, because the boot partition holds several kernels.
    BOOT_SIZE = "a size of at least 256M such as 1G", |t| require(parse_size(t).is_ok_and(|bytes| bytes >= 256 << 20));
    /// A block device.
    DEVICE = "an absolute device path of plain characters such as /dev/disk/by-id/nvme-…", check_device;
    /// An entry of `acknowledgedWarnings`. The codes of warnings begin with N8S-01.
    WARNING = "the code of a warning such as N8S-0110, optionally followed by a space and the path of a key, or nixos:TEXT", |t| require(t.strip_prefix("nixos:").is_some_and(|text| !text.trim().is_empty()) || !t.chars().any(char::is_control) && t.split_once(' ').is_none_or(|(_, path)| path.starts_with(|c: char| c.is_ascii_lowercase())) && t.split(' ').next().and_then(crate::value::syntax::code::find).is_some_and(|code| t.starts_with(code.id) && code.id.starts_with("N8S-01")));
    /// A file, on this computer or on a machine.
    FILE = "a path such as ./keys/deploy or /etc/key", check_file;
    /// A relative path in the project.
    INSIDE = "a path in the project such as ./hardware", |t| require(!t.starts_with(['/', '~']) && check_file(t).is_ok() && !t.split('/').any(|p| p == ".."));
    /// A path on a machine.
    ABSOLUTE = "an absolute path such as /var/backups", |t| require(t.starts_with('/') && check_file(t).is_ok() && !t.split('/').any(|p| p == ".."));
    /// An HTTP or HTTPS URL.
    URL = "a URL such as https://example.com/path", check_url;
    /// The name of a registry in the names of images, or `*`.
    REGISTRY = "a registry such as docker.io or registry.example.com:5000, or \"*\" for all registries", |t| require(t == "*" || ((HOST.check)(t).is_ok() && (t.contains(['.', ':']) || t == "localhost")));
    /// A URL that becomes part of a system, and so may have no login.
    SERVER = "the URL of a server, such as https://server.example.com:5000", access::check_server;
    /// A user of HTTP's basic authentication, which separates the password with a colon.
    LOGIN = "a user name without a colon", |t| (TEXT.check)(t).and_then(|()| require(!t.is_empty() && !t.contains(':')));
    /// The URL of an OpenID Connect provider.
    ISSUER = "an issuer URL such as https://id.example.com", access::check_issuer;
    /// Certificates in PEM format.
    CERTIFICATE = "a valid PEM certificate", access::check_certificate;
    /// An IPv4 address.
    IPV4 = "an IPv4 address such as 198.51.100.7", |t| check_ip(t).and_then(|()| require(!t.contains(':')));
    /// An entry of `no_proxy`.
    NO_PROXY = "a host, a domain such as .example.com, or a network such as 10.0.0.0/8", access::check_no_proxy;
    /// A container image.
    IMAGE = "an image such as registry.example.com/shop/web:1.2", |t| require(t.parse::<crate::value::images::ImageName>().is_ok());
    /// The address of a Helm repository.
    REPO = "a URL such as https://charts.example.com or oci://ghcr.io/example", |t| require(check_url(t).is_ok() || t.strip_prefix("oci://").is_some_and(|rest| check_url(&format!("https://{rest}")).is_ok()));
    /// A host name or address for ssh.
    HOST = "a host name or address", |t| require(!t.is_empty() && t.len() <= 253 && !t.starts_with('-') && t.bytes().all(|b| b.is_ascii_alphanumeric() || b".:-_%".contains(&b)));
    /// Jump hosts as `user@host:port`, separated by commas.
    JUMP = "a host in the form user@host:port", |t| require(!t.is_empty() && !t.starts_with('-') && t.bytes().all(|b| b.is_ascii_alphanumeric() || b".:-_@,[]".contains(&b)));
    /// The destination of backups.
    BACKUPS = "a directory, ssh://user@host/directory or s3://bucket/prefix", |t| t.parse::<Destination>().map(drop).map_err(|_| Destination::suggest_spelling(t));
    /// The name of a Linux user.
    USER = "a user name such as root", |t| require((1..=32).contains(&t.len()) && t.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-.".contains(&b)) && !t.starts_with(['-', '.']));
    /// Linux limits the names of interfaces to 15 bytes.
    INTERFACE = "a network interface such as eth0: at most 15 plain characters", check_interface;
    /// A kernel parameter, a systemd unit or a kernel module.
    WORD = "a word of printable characters without spaces", check_word;
    /// An SSH public key.
    PUBLIC_KEY = "an SSH public key such as ssh-ed25519 AAAA…", check_public_key;
    /// The key of a label.
    LABEL_KEY = "a Kubernetes name such as example.com/role", |t| require(is_qualified_name(t));
    /// The value of a label.
    LABEL_VALUE = "a value of at most 63 letters, digits, -, _ and ., beginning and ending with a letter or digit", |t| require(t.is_empty() || is_name_part(t));
    /// A taint in the syntax of kubectl.
    TAINT = "a taint such as key=value:NoSchedule; effects are NoSchedule, PreferNoSchedule, NoExecute", |t| require(is_taint(t));
    /// A NixOS release.
    STATE_VERSION = "a NixOS release such as 26.05", |t| require(matches!(t.as_bytes(), [a, b, b'.', c, d] if [a, b, c, d].iter().all(|x| x.is_ascii_digit())));
    /// A branch of nixpkgs.
    RELEASE = "a nixpkgs release such as nixos-26.11", check_nixpkgs_branch;
    /// The host id that ZFS requires.
    HOST_ID = "8 hexadecimal digits such as 8425e349", |t| require(t.len() == 8 && t.bytes().all(|b| b.is_ascii_hexdigit()));
    /// A digest, as sha256sum prints it.
    SHA256 = "64 hexadecimal digits, as printed by sha256sum", |t| require(t.len() == 64 && t.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')));
    /// Where a server listens.
    HOST_AND_PORT = "a host and port such as 10.0.0.2:9108", |t| require(t.rsplit_once(':').is_some_and(|(host, port)| port.parse::<u16>().is_ok() && (HOST.check)(host.trim_matches(['[', ']'])).is_ok()));
    /// A Kubernetes version. Whether it is in the format of the distribution is checked with the cluster.
    VERSION = "a Kubernetes version such as 1.34 or v1.34.1", |t| require(t.parse::<crate::value::Version>().is_ok());
    /// A release of a chart or platform.
    RELEASE_VERSION = "a version such as 1.6.2", |t| require(is_plain_name(t));
    /// The name of a chart, phase, pool or the like.
    NAME = "a name of letters, digits, -, _, . and /", |t| require(!t.is_empty() && t.len() <= 253 && !t.starts_with(['-', '.']) && !t.contains("..") && t.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_./".contains(&b)));
    /// A name that becomes a file name in the state directory.
    PLAIN = "a name of at most 63 letters, digits, - and _", |t| require((1..=63).contains(&t.len()) && !t.starts_with('-') && t.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_'));
    /// An API of Kubernetes.
    API_VERSION = "an API such as monitoring.coreos.com/v1", |t| require(t.contains('/') && t.split('/').all(|part| part.starts_with(|c: char| c.is_ascii_alphanumeric())) && t.bytes().all(|b| b.is_ascii_alphanumeric() || b"./-".contains(&b)));
    /// A chart: a name in a repository, or an OCI address.
    CHART = "a chart such as repo/chart, oci://ghcr.io/example/chart or ./charts/web", |t| require((NAME.check)(t).is_ok() || (REPO.check)(t).is_ok() || ((t.starts_with("./") || t.starts_with("../")) && check_file(t).is_ok()));
    /// The kind of a Kubernetes object.
    KIND = "a kind such as Deployment", |t| require(t.starts_with(|c: char| c.is_ascii_uppercase()) && t.bytes().all(|b| b.is_ascii_alphanumeric()));
    /// The path of a field in a Kubernetes object.
    FIELD = "a field such as spec.replicas or spec.template.spec.containers[web].image", |t| require(t.starts_with(|c: char| c.is_ascii_alphabetic()) && !t.contains(['*', '"', '\'', '?']) && t != "metadata" && t.matches('[').count() == t.matches(']').count());
    /// A flake reference.
    FLAKE = "a flake reference such as ../systems or github:owner/name", |t| require(!t.is_empty() && !t.starts_with('-') && check_word(t).is_ok());
}

fn require(good: bool) -> Result<(), Option<String>> {
    if good { Ok(()) } else { Err(None) }
}

/// The number of a percentage from 1% to 100%.
pub fn parse_percentage(text: &str) -> Option<u32> {
    let number = text.strip_suffix('%')?;
    let is_plain = number.bytes().all(|byte| byte.is_ascii_digit());
    number.parse().ok().filter(|percent| is_plain && (1..=100).contains(percent))
}

fn is_plain_name(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 80
        && !text.starts_with('-')
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.+".contains(&b))
}

fn check_label(text: &str) -> Result<(), Option<String>> {
    if text.parse::<MachineName>().is_ok() {
        return Ok(());
    }
    let mended: String = text
        .chars()
        .map(|c| c.to_ascii_lowercase())
        .map(|c| if c == '_' || c == '.' { '-' } else { c })
        .collect();
    let good = mended != text && mended.parse::<MachineName>().is_ok();
    Err(good.then(|| format!("for example {mended}")))
}

fn check_ip(text: &str) -> Result<(), Option<String>> {
    if text.parse::<IpAddr>().is_ok() {
        return Ok(());
    }
    let address = text.split_once('/').map(|(address, _)| address).filter(|a| a.parse::<IpAddr>().is_ok());
    Err(address.map(|address| format!("write {address}; the prefix length has a separate key")))
}

/// One address, or one IPv4 and one IPv6 address.
fn check_ips(text: &str) -> Result<(), Option<String>> {
    let Some((first, second)) = text.split_once(',') else { return check_ip(text) };
    check_ip(first.trim())?;
    check_ip(second.trim())?;
    require(first.contains(':') != second.contains(':'))
}

fn check_cidr(text: &str) -> Result<(), Option<String>> {
    let net = text.parse::<IpNet>().map_err(|_| None)?;
    if net.trunc() == net { Ok(()) } else { Err(Some(format!("the network of {text} is {}", net.trunc()))) }
}

fn check_cidrs(text: &str) -> Result<(), Option<String>> {
    text.split(',').try_for_each(|net| check_cidr(net.trim()))?;
    require(text.parse::<Networks>().is_ok())
}

/// The first and the last address of a range.
pub fn parse_address_range(text: &str) -> Option<(IpAddr, IpAddr)> {
    let (from, to) = text.split_once('-')?;
    let (from, to): (IpAddr, IpAddr) = (from.trim().parse().ok()?, to.trim().parse().ok()?);
    (from.is_ipv4() == to.is_ipv4() && from <= to).then_some((from, to))
}

/// Checks a duration. For a number without a unit, the error suggests `unit`.
fn check_duration(text: &str, least: Duration, unit: &str) -> Result<(), Option<String>> {
    match parse_duration(text) {
        Err(NotAnAmount::TooLong(_)) => Err(Some("the maximum is 365d".to_owned())),
        Ok(duration) => require(duration >= least),
        Err(_) if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) => {
            Err(Some(format!("write the unit, for example {text}{unit}")))
        }
        Err(_) => Err(abbreviate_duration(text).map(|managed| format!("write {managed}"))),
    }
}

/// Converts a duration such as `5 minutes` or `6 hrs` to the notation of nix8s.
fn abbreviate_duration(text: &str) -> Option<String> {
    let text = text.trim().to_ascii_lowercase();
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, word) = text.split_at(digits);
    let unit = match word.trim() {
        "s" | "sec" | "secs" | "second" | "seconds" => "s",
        "m" | "min" | "mins" | "minute" | "minutes" => "m",
        "h" | "hr" | "hrs" | "hour" | "hours" => "h",
        "d" | "day" | "days" => "d",
        _ => return None,
    };
    let managed = format!("{number}{unit}");
    parse_duration(&managed).is_ok().then_some(managed)
}

fn check_schedule(text: &str) -> Result<(), Option<String>> {
    /// A backup every few minutes would soon replace all older ones.
    const LEAST: Duration = Duration::from_secs(600);
    let time = match text.trim_start_matches('@') {
        "hourly" => "1h",
        "daily" | "nightly" | "midnight" => "24h",
        "weekly" => "7d",
        "monthly" => "30d",
        _ if text.split_whitespace().count() >= 5 => "24h",
        _ => {
            check_duration(text, Duration::from_millis(1), "h")?;
            let is_long = parse_duration(text).is_ok_and(|duration| duration >= LEAST);
            let why = "each backup is a full copy and only the newest are kept, so the backups would cover only a few minutes";
            return if is_long { Ok(()) } else { Err(Some(why.to_owned())) };
        }
    };
    Err(Some(format!("write the time between two backups: {time}")))
}

fn check_nixpkgs_branch(text: &str) -> Result<(), Option<String>> {
    let name = text
        .strip_prefix("nixos-")
        .filter(|_| check_word(text).is_ok() && is_plain_name(text))
        .ok_or(None)?;
    let month = name.split('-').next().and_then(|number| number.split('.').nth(1));
    if name.starts_with(|first: char| first.is_ascii_digit()) && !matches!(month, Some("05" | "11")) {
        return Err(Some(
            "NixOS is released in May and November, so its numbers end in .05 or .11".to_owned(),
        ));
    }
    Ok(())
}

/// Checks a device path. Only plain characters are allowed, because udev escapes all others in the names below /dev/disk.
fn check_device(text: &str) -> Result<(), Option<String>> {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"/-_.:+@=,#".contains(&b);
    let Some(rest) = text.strip_prefix("/dev/") else {
        let is_name = !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric());
        if matches!(text, "auto" | "any" | "default") {
            return Err(Some(
                "for the system disk, write a rule: {} for the only built-in disk, or { type: nvme }"
                    .to_owned(),
            ));
        }
        return Err(is_name.then(|| format!("write /dev/{text}")));
    };
    let good = !rest.is_empty() && text.len() <= 255 && text.bytes().all(plain);
    require(good && !rest.split('/').any(|part| part.is_empty() || part == "." || part == ".."))
}

fn check_file(text: &str) -> Result<(), Option<String>> {
    require(
        !text.is_empty()
            && text.len() <= 4095
            && !text.starts_with('-')
            && !text.chars().any(char::is_control),
    )
}

fn check_url(text: &str) -> Result<(), Option<String>> {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let good = rest.is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/'));
    require(good && text.bytes().all(|b| b.is_ascii_graphic() && !b"\"'`\\<>".contains(&b)))
}

fn check_secret_path(text: &str) -> Result<(), Option<String>> {
    let is_below = |directories: &[&str]| directories.iter().any(|directory| text.starts_with(directory));
    let is_plain = |name: &str| {
        !["", ".", ".."].contains(&name)
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.@:+".contains(&b))
    };
    require(
        is_below(&["/etc/", "/var/lib/", "/srv/", "/opt/", "/root/"])
            && !is_below(&["/var/lib/nix8s/", "/etc/ssh/"])
            && text.split('/').skip(1).all(is_plain),
    )
}

fn check_interface(text: &str) -> Result<(), Option<String>> {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
    require((1..=15).contains(&text.len()) && text != "." && text != ".." && text.bytes().all(plain))
}

fn check_public_key(text: &str) -> Result<(), Option<String>> {
    const KINDS: [&str; 3] = ["ssh-", "ecdsa-", "sk-"];
    let is_one = |text: &str| text.contains(' ') && KINDS.iter().any(|kind| text.starts_with(kind));
    if is_one(text) && (TEXT.check)(text).is_ok() {
        return Ok(());
    }
    if text.starts_with("SHA256:") {
        return Err(Some(
            "this is a fingerprint: write the key itself, as printed by `ssh-keyscan`".to_owned(),
        ));
    }
    if text.starts_with(['~', '/', '.']) || text.ends_with(".pub") {
        return Err(Some("this is a file name: write the key itself, as [\"ssh-ed25519 AAAA…\"]".to_owned()));
    }
    // A line of known_hosts begins with a host, and one of authorized_keys may begin with options.
    let has_one = KINDS.iter().any(|kind| text.contains(&format!(" {kind}")));
    let help = "write only the key, without the options or host name in front of it";
    Err(has_one.then(|| help.to_owned()))
}

fn check_word(text: &str) -> Result<(), Option<String>> {
    require(!text.is_empty() && text.len() <= 1024 && text.bytes().all(|b| b.is_ascii_graphic()))
}

fn is_name_part(text: &str) -> bool {
    let bytes = text.as_bytes();
    (1..=63).contains(&bytes.len())
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(b))
        && bytes[0].is_ascii_alphanumeric()
        && bytes[bytes.len() - 1].is_ascii_alphanumeric()
}

fn is_qualified_name(text: &str) -> bool {
    match text.split_once('/') {
        Some((prefix, name)) => (DOMAIN.check)(prefix).is_ok() && is_name_part(name),
        None => is_name_part(text),
    }
}

fn is_taint(text: &str) -> bool {
    let Some((what, effect)) = text.rsplit_once(':') else { return false };
    let (key, value) = what.split_once('=').unwrap_or((what, ""));
    is_qualified_name(key)
        && (value.is_empty() || is_name_part(value))
        && ["NoSchedule", "PreferNoSchedule", "NoExecute"].contains(&effect)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good(form: &Form, text: &str) -> bool {
        (form.check)(text).is_ok()
    }

    #[test]
    fn what_was_probably_meant_is_named() {
        let help = |form: &Form, text: &str| (form.check)(text).unwrap_err();
        assert_eq!(help(&DURATION, "5 minutes").as_deref(), Some("write 5m"));
        assert_eq!(help(&DURATION, "6 Hours").as_deref(), Some("write 6h"));
        assert_eq!(help(&DURATION, "soon"), None);
        assert_eq!(help(&DEVICE, "sda").as_deref(), Some("write /dev/sda"));
        assert!(help(&RELEASE, "nixos-26.12").is_some_and(|help| help.contains(".05 or .11")));
        assert!(good(&RELEASE, "nixos-26.11-small") && good(&RELEASE, "nixos-unstable"));
    }

    #[test]
    fn strict_forms_refuse_hostile_strings() {
        let strict = [
            &LABEL,
            &DOMAIN,
            &IP,
            &CIDR,
            &MAC,
            &DURATION,
            &SIZE,
            &DEVICE,
            &URL,
            &HOST,
            &JUMP,
            &USER,
            &INTERFACE,
            &LABEL_KEY,
            &LABEL_VALUE,
            &TAINT,
            &VERSION,
            &NAME,
            &PLAIN,
            &API_VERSION,
            &RELEASE,
            &ABSOLUTE,
            &REPO,
        ];
        for text in [
            "$(id)",
            "../x",
            "\"; rm -rf /",
            "a\nb",
            "/dev/sda\n",
            "/dev/../etc/passwd",
            "-oProxyCommand=id",
            "a\0b",
        ] {
            for form in strict {
                assert!(!good(form, text), "{text:?} as {}", form.what);
            }
        }
    }

    #[test]
    fn devices_are_absolute_paths_below_dev() {
        for text in [
            "/dev/sda",
            "/dev/disk/by-id/nvme-Samsung_SSD_980_S649NX0T",
            "/dev/disk/by-path/pci-0000:00:1f.2-ata-1",
        ] {
            assert!(good(&DEVICE, text), "{text}");
        }
        for text in ["sda", "/etc/passwd", "/dev/", "/dev//sda", "/dev/./sda", "/dev/sda b"] {
            assert!(!good(&DEVICE, text), "{text}");
        }
    }

    #[test]
    fn an_address_with_a_part_over_255_is_refused() {
        assert!(!good(&ADDRESS, "10.0.300.10/24"));
        assert!(good(&ADDRESS, "10.0.30.10/24"));
    }

    #[test]
    fn a_network_with_host_bits_names_the_network() {
        assert_eq!(
            (CIDR.check)("10.42.7.1/16"),
            Err(Some("the network of 10.42.7.1/16 is 10.42.0.0/16".to_owned()))
        );
    }
}
