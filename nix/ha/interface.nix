# A script that prints the interface for the VIP: the configured interface, or else the interface that has the machine's address.
# The script fails until there is such an interface.
{
  lib,
  pkgs,
  cluster,
  node,
  config,
}:
let
  # A machine with predictable interface names has no `eth0`.
  isThere =
    !config.networking.usePredictableInterfaceNames
    || builtins.match "eth[0-9]+" (toString cluster.ha.interface) == null;
  interface = if isThere then cluster.ha.interface else null;
  arguments = lib.concatStringsSep " " (
    lib.mapAttrsToList (name: value: "--arg ${name} ${lib.escapeShellArg (toString value)}") {
      inherit (config.nix8s.node) interface;
      ip = lib.mapNullable (ip: builtins.head (lib.splitString "," ip)) config.nix8s.node.ip;
      mac = lib.mapNullable lib.toLower node.network.mac;
    }
  );
  # A bond shares the MAC address of its first interface, but only the bond has the IP addresses. So the IP address is the best
  # criterion.
  best = pkgs.writeText "interface.jq" ''
    map(select(.ifname != "lo") | . + { points: (
      (if any(.addr_info[]?; .local == $ip) then 8 else 0 end)
      + (if .address == $mac then 2 else 0 end)
      + (if .ifname == $interface then 2 else 0 end)
      + (if any(.addr_info[]?; .scope == "global") then 1 else 0 end)
    ) })
    | map(select(.points >= 2)) | max_by(.points) | .ifname // empty
  '';
in
pkgs.writeShellScript "nix8s-interface" (
  if interface != null then
    "echo ${lib.escapeShellArg interface}"
  else
    ''
      set -eu
      PATH=${
        lib.makeBinPath [
          pkgs.iproute2
          pkgs.jq
        ]
      }
      found=$(ip -json address show | jq --raw-output ${arguments} --from-file ${best})
      if [ -z "$found" ]; then found=$(ip -json route show default | jq --raw-output '.[0].dev // empty'); fi
      [ -n "$found" ]
      echo "$found"
    ''
)
