//! Renders settings for another DHCP server. They are needed if firmware listens to only one server, or if nix8s's DHCP server is
//! off.

use std::net::Ipv4Addr;

use crate::loader::Loaders;

/// A DHCP server that can announce boot files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherDhcpServer {
    /// dnsmasq, which many routers use.
    Dnsmasq,
    /// Kea, the successor of ISC dhcpd.
    Kea,
    /// ISC dhcpd.
    Isc,
    /// The DHCP server of Windows Server.
    Windows,
}

/// Lists the boot loaders with their DHCP architecture codes.
fn list_loaders_by_architecture(loaders: &Loaders) -> Vec<(u16, &'static str)> {
    [0, 7, 9, 11]
        .into_iter()
        .filter_map(|number| Some((number, loaders.find_for_architecture(number)?)))
        .collect()
}

/// The DHCP architecture code of UEFI HTTP boot on x86-64.
const HTTP_BOOT: u16 = 16;

/// Formats a number as two bytes for a comparison in dhcpd, which would read `7` as a single byte.
fn format_two_bytes(number: u16) -> String {
    let [high, low] = number.to_be_bytes();
    format!("{high:02x}:{low:02x}")
}

/// Renders the configuration lines for another DHCP server. iPXE sends its own DHCP request, and must be offered the script: if
/// iPXE were offered the loader again, it would load itself for ever.
pub fn render_server_settings(
    other: OtherDhcpServer,
    server: Ipv4Addr,
    http_port: u16,
    files: &Loaders,
) -> String {
    let script = format!("http://{server}:{http_port}/autoexec.ipxe");
    // UEFI HTTP boot needs a URL, and a reply with the vendor class `HTTPClient`.
    let http = files
        .find_for_architecture(HTTP_BOOT)
        .map(|file| format!("http://{server}:{http_port}/loader/{file}"));
    let all = list_loaders_by_architecture(files);
    let mut text = String::new();
    let mut line = |line: String| text.push_str(&(line + "\n"));
    match other {
        OtherDhcpServer::Dnsmasq => {
            line("dhcp-userclass=set:ipxe,iPXE".to_owned());
            for (number, file) in &all {
                line(format!("dhcp-match=set:arch{number},option:client-arch,{number}"));
                line(format!("dhcp-boot=tag:arch{number},tag:!ipxe,{file},,{server}"));
            }
            if let Some(file) = http {
                line(format!("dhcp-match=set:http,option:client-arch,{HTTP_BOOT}"));
                line(format!("dhcp-boot=tag:http,tag:!ipxe,{file}"));
                line("dhcp-option-force=tag:http,60,HTTPClient".to_owned());
            }
            line(format!("dhcp-boot=tag:ipxe,{script}"));
        }
        OtherDhcpServer::Kea => {
            line("\"client-classes\": [".to_owned());
            line(format!(
                "  {{ \"name\": \"ipxe\", \"test\": \"option[77].hex == 'iPXE'\", \"boot-file-name\": \"{script}\" }}{}",
                if all.is_empty() { "" } else { "," }
            ));
            for (at, (number, file)) in all.iter().enumerate() {
                let comma = if at + 1 < all.len() || http.is_some() { "," } else { "" };
                line(format!(
                    "  {{ \"name\": \"arch{number}\", \"test\": \"option[93].hex == 0x{number:04x} and not option[77].hex == 'iPXE'\",\n    \
                     \"next-server\": \"{server}\", \"boot-file-name\": \"{file}\" }}{comma}"
                ));
            }
            if let Some(file) = http {
                line(format!(
                    "  {{ \"name\": \"http\", \"test\": \"option[93].hex == 0x{HTTP_BOOT:04x} and not option[77].hex == 'iPXE'\",\n    \
                     \"boot-file-name\": \"{file}\", \"option-data\": [{{ \"name\": \"vendor-class-identifier\", \"data\": \"HTTPClient\" }}] }}"
                ));
            }
            line("]".to_owned());
        }
        OtherDhcpServer::Isc => {
            line("option arch code 93 = unsigned integer 16;".to_owned());
            line(format!("next-server {server};"));
            line("if exists user-class and option user-class = \"iPXE\" {".to_owned());
            line(format!("  filename \"{script}\";"));
            for (number, file) in &all {
                line(format!("}} elsif option arch = {} {{", format_two_bytes(*number)));
                line(format!("  filename \"{file}\";"));
            }
            if let Some(file) = http {
                line(format!("}} elsif option arch = {} {{", format_two_bytes(HTTP_BOOT)));
                line(format!("  filename \"{file}\";"));
                line("  option vendor-class-identifier \"HTTPClient\";".to_owned());
            }
            line("}".to_owned());
        }
        OtherDhcpServer::Windows => {
            line("Add-DhcpServerv4Class -Name iPXE -Type User -Data iPXE".to_owned());
            line("Add-DhcpServerv4Policy -Name iPXE -Condition OR -UserClass EQ,iPXE".to_owned());
            line(format!("Set-DhcpServerv4OptionValue -PolicyName iPXE -OptionId 67 -Value {script}"));
            for (number, file) in &all {
                let name = format!("Arch{number}");
                line(format!(
                    "Add-DhcpServerv4Class -Name {name} -Type Vendor -Data PXEClient:Arch:{number:05}"
                ));
                line(format!(
                    "Add-DhcpServerv4Policy -Name {name} -Condition AND -VendorClass EQ,{name}* -UserClass NE,iPXE"
                ));
                line(format!("Set-DhcpServerv4OptionValue -PolicyName {name} -OptionId 66 -Value {server}"));
                line(format!("Set-DhcpServerv4OptionValue -PolicyName {name} -OptionId 67 -Value {file}"));
            }
        }
    }
    text
}
