//! Baseboard management controllers: Redfish through curl, and IPMI through ipmitool.
//!
//! The password is never an argument, because every user of this computer can read the arguments of a process.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use serde_json::json;

use super::Command;
use super::FILES;
use super::NotUnderstood;
use super::curl::quote_value;
use crate::model::Bmc;
use crate::model::MacAddr;
use crate::redacted::Redacted;
use crate::secret::delivery::File;

/// How long a BMC may take to answer one request.
pub const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The collection of the computers that a Redfish service manages.
pub const SYSTEMS: &str = "/redfish/v1/Systems";

/// A change that nix8s requests from a BMC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BmcAction {
    /// Boot from the network at the next boot only.
    NetbootOnce,
    /// Switch the power on.
    On,
    /// Cut the power, and switch it on again.
    Cycle,
}

/// A Redfish resource, with the properties of collections, computer systems and network interfaces that nix8s reads.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Resource {
    /// The members of a collection.
    pub members: Vec<Link>,
    /// `On`, `Off`, `PoweringOn` or `PoweringOff`.
    pub power_state: Option<String>,
    /// The SMBIOS UUID of a system.
    #[serde(rename = "UUID")]
    pub uuid: Option<String>,
    /// The collection of a system's network interfaces.
    pub ethernet_interfaces: Option<Link>,
    /// The address of a network interface.
    #[serde(rename = "MACAddress")]
    pub mac_address: Option<String>,
    actions: Value,
}

/// A reference to another resource.
#[derive(Debug, Deserialize)]
pub struct Link {
    /// The path of the resource.
    #[serde(rename = "@odata.id")]
    pub path: String,
}

impl Resource {
    /// The method, path and body of the request for an action on the system at `path`.
    pub fn describe_action(&self, path: &str, action: BmcAction) -> (&'static str, String, Value) {
        let reset = &self.actions["#ComputerSystem.Reset"];
        let allowed = reset["ResetType@Redfish.AllowableValues"].as_array();
        let kind = match action {
            BmcAction::NetbootOnce => {
                let boot = json!({ "Boot": { "BootSourceOverrideEnabled": "Once", "BootSourceOverrideTarget": "Pxe" } });
                return ("PATCH", path.to_owned(), boot);
            }
            BmcAction::On => "On",
            BmcAction::Cycle if allowed.is_some_and(|allowed| allowed.contains(&json!("PowerCycle"))) => {
                "PowerCycle"
            }
            BmcAction::Cycle => "ForceRestart",
        };
        let target = reset["target"]
            .as_str()
            .map_or_else(|| format!("{path}/Actions/ComputerSystem.Reset"), str::to_owned);
        ("POST", target, json!({ "ResetType": kind }))
    }
}

/// Splits the address of a Redfish BMC into its origin, and the path of a system if the address has one.
pub fn split_redfish_address(address: &str) -> (&str, Option<&str>) {
    let slash = address.match_indices('/').nth(2).map_or(address.len(), |(at, _)| at);
    let (origin, path) = address.split_at(slash);
    (origin, Some(path).filter(|path| path.len() > SYSTEMS.len()))
}

/// Sends a Redfish request. A path from an answer always stays on the configured host, and redirects are not followed.
pub fn request_redfish(
    bmc: &Bmc,
    password: &Redacted,
    method: &str,
    path: &str,
    body: Option<&Value>,
    etag: &str,
) -> Command {
    let url = format!("{}/{}", split_redfish_address(&bmc.address).0, path.trim_start_matches('/'));
    let user = Redacted::new(format!("{}:{}", bmc.username, password.expose()));
    let mut lines = vec![
        "silent\nshow-error\ngloboff\nnoproxy = \"*\"".to_owned(),
        format!("max-time = {}", TIME_LIMIT.as_secs()),
        format!("write-out = {}", quote_value("\n%{http_code} %header{etag}")),
        format!("url = {}\nrequest = {method}\nuser = {}", quote_value(&url), quote_value(user.expose())),
    ];
    lines.extend(body.map(|body| {
        format!("header = \"Content-Type: application/json\"\ndata = {}", quote_value(&body.to_string()))
    }));
    // Some BMCs refuse a PATCH that does not name the version which it changes.
    lines.extend(
        (!etag.is_empty()).then(|| format!("header = {}", quote_value(&format!("If-Match: {etag}")))),
    );
    lines.extend(bmc.ca.as_ref().map(|ca| format!("cacert = {}", quote_value(ca))));
    lines.extend(bmc.insecure.then(|| "insecure".to_owned()));
    Command::here(["curl", "--disable", "--config", "-"], TIME_LIMIT * 2).reading(lines.join("\n"))
}

/// An HTTP response to [`request_redfish`].
#[derive(Debug, PartialEq, Eq)]
pub struct Response<'a> {
    /// The status code.
    pub status: u16,
    /// The version of the resource, or an empty string.
    pub etag: &'a str,
    /// The body.
    pub body: &'a str,
}

/// Parses the output of [`request_redfish`].
///
/// # Errors
/// If the last line has no status code.
pub fn parse_response(stdout: &str) -> Result<Response<'_>, NotUnderstood> {
    let (body, last) = stdout.rsplit_once('\n').unwrap_or(("", stdout));
    let (status, etag) = last.split_once(' ').unwrap_or((last, ""));
    let status =
        status.parse().map_err(|_| NotUnderstood { program: "curl", why: "no HTTP status".to_owned() })?;
    // curl before 7.84 prints the unknown variable literally.
    Ok(Response { status, etag: if etag.contains('"') { etag } else { "" }, body })
}

