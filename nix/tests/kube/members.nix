# No machine's system depends on the other members.
{ lib, t, ... }:
let
  all = builtins.foldl' (found: next: if found != null then found else next) null;
in
{
  "another member changes no machine's system" =
    let
      other = role: ip: {
        inherit role ip;
        install.disk = "/dev/disk/by-id/nvme-system";
        stateVersion = "24.11";
      };
      # With replaced packages, the derivation of a system may not contain the text of its units.
      system =
        given: members:
        let
          config = t.config (given // { inherit members; });
        in
        builtins.hashString "sha256" (
          builtins.unsafeDiscardStringContext (
            builtins.toJSON [
              (map (unit: unit.text) (builtins.attrValues config.systemd.units))
              (lib.mapAttrs (_: entry: toString entry.source) config.environment.etc)
              config.system.activationScripts.script
              config.system.build.toplevel.drvPath
            ]
          )
        );
      same =
        given:
        t.equal (system given {
          # A name that sorts before the others, so that their positions change.
          a = other "control-plane" "10.0.0.9";
          w = other "worker" "10.0.0.21";
        }) (system given { });
      ha =
        distribution: mode:
        same {
          cluster = {
            inherit distribution;
            ha = {
              vip = "10.0.0.5";
              inherit mode;
              firstServer = "m";
            };
          };
        };
    in
    all [
      (ha "k3s" "keepalived")
      (ha "k3s" "haproxy")
      (ha "k3s" "kube-vip")
      (ha "kubeadm" "keepalived")
      (ha "kubeadm" "haproxy")
      (ha "kubeadm" "kube-vip")
    ];
}
