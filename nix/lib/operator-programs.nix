# The programs that nix8s may run on the computer that manages a cluster (`Program` in crates/nix8s-core/src/doctor/program.rs), apart
# from Nix. Terraform is unfree, and Lima is for desktops.
pkgs: [
  pkgs.age
  pkgs.bash
  pkgs.curl
  pkgs.git
  pkgs.gnupg
  pkgs.ipmitool
  pkgs.kubectl
  pkgs.kubernetes-helm
  pkgs.nixos-anywhere
  pkgs.openssh
  pkgs.opentofu
  pkgs.sops
]
