# The path of a system disk that a rule selects. nix8s creates this link just before an installation
# (crates/nix8s-core/src/model/hardware/disk.rs).
"/dev/disk/by-id/nix8s-system"
