//! ISO images that install one machine, or any machine of a cluster. Nix builds the image, and the image's label names the machine
//! or cluster.

use std::time::Duration;

use super::Command;
use super::nix::ENABLE_FLAKES;
use super::nix::quote_string;
use crate::model::Machine;
use crate::value::digest;

/// The name of the image that needs no configuration (`nix/provisioners/generic.nix`).
pub const GENERIC: &str = "installer";

/// The name under `nixosConfigurations` of the image of a machine or, without a machine, of its whole cluster (`nix/provisioners/iso.nix`).
pub fn format_configuration_name(cluster: &str, machine: Option<&Machine>) -> String {
    match machine {
        Some(machine) => format!("{cluster}-{}-iso", machine.member),
        None => format!("{cluster}-iso"),
    }
}

/// Builds an image, with a link to its directory.
pub fn build_image(flake: &str, configuration: &str, link: &str) -> Command {
    let attribute = format!("{flake}#nixosConfigurations.\"{configuration}\".config.system.build.isoImage");
    let build = ["--out-link", link, "--print-out-paths", &attribute];
    Command::local(
        ["nix", "build"].into_iter().chain(ENABLE_FLAKES).chain(build),
        Duration::from_secs(4 * 3600),
    )
}

/// The `flake.nix` of the generic image, next to the Nix files of nix8s. It has the inputs of a project, so a project's lock file fits.
pub fn render_generic_flake(nixpkgs: &str, system: &str, keys: &[String]) -> String {
    let keys: Vec<String> = keys.iter().map(|key| quote_string(key)).collect();
    format!(
        "{{
  inputs.nixpkgs.url = {};
  inputs.disko.url = \"github:nix-community/disko\";
  inputs.disko.inputs.nixpkgs.follows = \"nixpkgs\";
  outputs = {{ nixpkgs, ... }}: {{
    nixosConfigurations.{GENERIC} = nixpkgs.lib.nixosSystem {{
      modules = [
        (import ./nix/provisioners).generic
        {{ nixpkgs.hostPlatform = {}; _module.args.nix8sKeys = [ {} ]; }}
      ];
    }};
  }};
}}
",
        quote_string(&format!("github:NixOS/nixpkgs/{nixpkgs}")),
        quote_string(system),
        keys.join(" ")
    )
}

/// The offset of the label in an ISO 9660 image (ECMA-119, section 8.4).
pub const LABEL_OFFSET: usize = 32_808;

/// The length of a label.
const LABEL_LENGTH: usize = 32;

/// The label of the image of a machine or a cluster, as `nix/provisioners/iso.nix` sets it. Long names tend to differ at the end,
/// so the end is replaced by a digest instead of being cut off.
fn format_label(whose: &str) -> String {
    let mut name = format!("nix8s-{whose}");
    if name.len() > LABEL_LENGTH {
        name = format!("{name:.23}-{:.8}", digest::sha256(name.as_bytes()));
    }
    name.to_ascii_uppercase()
}

/// Checks that a file is the image of a machine or a cluster. `begin` is the start of the file, up to the end of the label.
///
/// # Errors
/// If the file is not an ISO image, or has a different label.
pub fn ensure_image_belongs_to(begin: &[u8], whose: &str) -> Result<(), String> {
    let marked = begin.get(32_769..32_774).is_some_and(|mark| mark == b"CD001");
    let found = begin.get(LABEL_OFFSET..LABEL_OFFSET + LABEL_LENGTH).filter(|_| marked);
    let found = found.ok_or_else(|| "the file is not an ISO image".to_owned())?;
    let found = String::from_utf8_lossy(found).trim_end_matches([' ', '\0']).to_owned();
    match found == format_label(whose) {
        true => Ok(()),
        false => Err(format!(
            "the image has the label {found}, but the label of {whose} is {}",
            format_label(whose)
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_for_the_machine_on_its_label() {
        let image = |label: &str| {
            let mut bytes = vec![0; LABEL_OFFSET];
            bytes[32_769..32_774].copy_from_slice(b"CD001");
            bytes.extend(format!("{label:32}").bytes());
            bytes
        };
        assert_eq!(ensure_image_belongs_to(&image("NIX8S-PROD-W1"), "prod-w1"), Ok(()));
        let other = ensure_image_belongs_to(&image("NIXOS-ISO"), "prod-w1").unwrap_err();
        assert_eq!(other, "the image has the label NIXOS-ISO, but the label of prod-w1 is NIX8S-PROD-W1");
        assert_eq!(ensure_image_belongs_to(b"PK", "prod-w1").unwrap_err(), "the file is not an ISO image");
        let long = "a-rather-long-cluster-name-worker-12";
        let of_long = image("NIX8S-A-RATHER-LONG-CLU-022D0D95");
        assert_eq!(ensure_image_belongs_to(&of_long, long), Ok(()));
        assert!(ensure_image_belongs_to(&of_long, &long.replace("12", "13")).is_err());
    }
}
