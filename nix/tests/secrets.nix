# A fleet with a known value in every place for a secret, and the text of its systems and images.
# crates/nix8s/tests/nix/secrets.rs searches for the value there, and in everything that the evaluation added
# to the store.
{
  lib,
  nix8sLib,
  # The available minor release of Kubernetes for kubeadm.
  kubernetes,
  # The known value, and a directory with files that contain it.
  secret,
  files,
  # The machines to test.
  machines,
}:
let
  system = "/dev/disk/by-id/nvme-system";
  file = name: files + "/${name}";
  member = {
    inherit role;
    ip = "10.0.0.11";
    stateVersion = "24.11";
    install = {
      disk = system;
      encryption = {
        enable = true;
        keyFile = file "key-of-disks";
      };
    };
    ssh.keyFile = file "key-of-deployer";
    terraform.password = secret;
    x-rack.password = secret;
    scripts.note.text = "echo ${secret}";
    extensions.x-licence.key = secret;
  };
  role = "control-plane";
  cluster = {
    domain = "k8s.example.com";
    secrets = {
      token = secret;
      agentToken = secret;
      x-vault = secret;
      encryptionAtRest = true;
    };
    ha.vip = "10.0.0.5";
    etcd.snapshot = {
      interval = "6h";
      s3 = {
        bucket = "snapshots";
        accessKey = secret;
        secretKey = secret;
      };
    };
    helm.charts.app = {
      chart = "oci://ghcr.io/example/app";
      values.password = secret;
    };
    scripts.note = {
      when = "post-join";
      text = "echo ${secret}";
    };
    gates.http = [ { url = "https://user:${secret}@example.com/"; } ];
    x-notes = secret;
    members = {
      first = member // {
        extensions.gpu.enable = true;
      };
      worker = member // {
        role = "worker";
        ip = "10.0.0.21";
      };
    };
  };
  document = {
    clusters = {
      keepalived = cluster;
      haproxy = cluster // {
        ha = cluster.ha // {
          mode = "haproxy";
        };
      };
      kubeadm =
        removeAttrs cluster [
          "etcd"
          "secrets"
        ]
        // {
          distribution = "kubeadm";
          cozystack.enable = true;
          etcd.snapshot.interval = "6h";
          secrets = removeAttrs cluster.secrets [ "encryptionAtRest" ];
        };
      # A secret that the user puts into the system is found.
      planted = cluster // {
        members.first = member // {
          nixos.environment.etc.planted.text = secret;
        };
      };
    };
    users.alice = {
      sudo = "password";
      hashedPasswordFile = file "password-of-alice";
    };
    provisioning = {
      nixos-anywhere.ssh.keyFile = file "key-of-deployer";
      terraform = {
        backend.password = secret;
        defaults.password = secret;
      };
    };
    bootstrap.activationScripts.note.text = "echo ${secret}";
    x-all = secret;
  };
  outputs =
    (nix8sLib.fromDocument (
      document
      // {
        clusters = lib.mapAttrs (
          _: cluster:
          cluster
          // {
            version = if cluster.distribution or "k3s" == "kubeadm" then kubernetes else "1.32";
            provisioner = "nixos-anywhere";
          }
        ) document.clusters;
      }
    ) { }).nixosConfigurations;

  # Strings that may not be in the closure of the system if packages are never built.
  texts =
    config:
    lib.mapAttrsToList (_: unit: toString (unit.text or "")) config.systemd.units
    ++ lib.concatLists (
      lib.mapAttrsToList (_: file: [
        (toString file.text)
        (toString file.source)
      ]) config.environment.etc
    )
    ++ lib.mapAttrsToList (_: script: toString (script.text or script)) config.system.activationScripts
    ++ lib.mapAttrsToList (
      _: user:
      builtins.toJSON {
        inherit (user) extraGroups hashedPasswordFile openssh;
      }
    ) config.users.users
    ++ [
      (builtins.toJSON config.boot.kernelParams)
      (builtins.toJSON config.nix8s.system)
      config.boot.extraModprobeConfig
    ];

  of = configuration: {
    # After this, the store contains the derivations for all of them.
    made = map (what: configuration.config.system.build.${what}.drvPath or null) [
      "toplevel"
      "diskoScript"
      "isoImage"
      "netbootRamdisk"
    ];
    texts = map builtins.unsafeDiscardStringContext (texts configuration.config);
  };
in
lib.mapAttrs (_: of) (lib.getAttrs machines outputs)
