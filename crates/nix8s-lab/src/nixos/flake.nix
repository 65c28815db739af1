# nixpkgs for the lab: the modules and the lib of NixOS, with programs from Debian.
{
  outputs = { self }:
    let
      lib = (import ./lib).extend (final: _: { nixosSystem = arguments: import ./nixos/lib/eval-config.nix ({ lib = final; } // arguments); });
    in
    {
      inherit lib;
      legacyPackages = lib.genAttrs [ "x86_64-linux" "aarch64-linux" ] (system: import ./packages.nix { inherit lib system; });
    };
}
