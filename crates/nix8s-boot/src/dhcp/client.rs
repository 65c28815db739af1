//! Recognises the sender of a DHCP message: firmware that boots, iPXE, or a running system.

use super::packet::Packet;
use super::packet::option;

/// The sender of a DHCP message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    /// Firmware that loads its boot file over TFTP, with its architecture.
    Pxe(u16),
    /// Firmware that loads its boot file over HTTP (UEFI HTTP boot), with its architecture.
    Http(u16),
    /// The firmware of a Raspberry Pi, which says that it is a BIOS, and loads files with fixed names.
    Raspberry,
    /// U-Boot, which loads a menu and the kernel over TFTP.
    UBoot,
    /// iPXE, which is running already and needs a script.
    Ipxe,
    /// A system that has booted.
    Other,
}

impl Client {
    /// Recognises the sender by its options.
    pub fn from_packet(packet: &Packet) -> Self {
        let class = packet.option(option::VENDOR_CLASS).unwrap_or_default();
        let is_ipxe = packet.option(option::IPXE).is_some()
            // With or without a length byte (RFC 3004).
            || packet.option(option::USER_CLASS).is_some_and(|class| class.ends_with(b"iPXE"));
        let [pxe, http, u_boot] =
            [&b"PXEClient"[..], b"HTTPClient", b"U-Boot"].map(|name| class.starts_with(name));
        // A system that U-Boot has started may also send U-Boot's vendor class, but sends no architecture.
        if u_boot && packet.option(option::ARCHITECTURE).is_some() {
            return Self::UBoot;
        }
        match (is_ipxe, [pxe, http]) {
            // Old firmware does not send the architecture. 0 is a BIOS.
            (false, [true, _]) => match read_architecture(packet).unwrap_or(0) {
                0 if is_raspberry(packet) => Self::Raspberry,
                number => Self::Pxe(number),
            },
            (false, [_, true]) => Self::Http(read_architecture(packet).unwrap_or(16)),
            (true, _) => Self::Ipxe,
            (false, [false, false]) => Self::Other,
        }
    }
}

/// Whether the sender is a Raspberry Pi. Since model 4, the machine id begins with `RPi` (Raspberry Pi documentation,
/// `DHCP_OPTION97`). Earlier models share one MAC address prefix.
fn is_raspberry(packet: &Packet) -> bool {
    packet.option(option::MACHINE_ID).is_some_and(|id| id.starts_with(b"\0RPi"))
        || packet.mac.bytes().starts_with(&[0xb8, 0x27, 0xeb])
}

/// The first architecture in the option, or the one in the vendor class: `PXEClient:Arch:00007:UNDI:003016`.
fn read_architecture(packet: &Packet) -> Option<u16> {
    let option = packet.option(option::ARCHITECTURE).and_then(|value| value.first_chunk::<2>());
    let class = || {
        let class = std::str::from_utf8(packet.option(option::VENDOR_CLASS)?).ok()?;
        class.split(':').skip_while(|word| *word != "Arch").nth(1)?.parse().ok()
    };
    option.map(|number| u16::from_be_bytes(*number)).or_else(class)
}

#[cfg(test)]
mod tests {
    use super::super::tests::discover;
    use super::*;

    fn client(options: &[(u8, &[u8])]) -> Client {
        let mut packet = discover(1);
        packet.options = options.iter().map(|(number, value)| (*number, value.to_vec())).collect();
        Client::from_packet(&packet)
    }

    #[test]
    fn clients_are_told_apart() {
        let pxe = (option::VENDOR_CLASS, &b"PXEClient:Arch:00007:UNDI:003016"[..]);
        assert_eq!(client(&[pxe]), Client::Pxe(7));
        assert_eq!(client(&[pxe, (option::ARCHITECTURE, &[0, 9])]), Client::Pxe(9));
        assert_eq!(client(&[pxe, (option::USER_CLASS, b"iPXE")]), Client::Ipxe);
        assert_eq!(client(&[pxe, (option::USER_CLASS, b"\x04iPXE")]), Client::Ipxe);
        assert_eq!(client(&[pxe, (option::IPXE, &[1, 1, 1])]), Client::Ipxe);
        let http = (option::VENDOR_CLASS, &b"HTTPClient:Arch:00016:UNDI:003001"[..]);
        assert_eq!(client(&[http]), Client::Http(16));
        let u_boot = (option::VENDOR_CLASS, &b"U-Boot.armv8"[..]);
        assert_eq!(client(&[u_boot, (option::ARCHITECTURE, &[0, 22])]), Client::UBoot);
        let bios = (option::ARCHITECTURE, &[0, 0][..]);
        assert_eq!(client(&[pxe, bios]), Client::Pxe(0));
        assert_eq!(client(&[pxe, bios, (option::MACHINE_ID, b"\0RPi4")]), Client::Raspberry);
        assert_eq!(client(&[pxe, (option::MACHINE_ID, b"\0RPi4")]), Client::Pxe(7));
        assert_eq!(client(&[(option::VENDOR_CLASS, b"MSFT 5.0")]), Client::Other);
        assert_eq!(client(&[]), Client::Other);
    }
}
