# How a machine reaches registries and binary caches: through an HTTP proxy, or from mirrors.
#
# nix8s delivers each password as a file (crates/nix8s-core/src/config/input/fleet/secret_files.rs). A service combines the
# files with its settings when it starts, so no password is in the Nix store.
{
  imports = [
    ./proxy.nix
    ./registries.nix
  ];
}
