# Flakes and documents of earlier tools.
{ lib, t, ... }:
let
  inherit (t.nix8s) fromClusterNix mkClusterNodes;
  nico = fromClusterNix {
    dir = ../../../templates/nico;
    version = "1.32";
  };
  alone = fromClusterNix {
    dir = ./alone;
    version = "1.32";
  };
  # With the files that the operator writes next to it.
  injected = fromClusterNix {
    dir = ./injected;
    version = "1.32";
  };
  services = machine: injected.nixosConfigurations.${machine}.config.systemd.services;
  turn = machine: (services machine).nix8s-turn-of-all.script;
  config = {
    name = "prod";
    kubernetes.version = "1.32";
    ha = {
      enabled = true;
      loadBalancer.vip = "10.0.0.10";
    };
    nodeConfigurations = {
      base.nixos.time.timeZone = "UTC";
      control-plane = {
        extends = "base";
        role = "control-plane";
        disko = {
          profile = "simple";
          disks.main = "/dev/disk/by-id/nvme-system";
          filesystems.root = {
            type = "xfs";
            options = [
              "noatime"
              "nobarrier"
            ];
          };
        };
      };
    };
    provisioners.nixos-anywhere = {
      defaults.ssh.user = "deployer";
      nodes.cp1 = {
        ip = "10.0.0.11";
        configuration = "control-plane";
      };
    };
  };
  nodes = mkClusterNodes { clusterConfig = config; };
in
{
  "cluster.nix gives its machines" =
    t.equal
      (builtins.filter (lib.hasInfix "-0") (
        builtins.filter (name: builtins.match ".*(installer|iso|minimal)" name == null) (
          builtins.attrNames nico.nixosConfigurations
        )
      ))
      [
        "cp-01"
        "cp-02"
        "cp-03"
        "worker-01"
        "worker-02"
      ];
  # The operator's cluster.nix had none, and the bug left all nodes without outputs.
  "a cluster.nix without vip gives its machines" =
    t.equal alone.nix8s.clusters.lab.members.only.role "control-plane";
  "the machines of a cluster.nix without vip are systems" = t.equal (map (a: a.message) (
    builtins.filter (a: !a.assertion) alone.nixosConfigurations.only.config.assertions
  )) [ ];
  # The flake and the operator used different names for the file with the key, and after an apply the user
  # could not log in.
  "keys that come with the secrets let in, whatever the system says" =
    t.holds "/etc/ssh/nix8s_authorized_keys is not read" (
      builtins.elem "/etc/ssh/nix8s_authorized_keys" alone.nixosConfigurations.only.config.services.openssh.authorizedKeysFiles
    );
  "the operator's key lets machines in to each other, by either of its names" =
    t.contains (services "w").nix8s-machines-key.script "-machine-ssh-key /var/lib/nix8s";
  "cluster.nix: the operator's token is the cluster's" =
    t.contains (turn "b") "-join-token /var/lib/nix8s";
  "cluster.nix: NixOS gives activation scripts up, and nix8s has none" =
    t.equal
      (builtins.filter (lib.hasPrefix "nix8s") (
        builtins.attrNames injected.nixosConfigurations.b.config.system.activationScripts
      ))
      [ ];
  "cluster.nix: the first control plane begins the cluster, unless there is one" =
    t.contains (turn "b") ''say "cluster-init: true"'';
  "cluster.nix: the first control plane joins the others when its data is lost" =
    t.contains (services "b").k3s.preStart ''say "server: https://$server:6443"'';
  "cluster.nix: the others join" = t.contains (turn "a") ''say "server: https://10.0.0.11:6443"'';
  "cluster.nix: secrets that are copied to the store cause a warning" =
    t.equal (builtins.length (builtins.filter (lib.hasInfix "copied to the Nix store") injected.nixosConfigurations.w.config.warnings)) 2;
  "cluster.nix: a machine that was cleaned up has the key and no token" =
    t.equal
      [
        (services "minimal" ? nix8s-machines-key)
        (services "minimal" ? nix8s-turn-of-all)
      ]
      [
        true
        false
      ];
  "cluster.nix: the system that cleans up is there" =
    t.contains nico.nixosConfigurations.minimal.config.systemd.services.nix8s-clean.environment.UNITS "k3s.service";
  "cluster.nix: the system that cleans up has the machines' disks" =
    t.equal nico.nixosConfigurations.minimal.config.fileSystems."/".fsType
      nico.nixosConfigurations.cp-01.config.fileSystems."/".fsType;
  "cluster.nix: the router id of running clusters stays" =
    t.equal nico.nix8s.clusters.production-cluster.ha.vrrpId 51;
  "clusterConfig: defaults of a provisioner hold for its machines" = t.equal (
    nodes.cp1.config.users.users ? deployer
  ) true;
  "clusterConfig: machines keep their names" = t.holds "cp1 is not there" (nodes ? cp1);
  "clusterConfig: options reach the system" = t.equal nodes.cp1.config.time.timeZone "UTC";
  "a mount option that Linux does not have is left out" =
    t.equal nodes.cp1.config.nix8s.install.filesystem.options
      [ "noatime" ];
  "clusterConfig: cozystack.disko of a module is install" =
    t.equal
      (t.config {
        member.nixosModules = [
          {
            cozystack.disko = {
              profile = "lvm";
              partitions.root = "50G";
            };
          }
        ];
      }).disko.devices.lvm_vg.nix8s.lvs.root.size
      "50G";
  "clusterConfig: cozystack.disko of a module may be a layout" = t.evaluates {
    member.nixosModules = [
      {
        cozystack.disko.rawConfig.disk.own = t.ownDisk "/dev/disk/by-id/nvme-system";
      }
    ];
  };
  "clusterConfig: cozystack.disko of a module is no way to other disks than the document's" =
    t.refuses
      {
        member.nixosModules = [
          { cozystack.disko.rawConfig.disk.own = t.ownDisk "/dev/disk/by-id/ata-own"; }
        ];
      }
      "install.disks: the configuration erases /dev/disk/by-id/nvme-system";
  "an encrypted file is not read where systems are made" = t.evaluates {
    cluster.secrets = {
      provider = "sops-nix";
      file = "secrets/that-is-not-there.nix";
    };
  };
  "clusterConfig: an address makes kube-vip" =
    t.equal
      (lib.getAttrs [ "mode" "vip" ]
        (t.nix8s.systems { document = (import ../../lib/cluster-config.nix { inherit lib; }) config; })
        .fleet.clusters.prod.ha
      )
      {
        mode = "kube-vip";
        vip = "10.0.0.10";
      };
}
