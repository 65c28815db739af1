# The script that removes k0s from a machine. nix8s runs the script when the machine leaves its cluster, and machines with the
# minimal system run it at boot.
{ lib }:
let
  row = import ../k0s.nix;
  words = list: lib.escapeShellArg (lib.concatStringsSep " " list);
  folders = row.cleanup ++ [
    "/etc/cni/net.d"
    "/var/lib/cni"
    "/var/lib/kubelet"
  ];
in
''
  export UNITS=${words row.units}
  export INTERFACES=${words row.interfaces}
  export FOLDERS=${words folders}
  export FILES="/var/lib/nix8s/k0s /run/nix8s/k0s-token"
  ${builtins.readFile ../../nixos/minimal/clean.sh}
''
