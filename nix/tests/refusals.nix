# Configurations that are refused, several of them for more than one reason: together they trigger every
# assertion of nix8s, which crates/nix8s/tests/nix/refusals.rs compares with the sources. Each is the argument
# `given` of the harness.
let
  system = "/dev/disk/by-id/nvme-system";
  member = member: { inherit member; };
in
{
  "a layout of one's own, and install" = member {
    install = {
      profile = "custom";
      swapSize = "4G";
      rootSize = "20G";
      encryption.enable = true;
    };
    disko.devices.disk.main = {
      type = "disk";
      device = system;
      content = {
        type = "filesystem";
        format = "ext4";
        mountpoint = "/";
      };
    };
    extensions.linstor = {
      disk = system;
      partitionFromRoot = "10G";
    };
  };

  "a package that does not exist" = member { packages = [ "no-such-package" ]; };

  "disks of a Staged Hive that must be kept" = member {
    profiles = [ "staged-hive" ];
    nixos.partitioning = {
      enable_disko = true;
      additional_disko.devices.disk.other.device = "/dev/sdb";
    };
  };

  "a layout of one's own that is not there" = member { install.profile = "custom"; };

  "other disks than those of the document" = member {
    nixosModules = [
      {
        nix8s.install = {
          profile = "raid";
          disks = {
            main = "/dev/disk/by-id/nvme-other";
            data = [ "/dev/disk/by-id/ata-other" ];
          };
        };
      }
    ];
  };

  "a bridge, and no interface for the address" = member {
    network.bridges.br0.interfaces = [ "eno1" ];
  };

  "half a mirror" = member {
    install.profile = "raid";
    boot.loader = "systemd-boot";
    extensions.linstor.partitionFromRoot = true;
  };

  "a pool next to the thin pool" = member {
    install.profile = "thin";
    extensions.linstor.partitionFromRoot = true;
  };

  "ZFS of XFS, encrypted with nothing" = member {
    install = {
      profile = "zfs";
      filesystem = {
        type = "xfs";
        options = [ "nobarrier" ];
      };
      encryption.enable = true;
    };
    extensions.linstor.partitionFromRoot = true;
  };

  "etcd's disk that is not there, and an address that is none" = {
    member.install.profile = "etcd-optimized";
    cluster.ha = {
      mode = "keepalived";
      port = 7443;
    };
  };

  "nothing to start from, and no machine that has the address" = member {
    install.enable = false;
    network = {
      dhcp = false;
      vlans.storage = { };
    };
  };

  "bonds" = member {
    network.bonds = {
      bond0 = {
        interfaces = [ "eno1" ];
        options = {
          primary = "eno2";
          speed = "fast";
        };
      };
      bond1.interfaces = [ "eno1" ];
      bond2 = { };
    };
  };

  "names of two kinds" = member {
    network = {
      interface = "eth0";
      bonds.bond0.interfaces = [ "enp1s0" ];
    };
  };

  "several cards" = member {
    network = {
      mac = "aa:bb:cc:dd:ee:01";
      bonds.bond0.interfaces = [ "eno1" ];
      interfaces.eno1.dhcp = true;
    };
  };

  "several cards, and none is selected" = member {
    network = {
      mac = "aa:bb:cc:dd:ee:01";
      interfaces.eno2.dhcp = true;
    };
  };

  "no address" = member {
    ip = "auto";
    network = {
      dhcp = false;
      interface = "eno1";
    };
  };

  "k3s" = {
    cluster = {
      version = "1.99";
      pki.external = true;
      etcd.snapshot.interval = "7h";
      k3s = {
        config.token = "T";
        extraArgs.control-plane = [ "--cluster-init" ];
      };
    };
  };

  "k0s" = {
    cluster = {
      distribution = "k0s";
      version = "1.31";
      secrets.encryptionAtRest = true;
      network = {
        mesh = "wireguard";
        podCidr = "fd42::/56";
        clusterDns = "10.43.0.53";
      };
      ha = {
        mode = "kube-vip";
        vip = "10.0.0.5";
      };
      cozystack.enable = true;
      k0s = {
        config = {
          nonsense = true;
          spec.api.port = 8443;
        };
        extraArgs.control-plane = [ "--single" ];
        disable = [ "traefik" ];
      };
    };
    member.extensions.gpu.enable = true;
  };

  "firewalld with k0s and keepalived" = {
    cluster = {
      distribution = "k0s";
      ha = {
        mode = "keepalived";
        vip = "10.0.0.5";
      };
    };
    member.nixosModules = [
      (
        { lib, ... }:
        {
          # Older releases of NixOS lack this option. Newer releases declare the option too, with its type.
          options.networking.firewall.backend = lib.mkOption { };
          config.networking.firewall.backend = "firewalld";
        }
      )
    ];
  };

  "k0s of another release" = {
    cluster = {
      distribution = "k0s";
      version = "1.35";
      k0s.package = {
        type = "derivation";
        outPath = "/nix/store/00000000000000000000000000000000-k0s";
        version = "1.34.1+k0s.0";
        name = "k0s";
      };
    };
  };

  "kubeadm" = {
    cluster = {
      distribution = "kubeadm";
      secrets.encryptionAtRest = true;
      network = {
        mesh = "wireguard";
        clusterDns = "10.43.0.53";
      };
      etcd.snapshot.s3.bucket = "b";
      kubeadm = {
        config = {
          nonsense = true;
          networking.serviceSubnet = "10.96.0.0/12";
        };
        disable = [ "traefik" ];
      };
      ha = {
        mode = "haproxy";
        vip = "10.0.0.5";
        port = 6443;
      };
      cozystack = {
        enable = true;
        network.podCidr = "10.244.0.0/16";
      };
    };
    member.install.swapSize = "4G";
  };

  "what the machine is not" = member {
    system = "aarch64-linux";
    hardware.cpu.vendor = "intel";
    extensions = {
      drbd.enable = true;
      gpu = {
        enable = true;
        vendor = "amd";
        package = "production";
      };
    };
    nixos.services.drbd = {
      enable = true;
      config = "";
    };
    ssh.user = "deploy";
  };

  "both versions of IP, and one address" = {
    cluster = {
      network = {
        podCidr = "10.42.0.0/16,fd42::/56";
        serviceCidr = "10.43.0.0/16,fd43::/112";
      };
      k3s.config.node-ip = "10.0.0.11";
    };
  };

  "an sshd that refuses every login" = member {
    provisioner = "lima";
    nixos.services.openssh.settings = {
      PermitRootLogin = "no";
      AllowUsers = [ "alice" ];
    };
  };

  "a second updater, and a system without its address" = member {
    network = {
      interface = "eno1";
      dhcp = false;
    };
    nixos.system.autoUpgrade.enable = true;
    nixosModules = [
      ({ lib, ... }: { systemd.network.networks."40-nix8s".address = lib.mkForce [ ]; })
    ];
  };

  "root who may not log in" = {
    member.ssh.rootLogin = "no";
    users.alice.sudo = "password";
  };

  "a password that is not set" = member {
    ssh = {
      user = "deploy";
      sudo = "password";
    };
  };

  "an image with a file that is nowhere" = {
    machine = "c-m-iso";
    provisioning.iso.files."/etc/motd" = "./motd";
  };

  "BGP without a peer" = {
    cluster.metallb = {
      enable = true;
      mode = "bgp";
      addresses = [ "10.0.0.100-10.0.0.120" ];
    };
  };
}
