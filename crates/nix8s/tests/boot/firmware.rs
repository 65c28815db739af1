//! Firmware in QEMU finds its loader and its script. `install.rs` has BIOS and UEFI over TFTP.

use crate::place::FULL;
use crate::place::Place;

/// `switch_on FIRMWARE TEXT` runs the configured machine until its console shows a string.
const SWITCH_ON: &str = r#"
    mkfifo keys
    switch_on() {
        power-on $1 52:54:00:00:00:01 <>keys >console 2>&1 &
        # Boards have this target, and QEMU does not.
        if [ $1 = u-boot ]; then until_in console 'any key'; printf ' \nsetenv boot_targets pxe; boot\n' >keys; fi
        until_in console "$2"
        kill $!
        wait $! || true
        rm console
    }
"#;

/// Runs a script, and returns what the server printed.
fn served(place: &Place, script: &str) -> String {
    place.run(&[], &[SWITCH_ON, script].concat());
    place.served()
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn uefi_boots_over_http_next_to_kea() {
    let Some(place) = Place::in_lab("{ mode: proxy }") else { return };
    let served = served(&place, "kea; serve --files files; switch_on uefi-http 'the installer has reported'");
    assert!(
        served.contains("(HTTP boot) gets http://10.77.0.1:8080/loader/snponly.efi")
            && !served.contains("TFTP"),
        "{served}"
    );
}

/// The firmware trusts a key for tests, not Microsoft's. Debian's shim loads the next file by another name than that of iPXE.
#[test]
#[ignore = "takes minutes: make test-features"]
fn with_secure_boot_a_signed_chain_starts_a_signed_kernel_and_says_that_another_one_is_not() {
    let Some(place) = Place::in_lab(FULL) else { return };
    let script = r#"
        openssl rsa -passin pass:snakeoil -in /usr/share/ovmf/PkKek-1-snakeoil.key -out key
        sign() { sbsign --key key --cert /usr/share/ovmf/PkKek-1-snakeoil.pem --output "$2" "$1"; }
        mkdir -p files/ipxe/x86_64-sb
        sign /usr/lib/shim/shimx64.efi files/ipxe/x86_64-sb/snponly-shim.efi
        sign /usr/lib/ipxe/snponly.efi files/ipxe/x86_64-sb/grubx64.efi
        sbattach --remove files/installer/kernel
        serve --files files
        switch_on secure-boot 'is not signed'
        sign files/installer/kernel files/installer/kernel
        switch_on secure-boot 'the installer has reported'
    "#;
    let served = served(&place, script);
    assert!(served.contains("UEFI x86-64 firmware gets x86_64-sb/snponly-shim.efi"), "{served}");
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn u_boot_and_uefi_on_arm64_boot_the_image_for_their_processor() {
    for (firmware, got) in
        [("u-boot", "U-Boot gets its installer"), ("arm64", "UEFI arm64 firmware gets ipxe-arm64.efi")]
    {
        let Some(place) = Place::in_lab(FULL) else { return };
        let served = served(
            &place,
            &format!("serve --files files; switch_on {firmware} 'runs with.*nix8s.report=.*nix8s.key='"),
        );
        assert!(served.contains(got), "{served}");
    }
}