/// Splits `HOST`, `HOST:PORT` or `[ADDRESS]:PORT`.
pub fn split_ipmi_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, port.parse().ok()?),
        _ => (address, 623),
    };
    let host = host.trim_matches(['[', ']']);
    let is_host = host.bytes().all(|b| b.is_ascii_alphanumeric() || b".-:".contains(&b));
    (is_host && !host.is_empty() && !host.starts_with('-')).then_some((host, port))
}

/// The words of ipmitool that print `Chassis Power is on` or `off`.
pub const IPMI_POWER: &[&str] = &["chassis", "power", "status"];

/// Get System GUID (IPMI 2.0, 22.14). `mc guid` would guess the byte order.
pub const IPMI_GUID: &[&str] = &["raw", "0x06", "0x37"];

/// The words of ipmitool for an action. The machines of nix8s usually boot with UEFI, and a BIOS ignores that option.
pub fn describe_ipmi_action(action: BmcAction) -> &'static [&'static str] {
    match action {
        BmcAction::NetbootOnce => &["chassis", "bootdev", "pxe", "options=efiboot"],
        BmcAction::On => &["chassis", "power", "on"],
        BmcAction::Cycle => &["chassis", "power", "cycle"],
    }
}

/// Runs ipmitool. Without `-v`, ipmitool prints the same message for a wrong password as for a BMC that does not answer.
pub fn run_ipmitool(bmc: &Bmc, password: &Redacted, words: &[&str]) -> Command {
    let (host, port) = split_ipmi_address(&bmc.address).unwrap_or((&bmc.address, 623));
    let (port, file) = (port.to_string(), format!("{FILES}/password"));
    let login =
        ["ipmitool", "-v", "-I", "lanplus", "-H", host, "-p", &port, "-U", &bmc.username, "-f", &file];
    let mut command = Command::here(login.iter().chain(words).copied(), TIME_LIMIT * 2);
    command.files.insert("password".to_owned(), File::private(password.clone()));
    command
}

/// Whether ipmitool has failed because of the user name or the password.
pub fn is_ipmi_login_refused(stderr: &str) -> bool {
    ["RAKP 2", "RAKP 4", "unauthorized name"].iter().any(|sign| stderr.contains(sign))
}

/// The bytes of a UUID, from its text or from a hex dump. Firmware without a UUID reports one repeated byte.
pub fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let digits: String = text.chars().filter(|c| !c.is_whitespace() && *c != '-').collect();
    let bytes = u128::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 32)?.to_be_bytes();
    bytes.iter().any(|byte| *byte != bytes[0]).then_some(bytes)
}

/// Whether a BMC's UUID is the machine's. BMCs use the byte order of RFC 4122, of SMBIOS or of IPMI.
pub fn is_same_uuid(of_bmc: [u8; 16], of_machine: [u8; 16]) -> bool {
    let (mut smbios, mut ipmi) = (of_machine, of_machine);
    [0..4, 4..6, 6..8].into_iter().for_each(|field| smbios[field].reverse());
    ipmi.reverse();
    [of_machine, smbios, ipmi].contains(&of_bmc)
}

/// Sends a Wake-on-LAN packet from this computer.
pub fn send_wake_on_lan(mac: MacAddr, broadcast: &str) -> Command {
    Command::here(["nix8s", "on-node", "wake", &mac.to_string(), broadcast], TIME_LIMIT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uuid_is_recognised_in_every_byte_order_and_a_placeholder_is_none() {
        let machine = parse_uuid("00112233-4455-6677-8899-aabbccddeeff").unwrap();
        let matches = |text| is_same_uuid(parse_uuid(text).unwrap(), machine);
        assert!(matches(" 33 22 11 00 55 44 77 66 88 99 aa bb cc dd ee ff\n"));
        assert!(matches("FFEEDDCC-BBAA-9988-7766-554433221100"));
        assert!(!matches("00112233-4455-6677-8899-aabbccddeefe"));
        for text in [
            "00000000-0000-0000-0000-000000000000",
            "ffffffff-ffff-ffff-ffff-ffffffffffff",
            "Not Settable",
            "",
        ] {
            assert_eq!(parse_uuid(text), None, "{text}");
        }
    }

    #[test]
    fn addresses_are_split() {
        assert_eq!(split_redfish_address("https://bmc/redfish/v1"), ("https://bmc", None));
        assert_eq!(split_redfish_address("https://redfish-3"), ("https://redfish-3", None));
        assert_eq!(
            split_redfish_address("https://bmc/redfish/v1/Systems/1"),
            ("https://bmc", Some("/redfish/v1/Systems/1"))
        );
        assert_eq!(
            ["bmc", "[fd00::1]:624", "fd00::1"].map(split_ipmi_address),
            [("bmc", 623), ("fd00::1", 624), ("fd00::1", 623)].map(Some)
        );
        assert_eq!(["ipmi://bmc", "-E", "bmc:x", ""].map(split_ipmi_address), [None; 4]);
    }
}
