# A flake for cozystack-bootstrap, with modules by path, inline modules, packages and hooks.
{
  inputs = {
    nixpkgs.url = "path:@nixpkgs@";
    cozystack-bootstrap.url = "path:@nix8s@";
  };

  outputs =
    {
      self,
      nixpkgs,
      cozystack-bootstrap,
      ...
    }:
    let
      pkgs = nixpkgs.legacyPackages.x86_64-linux;
    in
    {
      clusterConfig = {
        name = "prod-cluster";
        domain = "k8s.example.com";
        kubernetes = {
          version = nixpkgs.lib.versions.majorMinor pkgs.kubernetes.version;
          podCidr = "10.244.0.0/16";
        };
        kubernetes.pki = {
          external = true;
          caCert = ./pki/ca.crt;
          caKey = ./pki/ca.key;
        };
        ha = {
          enabled = true;
          loadBalancer = {
            vip = "192.168.1.100";
            interface = "eth0";
          };
        };
        cozystack.version = "latest";
        nix8s.secrets.encryptionAtRest = true;

        nodeConfigurations = {
          base = {
            profiles = [
              "base"
              "kubernetes"
            ];
            nixos.environment.systemPackages = [ pkgs.vim ];
            modules = [ ./stand-in.nix ];
          };
          control-plane = {
            extends = "base";
            role = "control-plane";
            disko.profile = "simple";
          };
          worker = {
            extends = "base";
            role = "worker";
            disko.profile = "lvm";
            extensions.drbd.enable = true;
          };
          worker-minimal = {
            extends = "base";
            role = "worker";
            disko.enable = false;
          };
        };

        provisioners = {
          nixos-anywhere = {
            defaults = {
              ssh = {
                user = "deploy";
                keyFile = ./keys/deploy;
              };
              buildOnRemote = true;
              kexec = true;
            };
            nodes.cp1 = {
              configuration = "control-plane";
              ip = "192.168.1.10";
              disko.disks.main = "/dev/sda";
              modules = [
                ({ ... }: {
                  fileSystems."/data" = {
                    device = "/dev/sdb1";
                    fsType = "xfs";
                  };
                })
                ./nodes/network.nix
              ];
            };
          };
          ipmi = {
            package = pkgs.writeShellScriptBin "power" "true";
            nodes.worker1 = {
              configuration = "worker";
              ip = "192.168.1.20";
              bmc = "192.168.2.20";
              disko.disks.main = "/dev/sda";
              nixos.networking.defaultGateway = "192.168.1.1";
            };
          };
          manual.nodes.worker-legacy = {
            configuration = "worker-minimal";
            ip = "192.168.1.200";
          };
        };

        bootstrap.reconcilers.inventory = {
          interval = 30;
          package = pkgs.writeShellScriptBin "inventory" ''
            while true; do sleep "$RECONCILE_INTERVAL"; done
          '';
        };

        reconciler.hooks = {
          preProvision = [ ];
          postJoin = [ (pkgs.writeShellScriptBin "notify" "true") ];
        };
      };

      packages.x86_64-linux = cozystack-bootstrap.lib.mkClusterPackages {
        inherit (self) clusterConfig;
        inherit pkgs;
      };
      nixosConfigurations = cozystack-bootstrap.lib.mkClusterNodes {
        inherit (self) clusterConfig;
        inherit nixpkgs;
      };
      checks.x86_64-linux = cozystack-bootstrap.lib.mkClusterChecks {
        inherit (self) clusterConfig;
        inherit nixpkgs;
        system = "x86_64-linux";
      };
      apps.x86_64-linux.bootstrap = cozystack-bootstrap.lib.mkBootstrapApp {
        inherit (self) clusterConfig;
        inherit pkgs;
      };
    };
}
