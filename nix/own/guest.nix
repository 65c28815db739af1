# The modules that nix8s adds to a system of the user's own flake: the machine's identity, the description of the
# system, and the automatic rollback.
{
  disko ? null,
  distribution ? "k3s",
}:
let
  given =
    module:
    {
      lib,
      config,
      pkgs,
      ...
    }:
    import module {
      inherit lib config pkgs;
      node = {
        role = "none";
        install = null;
        inherit disko;
      };
      cluster = { inherit distribution; };
    };
in
[
  ../options/system.nix
  (given ../nixos/identity.nix)
  (given ../nixos/system.nix)
]
