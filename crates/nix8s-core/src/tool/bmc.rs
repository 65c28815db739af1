//! Baseboard management controllers: their actions and UUIDs, IPMI through ipmitool, and Wake-on-LAN. [`super::redfish`] has the other protocol.
//!
//! The password is never an argument, because every user of this computer can read the arguments of a process.

use std::net::Ipv4Addr;
use std::time::Duration;

use super::Command;
use super::FILES;
use super::on_node::NodeRequest;
use crate::model::Bmc;
use crate::model::MacAddr;
use crate::secret::delivery::File;
use crate::value::redacted::Redacted;

/// How long a BMC may take to answer one request.
pub const TIME_LIMIT: Duration = Duration::from_secs(30);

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

/// The ipmitool arguments that print `Chassis Power is on` or `off`.
pub const IPMI_POWER: &[&str] = &["chassis", "power", "status"];

/// Get System GUID (IPMI 2.0, 22.14). `mc guid` would guess the byte order.
pub const IPMI_GUID: &[&str] = &["raw", "0x06", "0x37"];

/// The ipmitool arguments for an action. Network boot requests UEFI, which most machines of nix8s use, and a BIOS ignores that
/// option.
pub fn list_ipmi_arguments(action: BmcAction) -> &'static [&'static str] {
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
    // By default, ipmitool asks for administrator rights, which power control does not need.
    let mut command =
        Command::local(login.iter().chain(&["-L", "OPERATOR"]).chain(words).copied(), TIME_LIMIT * 2);
    command.files.insert("password".to_owned(), File::private(password.clone()));
    command
}

/// Whether ipmitool has failed because of the user name or the password.
pub fn is_ipmi_login_refused(stderr: &str) -> bool {
    // A BMC without a free session also answers with a RAKP error.
    !stderr.contains("insufficient resources")
        && ["RAKP 2", "RAKP 4", "unauthorized name"].iter().any(|sign| stderr.contains(sign))
}

/// The reason for which a BMC that has answered did not open a session, such as a cipher suite that the BMC lacks.
pub fn find_ipmi_session_error(stderr: &str) -> Option<&str> {
    let signs = ["open session response message", "message indicates an error", "Privilege Level"];
    stderr.lines().find(|line| signs.iter().any(|sign| line.contains(sign))).map(str::trim)
}

/// The UUID that AMI's firmware reports unless the manufacturer sets another UUID.
const AMI_PLACEHOLDER: [u8; 16] = 0x0300_0200_0400_0500_0006_0007_0008_0009_u128.to_be_bytes();

/// The bytes of a UUID, from its text or from a hex dump. Firmware without a UUID reports one repeated byte, or a placeholder.
pub fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let digits: String = text.chars().filter(|c| !c.is_whitespace() && *c != '-').collect();
    let bytes = u128::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 32)?.to_be_bytes();
    (bytes.iter().any(|byte| *byte != bytes[0]) && !is_same_uuid(bytes, AMI_PLACEHOLDER)).then_some(bytes)
}

/// Whether a BMC's UUID is the machine's. BMCs use the byte order of RFC 4122, of SMBIOS or of IPMI.
pub fn is_same_uuid(of_bmc: [u8; 16], of_machine: [u8; 16]) -> bool {
    let (mut smbios, mut ipmi) = (of_machine, of_machine);
    [0..4, 4..6, 6..8].into_iter().for_each(|field| smbios[field].reverse());
    ipmi.reverse();
    [of_machine, smbios, ipmi].contains(&of_bmc)
}

/// Sends a Wake-on-LAN packet from this computer.
pub fn send_wake_on_lan(mac: MacAddr, broadcast: Ipv4Addr) -> Command {
    Command::local(NodeRequest::Wake { mac, broadcast }.to_argv(), TIME_LIMIT)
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
            "03000200-0400-0500-0006-000700080009",
            "00020003-0004-0005-0006-000700080009",
            "Not Settable",
            "",
        ] {
            assert_eq!(parse_uuid(text), None, "{text}");
        }
    }

    #[test]
    fn a_busy_or_incompatible_bmc_is_not_taken_for_a_wrong_password() {
        let busy = "RAKP 2 message indicates an error : insufficient resources for session";
        let cipher = "Error in open session response message : no matching cipher suite";
        for stderr in [busy, cipher] {
            assert!(!is_ipmi_login_refused(stderr));
            assert_eq!(
                find_ipmi_session_error(&format!("{stderr}\nError: Unable to establish")),
                Some(stderr)
            );
        }
        assert!(is_ipmi_login_refused("> RAKP 2 HMAC is invalid"));
    }

    #[test]
    fn addresses_are_split() {
        assert_eq!(
            ["bmc", "[fd00::1]:624", "fd00::1"].map(split_ipmi_address),
            [("bmc", 623), ("fd00::1", 624), ("fd00::1", 623)].map(Some)
        );
        assert_eq!(["ipmi://bmc", "-E", "bmc:x", ""].map(split_ipmi_address), [None; 4]);
    }
}
