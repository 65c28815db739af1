# Registry mirrors, the proxy, single sign-on and the settings of single machines, with each distribution.
{ lib, t, ... }:
let
  all = builtins.foldl' (found: next: if found != null then found else next) null;
  read = text: builtins.fromJSON (builtins.unsafeDiscardStringContext text);
  k0s = {
    version = "1.35";
    k0s.package = {
      type = "derivation";
      outPath = "/nix/store/00000000000000000000000000000000-k0s";
      version = "1.35.1+k0s.0";
      name = "k0s";
    };
  };
  config =
    distribution: given:
    t.config (
      given
      // {
        cluster = lib.recursiveUpdate (
          { inherit distribution; } // lib.optionalAttrs (distribution == "k0s") k0s
        ) (given.cluster or { });
      }
    );
  services = {
    k3s = "k3s";
    kubeadm = "containerd";
    k0s = "k0s";
  };
  each = check: all (map check (builtins.attrNames services));
  readUnit = name: made: made.systemd.units."${name}.service".text;
  readCluster =
    made: read (builtins.elemAt (lib.splitString "\n---\n" made.nix8s.kubeadm.files."kubeadm.yaml") 1);

  login = {
    username = "ci";
    password = "\${secret:password}";
  };
  access = {
    registries."docker.io" = login // {
      mirror = "https://mirror.example.com/hub/";
    };
    proxy = login // {
      url = "http://proxy.example.com:3128";
    };
  };
  signOn = {
    oidc = {
      issuer = "https://id.example.com";
      clientId = "kube";
    };
    audit.level = "Request";
  };
in
{
  "the container runtime of every distribution gets the mirrors and the proxy when it starts" = each (
    distribution:
    let
      made = config distribution { cluster = access; };
      unit = readUnit services.${distribution} made;
    in
    all [
      (t.contains unit "nix8s-write-registries")
      (t.contains unit "EnvironmentFile=-/run/nix8s/proxy.env")
      (t.contains (readUnit "nix-daemon" made) "nix8s-write-proxy")
      (t.holds "a check is missing" (
        made.nix8s.healthChecks ? proxy && made.nix8s.healthChecks ? registries
      ))
    ]
  );
  "containerd asks the mirror below its project" =
    t.contains
      (config "kubeadm" { cluster = access; })
      .environment.etc."containerd/certs.d/docker.io/hosts.toml".text
      "[host.\"https://mirror.example.com/v2/hub\"]\ncapabilities = [\"pull\", \"resolve\"]\noverride_path = true";
  "containerd asks several mirrors in order, and an empty entry hides no mirror" =
    let
      cluster.registries = {
        "*".mirror = [
          "https://b.example.com"
          "https://a.example.com"
        ];
        "quay.io" = { };
      };
      inherit ((config "kubeadm" { inherit cluster; }).environment) etc;
    in
    all [
      (t.contains etc."containerd/certs.d/_default/hosts.toml".text
        "\"resolve\"]\n[host.\"https://a.example.com/v2\"]"
      )
      (t.equal (etc ? "containerd/certs.d/quay.io/hosts.toml") false)
    ];
  "the pause image follows imageRepository" = t.contains (builtins.head
    (config "kubeadm" { cluster.kubeadm.config.imageRepository = "mirror.example.com/k8s"; })
    .nix8s.images.names
  ) "mirror.example.com/k8s/pause:";

  "the API server of every distribution gets the flags of OIDC and the audit log" = each (
    distribution:
    let
      made = config distribution { cluster = signOn; };
      text =
        {
          k3s = readUnit "k3s" made;
          kubeadm = made.nix8s.kubeadm.files."kubeadm.yaml";
          k0s = made.environment.etc."k0s/k0s.yaml".text;
        }
        .${distribution};
    in
    all (
      map (t.contains text) [
        "oidc-issuer-url"
        "https://id.example.com"
        "audit-policy-file"
      ]
    )
  );
  "single sign-on changes no worker" = each (
    distribution:
    let
      build =
        cluster: (config distribution (t.worker { inherit cluster; })).system.build.toplevel.drvPath;
    in
    t.equal (build signOn) (build { })
  );
  "kubeadm gets flags as a list of strings, and the user's flag takes precedence" =
    let
      flags =
        (readCluster (
          config "kubeadm" {
            cluster = signOn // {
              kubeadm.config.apiServer.extraArgs.audit-log-maxage = 7;
            };
          }
        )).apiServer.extraArgs;
    in
    t.equal (map (flag: flag.value) (builtins.filter (flag: flag.name == "audit-log-maxage") flags)) [
      "7"
    ];

  "a machine's own flags follow those of the cluster" = all [
    (t.contains (readUnit "k3s" (
      config "k3s" {
        cluster.k3s.config.kubelet-arg = [ "v=1" ];
        member.k3s.config.kubelet-arg = [ "v=2" ];
      }
    )) "--kubelet-arg=v=1 \\\n --kubelet-arg=v=2")
    (t.contains (readUnit "kubelet" (
      config "kubeadm" { member.kubeadm.extraArgs = [ "--v=2" ]; }
    )) "--v=2")
    (t.contains (readUnit "k0s" (config "k0s" { member.k0s.extraArgs = [ "--debug" ]; })) "--debug")
  ];
  "a machine's own kubelet settings do not become those of the cluster" =
    let
      inherit
        ((config "kubeadm" { member.kubeadm.config.KubeletConfiguration.maxPods = 7; }).nix8s.kubeadm)
        files
        ;
    in
    all [
      (t.contains files."kubelet.json" "maxPods")
      (t.lacks files."kubeadm.yaml" "maxPods")
    ];
  "a k3s agent restarts for a setting that it fetches from the servers" =
    let
      describe = cluster: (config "k3s" (t.worker { inherit cluster; })).nix8s.system;
      before = describe { };
      after = describe { network.mesh = "wireguard"; };
    in
    t.holds "nothing changes" (
      before.parts.kubernetes != after.parts.kubernetes
      && before.foundation.fromControlPlanes != after.foundation.fromControlPlanes
    );
}
