# Takes the place of nixos/lib/eval-config.nix, which flakes and colmena call: every system gets the packages of the lab.
arguments: import ./eval-config-of-nixos.nix (
  { lib = import ../../lib; } // builtins.removeAttrs arguments [ "pkgs" ] // {
    system = null;
    modules = arguments.modules ++ [
      ../../debian.nix
      ({ lib, config, ... }: {
        nixpkgs.pkgs = lib.mkForce (import ../../packages.nix {
          inherit lib;
          system = config.nixpkgs.hostPlatform.system;
        });
        nixpkgs.flake.source = lib.mkForce null;
      })
    ];
  })
