# Lets the machine's network card switch the machine on. Most drivers disable Wake-on-LAN at each boot.
{
  lib,
  pkgs,
  node,
  ...
}:
{
  # A .link file would also replace the rules that give the card its name.
  systemd.services.nix8s-wake-on-lan = lib.mkIf (node.power.method == "wake-on-lan") {
    description = "Enable Wake-on-LAN";
    wantedBy = [ "multi-user.target" ];
    wants = [ "network-online.target" ];
    after = [ "network-online.target" ];
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
    };
    script = ''
      for card in /sys/class/net/*; do
        if [ -e "$card/device" ] && [ "$(<"$card/address")" = ${lib.escapeShellArg (lib.toLower (toString node.network.mac))} ]; then
          ${pkgs.ethtool}/bin/ethtool --change "''${card##*/}" wol g || echo "''${card##*/} does not support Wake-on-LAN"
        fi
      done
    '';
  };
}
