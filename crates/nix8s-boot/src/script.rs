//! Scripts for iPXE, which loads everything after the loader. Strings in them are constants, or of types that cannot
//! contain a command.

use std::net::SocketAddrV4;

use nix8s_core::model::MacAddr;

/// The first script of every iPXE, however it was started: it requests the script for this machine. It also sends the
/// cards that it did not boot from, because the configuration may have one of those, and what it runs on.
pub fn first(server: SocketAddrV4) -> String {
    let others: Vec<String> = (0..CARDS).map(|card| format!("${{net{card}/mac:hexhyp}}")).collect();
    format!(
        "#!ipxe\n\
         isset ${{netX/ip}} || dhcp || goto failed\n\
         chain --replace --autofree http://{server}/boot/${{netX/mac:hexhyp}}?arch=${{buildarch}}&others={} || goto failed\n\
         {}",
        others.join(","),
        failed("could not ask nix8s what to boot", &format!("http://{server}/autoexec.ipxe"))
    )
}

/// The number of network cards that are sent.
const CARDS: usize = 4;

/// Loads a kernel and its initrd from the server.
pub fn linux(server: SocketAddrV4, mac: MacAddr, title: &str, image: &str, arguments: &str) -> String {
    let files = format!("http://{server}/image/{image}");
    let again = format!("http://{server}/boot/{}", dashed(mac));
    // UEFI finds the initrd by its name in the arguments.
    format!(
        "#!ipxe\n\
         echo nix8s: {title}\n\
         kernel {files}/kernel initrd=initrd {arguments} || goto failed\n\
         initrd --name initrd {files}/initrd || goto failed\n\
         boot || goto failed\n\
         {}",
        failed("could not load the installer", &again)
    )
}

/// Continues with the next boot device. A BIOS gets the first disk, because some hang when a loader exits. UEFI gets an
/// error, because some firmware opens its menu after a success.
pub fn next(title: &str) -> String {
    format!(
        "#!ipxe\n\
         echo nix8s: {title}\n\
         iseq ${{platform}} pcbios && sanboot --no-describe --drive 0x80 ||\n\
         exit 1\n"
    )
}

fn failed(what: &str, again: &str) -> String {
    format!(
        ":failed\n\
         echo nix8s: {what}; trying again in 10 seconds\n\
         sleep 10\n\
         isset ${{netX/ip}} || dhcp ||\n\
         chain --replace --autofree {again} || goto failed\n"
    )
}

/// A MAC address in the format of iPXE's `hexhyp`, for URLs.
pub fn dashed(mac: MacAddr) -> String {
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
        let mac = "52:54:00:12:34:56".parse().unwrap();
        assert_snapshot!(first(server()));
        assert_snapshot!(linux(
            server(),
            mac,
            "lab-w1 boots its installer",
            "lab-w1",
            "init=/nix/store/x/init quiet"
        ));
        assert_snapshot!(next("lab-w1 boots from its disk"));
    }
}
