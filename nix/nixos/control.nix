# Refuses a system that nix8s could not reach or could not manage.
{
  lib,
  config,
  node,
  ...
}:
let
  path = "clusters.${node.cluster}.members.${node.member}";
  control = import ../lib/control.nix {
    inherit lib config path;
    inherit (node.ssh) user port;
    mayHaveKeys = node.install == null;
  };
  addresses = import ../lib/system-addresses.nix { inherit lib; } config;
  # A router may hand out an IPv6 address without DHCP, and a VPN sets its address itself.
  isAddressChecked =
    node.ip != null
    && addresses != null
    && !lib.hasInfix ":" node.ip
    && !import ../lib/is-vpn.nix (toString config.nix8s.node.interface);
  hostKey = "/etc/ssh/ssh_host_ed25519_key";
in
{
  assertions = control.assertions ++ [
    {
      assertion = !isAddressChecked || addresses.hasDhcp || builtins.elem node.ip addresses.fixed;
      message = "${path}.ip: nix8s and the cluster look for the machine at ${toString node.ip}, but its system has no DHCP, and the static addresses [ ${
        toString (addresses.fixed or [ ])
      } ]. Correct ip, or the NixOS module that changes the network.";
    }
  ];
  warnings =
    control.warnings
    ++
      lib.optional
        (
          node.install != null
          && !builtins.elem hostKey (lib.catAttrs "path" config.services.openssh.hostKeys)
        )
        "${path}: services.openssh.hostKeys lacks ${hostKey}, which nix8s installs, so nix8s will not recognise the machine after an installation. Add that key to the list.";
}
