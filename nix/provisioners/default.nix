# Installer images, by name. `installer` and `iso` replace the system of one machine, and are evaluated together with nix/nixos.
# `discovery` and `generic` are for unknown machines, and are self-contained.
#
# Their `_module.args`, each null by default:
#   nix8sPackage   nix8s itself, which reports the machine's hardware
#   nix8sTarget    the configuration to install: it is part of the image, so that no network is needed
#   nix8sKeys      additional SSH public keys that may log in
{
  discovery = ./discovery.nix;
  generic = ./generic.nix;
  installer = ./installer.nix;
  iso = ./iso.nix;
}
