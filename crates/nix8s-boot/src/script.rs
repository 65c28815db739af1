//! Boot scripts for iPXE, which loads everything after the loader, and the equivalent menus for U-Boot. The strings in a script
//! are constants, or have types that cannot contain a command.

use std::net::SocketAddrV4;

use nix8s_core::model::MacAddr;

/// What a machine does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BootAction {
    /// The machine boots a kernel from this server.
    Linux {
        /// A line for the machine's console.
        title: String,
        /// The name of the image.
        image: String,
        /// The kernel's arguments.
        arguments: String,
    },
    /// The machine waits and asks again, for this reason.
    Wait(&'static str),
    /// The machine prints this line on its console, and continues with its next boot device.
    Next(String),
}

impl BootAction {
    /// The script for iPXE.
    pub fn render_ipxe_script(&self, server: SocketAddrV4) -> String {
        match self {
            Self::Linux { title, image, arguments } => render_linux_script(server, title, image, arguments),
            Self::Wait(why) => format!("#!ipxe\n{}", render_retry_script(why, server)),
            Self::Next(title) => render_disk_boot_script(title),
        }
    }

    /// Renders the menu for U-Boot. An unpatched iPXE hangs under U-Boot, because iPXE waits for interrupts and U-Boot has none
    /// (ipxe/ipxe#1442). Without a menu, U-Boot continues with its next boot device.
    pub fn render_u_boot_menu(&self) -> Option<String> {
        let Self::Linux { title, image, arguments } = self else { return None };
        Some(format!(
            "default nix8s\nlabel nix8s\nmenu label {title}\nkernel image/{image}/kernel\ninitrd image/{image}/initrd\nappend {arguments}\n"
        ))
    }
}

/// Renders the script that iPXE runs first, however it was started. The script requests the boot script for this machine. It sends
/// the CPU architecture, the Secure Boot state and the other MAC addresses, because the configuration may name a network card that
/// the machine did not boot from.
pub fn render_first_script(server: SocketAddrV4) -> String {
    let others: Vec<String> = (0..MACS_MAX).map(|card| format!("${{net{card}/mac:hexhyp}}")).collect();
    format!(
        "#!ipxe\n\
         isset ${{netX/ip}} || dhcp || goto failed\n\
         chain --replace --autofree http://{server}/boot/${{netX/mac:hexhyp}}?arch=${{buildarch}}&secure=${{efi/SecureBoot:int8}}&others={} || goto failed\n\
         {}",
        others.join(","),
        render_retry_script("could not ask nix8s what to boot", server)
    )
}

/// The number of MAC addresses that the first script sends.
const MACS_MAX: usize = 4;

/// Renders a script that loads a kernel and its initrd from the server.
fn render_linux_script(server: SocketAddrV4, title: &str, image: &str, arguments: &str) -> String {
    let files = format!("http://{server}/image/{image}");
    // UEFI finds the initrd by its name in the arguments.
    format!(
        "#!ipxe\n\
         echo nix8s: {title}\n\
         kernel {files}/kernel initrd=initrd {arguments} || goto failed\n\
         initrd --name initrd {files}/initrd || goto failed\n\
         boot || goto failed\n\
         {}",
        render_retry_script("could not load the installer", server)
    )
}

/// Renders a script that continues with the next boot device. On a BIOS it boots the first disk, because some BIOSes hang when a
/// loader exits. On UEFI it exits with an error, because some firmware opens its menu after a success.
fn render_disk_boot_script(title: &str) -> String {
    format!(
        "#!ipxe\n\
         echo nix8s: {title}\n\
         iseq ${{platform}} pcbios && sanboot --no-describe --drive 0x80 ||\n\
         exit 1\n"
    )
}

/// Renders a script that frees the files loaded so far, and starts again from the first script.
fn render_retry_script(what: &str, server: SocketAddrV4) -> String {
    format!(
        ":failed\n\
         echo nix8s: {what}; trying again in 10 seconds\n\
         sleep 10\n\
         isset ${{netX/ip}} || dhcp ||\n\
         imgfree kernel ||\n\
         imgfree initrd ||\n\
         chain --replace --autofree http://{server}/autoexec.ipxe || goto failed\n"
    )
}

/// A MAC address in the format of iPXE's `hexhyp`, for URLs.
pub fn format_mac_with_dashes(mac: MacAddr) -> String {
    mac.to_string().replace(':', "-")
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    fn server() -> SocketAddrV4 {
        "10.0.0.1:8080".parse().unwrap()
    }

    #[test]
    fn scripts_ask_the_server_boot_linux_or_continue_with_the_disk() {
        assert_snapshot!(render_first_script(server()));
        assert_snapshot!(render_linux_script(
            server(),
            "lab-w1 boots its installer",
            "lab-w1",
            "init=/nix/store/x/init quiet"
        ));
        assert_snapshot!(render_disk_boot_script("lab-w1 boots from its disk"));
    }
}
