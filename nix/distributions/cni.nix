# Prepares a machine for a CNI that installs itself: the CNI directories, the reference plugins (every runtime needs `loopback`),
# and firewall rules for pods.
{
  lib,
  config,
  pkgs,
  cluster,
  ...
}:
let
  rows = import ./.;
  # The interfaces of pods, which have numbers in their names. nftables does not support such patterns in
  # lists of interfaces.
  numbered = lib.optionals (!config.networking.nftables.enable) [
    "lxc+"
    "cali+"
  ];
in
{
  networking.firewall.trustedInterfaces =
    lib.subtractLists rows.${cluster.distribution}.interfaces rows.kubeadm.interfaces ++ numbered;

  systemd.tmpfiles.settings.nix8s = {
    "/opt/cni/bin".d.mode = "0755";
    "/etc/cni/net.d".d.mode = "0755";
  };

  # The plugins are copied, because symlinks to the store are broken in pods that mount this directory. Files from the store have a
  # timestamp in the first second of 1970. Plugins with any other timestamp were installed by a DaemonSet, and are kept.
  systemd.services.nix8s-cni = {
    description = "Reference plugins for pod networks";
    wantedBy = [ "multi-user.target" ];
    before = [
      "containerd.service"
      "k0s.service"
      "k3s.service"
    ];
    after = [ "systemd-tmpfiles-setup.service" ];
    serviceConfig.Type = "oneshot";
    script = ''
      mkdir -p /opt/cni/bin
      for plugin in ${pkgs.cni-plugins}/bin/*; do
        to=/opt/cni/bin/''${plugin##*/}
        if [ ! -e "$to" ] || [ "$(stat --format %Y "$to")" = 1 ]; then
          cp --dereference --preserve=timestamps "$plugin" "$to.next"
          chmod 0755 "$to.next"
          mv "$to.next" "$to"
        fi
      done
    '';
  };
}
