# Examples for options, by the name of the key. Most of them come from descriptions in the schema ("such as
# 16G").
{ lib }:
{
  # These replace the examples from the schema, because they are more helpful.
  better = {
    asn = 64512;
    caCert = "./pki/ca.crt";
    caKey = "./pki/ca.key";
    clusterDns = "10.43.0.10";
    clusterDomain = "cozy.local";
    cpus = 4;
    dns = "192.168.1.1";
    expect = 204;
    files."/etc/motd" = "./motd";
    gateway = "192.168.1.1";
    hashedPasswordFile = "/etc/secrets/password";
    interface = "eno1";
    interfaces = [
      "eno1"
      "eno2"
    ];
    joinCidr = "100.64.0.0/16";
    kustomize = "./overlays/prod";
    maxPods = 220;
    memory = "8G";
    myAsn = 64513;
    nameservers = [ "192.168.1.1" ];
    prefixLength = 24;
    serviceCidr = "10.43.0.0/16";
    subnet = "192.168.1.0/24";
    user = "deploy";
    sha256 = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
    valuesFile = "./values.yaml";
    vip = "192.168.1.100";
  };

  # For keys without an example in their description. Keys with the same name and another meaning are in
  # separate tables.
  otherwise = [
    {
      acceptOutage = [ "default/statefulset/db" ];
      accessKey = "AKIAEXAMPLE";
      after = [ "nodes" ];
      agent = [ "--v=2" ];
      agentToken = "a-long-text";
      annotations."example.com/rack" = "a1";
      apiServerAddresses = [ "k8s.example.com" ];
      assign = "standard";
      backend.local.path = "terraform.tfstate";
      bucket = "snapshots";
      ca = lib.literalExpression "builtins.readFile ./ca.crt";
      clientId = "kubernetes";
      condition = [
        "test"
        "-e"
        "/etc/ready"
      ];
      config.kubelet-arg = [ "max-pods=220" ];
      content = {
        apiVersion = "v1";
        kind = "Namespace";
        metadata.name = "monitoring";
      };
      control-plane = [ "--v=2" ];
      defaults.server_type = "cx32";
      deps = [ "base" ];
      disable = [ "traefik" ];
      disko.devices.disk.main.device = "/dev/disk/by-id/nvme-system";
      endpoint = "s3.example.com";
      extends = "standard";
      extraArgs = [ "--v=2" ];
      extraFlags = [ "--no-substitute-on-destination" ];
      firstServer = "cp1";
      path = "/etc/rancher/k3s/proxy.env";
      restartUnits = [ "k3s.service" ];
      folder = "etcd";
      groupsClaim = "roles";
      address = "https://10.0.9.11";
      host = "203.0.113.10";
      ignoreUnits = [ "smartd.service" ];
      image = "ubuntu-24.04";
      jump = "admin@bastion.example.com:22";
      kernelModules = [ "kvm-intel" ];
      kernelParams = [ "quiet" ];
      KubeletConfiguration.maxPods = 220;
      labels."topology.kubernetes.io/zone" = "a";
      match.memory = "64G";
      name = "prod-1";
      namespace = "monitoring";
      nixos.time.timeZone = "Europe/Berlin";
      packages = [ "htop" ];
      nixosModules = lib.literalExpression "[ ./modules/rack.nix ]";
      node = "standard";
      nodes = [ "cp1" ];
      options = [ "noatime" ];
      order = [ "ingress" ];
      package = lib.literalExpression "pkgs.k3s_1_34";
      phase = "storage";
      poolName = "data";
      profiles = [ "minimal" ];
      provider = "hcloud";
      query = "sum(up)";
      recipients = [ "age1example" ];
      region = "eu-central-1";
      rules = [
        {
          level = "None";
          users = [ "system:kube-proxy" ];
        }
      ];
      settings.bmc = "10.9.0.11";
      run = [
        "kubectl"
        "get"
        "nodes"
      ];
      secretKey = "a-long-text";
      server = [ "--v=2" ];
      terraform.server_type = "cx32";
      text = "logger joined";
      thumbprint = "l3fZGUCmnvKQF_OA6VZF9jf8z2s";
      to = [ "ssh://backup@nas.example.com/srv/nix8s" ];
      token = "a-long-text";
      units = [ "nginx.service" ];
      username = "puller";
      usernameClaim = "preferred_username";
      values.replicas = 2;
      variant = "isp-full-generic";
      version = "1.34";
      worker = [ "--v=2" ];
    }
    { options.miimon = "100"; }
  ];
}
