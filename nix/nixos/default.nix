# The modules that every machine has.
{
  imports = [
    ../options/nixos.nix
    ./base.nix
    ./boot.nix
    ./cards.nix
    ./drivers.nix
    ./firewall.nix
    ./interfaces.nix
    ./lima.nix
    ./membership.nix
    ./network.nix
    ./nixpkgs-source.nix
    ./swap.nix
    ./system.nix
    ./users.nix
    ./wake-on-lan.nix
  ];
}
