# The address of the API: what holds it, on which interface, and which parts are not in the system.
{
  lib,
  t,
  nixpkgs,
  ...
}:
let
  # The program that checks the API of a machine.
  asks =
    distribution:
    (import ../../ha/ready.nix {
      inherit lib;
      pkgs = nixpkgs.legacyPackages.x86_64-linux;
      inherit ((import ../../distributions).${distribution}) api;
      port = "6443";
    }).text;
  all = builtins.foldl' (found: next: if found != null then found else next) null;
  ha = distribution: settings: {
    cluster = {
      inherit distribution;
      ha = {
        vip = "10.0.0.5";
      }
      // settings;
    };
  };
  keepalived = ha "k3s" { mode = "keepalived"; };
  haproxy = ha "k3s" { mode = "haproxy"; };
  instance = given: (t.config given).services.keepalived.vrrpInstances.k8s_vip;
in
{
  "the vip is there without high availability of anything else by default" = all [
    (t.equal (t.config { cluster.ha.vip = "10.0.0.5"; }).services.keepalived.enable true)
    (t.equal (t.config { }).services.keepalived.enable false)
  ];
  "keepalived runs its check with script security" =
    t.equal (t.config keepalived).services.keepalived.enableScriptSecurity true;
  "the router id is the cluster's, or the one that is given" = all [
    (t.equal (instance keepalived).virtualRouterId 46)
    (t.equal (instance (ha "k3s" { vrrpId = 51; })).virtualRouterId 51)
  ];
  "the password is made on the machine of a secret, and is not in the system" = all [
    (t.contains (instance keepalived).extraConfig "auth_pass \${NIX8S_VIP_PASSWORD}")
    (t.equal (t.config keepalived).services.keepalived.secretFile "/run/nix8s/keepalived.env")
    (t.contains (t.config keepalived).systemd.services.nix8s-vip.script "cat /var/lib/nix8s/secrets/token")
    (t.contains (t.config (ha "kubeadm" { mode = "keepalived"; })).systemd.services.nix8s-vip.script
      "cat /etc/kubernetes/pki/sa.key"
    )
  ];
  "no interface is assumed" = all [
    (t.equal (instance keepalived).interface "\${NIX8S_VIP_INTERFACE}")
    (t.lacks (builtins.toJSON (instance keepalived)) "eth0")
  ];
  "the interface is found by its address where the machine has no such name" =
    let
      script =
        network:
        (t.config {
          cluster.ha = {
            vip = "10.0.0.5";
            interface = "eth0";
          };
          member = { inherit network; };
        }).systemd.services.nix8s-vip.script;
      # The same program as without a name, and a different one.
      unnamed =
        network:
        (t.config {
          cluster.ha.vip = "10.0.0.5";
          member = { inherit network; };
        }).systemd.services.nix8s-vip.script;
    in
    all [
      (t.equal (script { interface = "eno1"; }) (unnamed {
        interface = "eno1";
      }))
      (t.holds "eth0 is there" (script { } != unnamed { }))
    ];
  "keepalived waits until it knows its peers and a password" =
    let
      config = t.config keepalived;
      known = [
        "/var/lib/nix8s/membership.json"
        "/var/lib/nix8s/secrets/token"
      ];
    in
    all [
      (t.equal config.systemd.services.keepalived.unitConfig.ConditionPathExists "/run/nix8s/keepalived.env")
      (t.contains config.systemd.services.nix8s-vip.script "for file in ${toString known}; do\n  if [ ! -e \"$file\" ]; then exit 0; fi")
      (t.equal config.systemd.paths.nix8s-vip.pathConfig.PathChanged known)
      # Otherwise each would start the other one, forever.
      (t.equal config.systemd.services.keepalived.requires [ ])
    ];
  "peers and priority come from the membership" = all [
    (t.contains (instance keepalived).extraConfig "include /run/nix8s/membership/keepalived.conf")
    (t.equal (instance keepalived).unicastPeers [ ])
    (t.equal (t.config keepalived).nix8s.membership.files."keepalived.conf".reload "keepalived.service")
  ];
  "the vip goes where an API answers, and stays" = all [
    (t.equal (instance keepalived).trackScripts [ "nix8s_api" ])
    (t.equal (instance keepalived).noPreempt true)
    (t.equal (instance keepalived).state "BACKUP")
    (t.equal (map (ip: ip.addr) (instance keepalived).virtualIps) [ "10.0.0.5/32" ])
  ];
  "an API is asked whether it is ready, and not whether something listens" = all [
    (t.contains (asks "k3s") "https://kubernetes:6443/readyz")
    (t.contains (asks "k3s") "--key /var/lib/rancher/k3s/server/tls/client-admin.key")
    (t.contains (asks "kubeadm") "https://kubernetes:6443/readyz")
    (t.lacks (asks "kubeadm") "--key")
  ];
  "HAProxy checks a path that answers without a login" =
    let
      of = distribution: t.config (ha distribution { mode = "haproxy"; });
      servers = distribution: (of distribution).nix8s.membership.files."haproxy.cfg".jq;
      answers =
        distribution:
        let
          config = of distribution;
        in
        [
          (config.systemd.sockets ? nix8s-api-is-ready)
          (builtins.elem 6440 config.networking.firewall.allowedTCPPorts)
        ];
    in
    all [
      (t.contains (servers "k3s") "check port 6440 inter 2s")
      (t.equal (answers "k3s") [
        true
        true
      ])
      (t.contains (servers "kubeadm") "check check-ssl verify none inter 2s")
      (t.equal (answers "kubeadm") [
        false
        false
      ])
    ];
  "VRRP for IPv6 has no password" =
    let
      v6 = instance (ha "k3s" { vip = "fd00::5"; });
    in
    all [
      (t.lacks v6.extraConfig "auth_pass")
      (t.equal (map (ip: ip.addr) v6.virtualIps) [ "fd00::5/128" ])
    ];
  "the firewall lets VRRP in, whatever it is made with" = all [
    (t.contains (t.config keepalived).networking.firewall.extraCommands "--protocol 112")
    # A reload runs these commands first, also on a machine that does not have the rule yet.
    (t.lacks (t.config keepalived).networking.firewall.extraStopCommands "vrrp")
    (
      let
        nft = t.config (keepalived // { member.nixos.networking.nftables.enable = true; });
      in
      all [
        (t.contains nft.networking.firewall.extraInputRules "meta l4proto 112 accept")
        (t.lacks nft.networking.firewall.extraCommands "112")
      ]
    )
  ];
  "workers hold no address" =
    let
      worker = t.config (
        keepalived
        // {
          member.role = "worker";
          members.cp = {
            role = "control-plane";
            ip = "10.0.0.12";
            install.disk = "/dev/disk/by-id/nvme-system";
          };
        }
      );
    in
    t.equal worker.services.keepalived.enable false;

  "HAProxy listens next to the API server" = all [
    (t.contains (t.config haproxy).nix8s.membership.files."haproxy.cfg".jq "bind :::8443 v4v6")
    (t.equal (builtins.elem 8443 (t.config haproxy).networking.firewall.allowedTCPPorts) true)
    (t.equal (t.config haproxy).services.keepalived.enable true)
  ];
  "HAProxy at a port of Kubernetes is refused" = all (
    map
      (
        port:
        t.refuses (ha "k3s" {
          mode = "haproxy";
          inherit port;
        }) "clusters.c.ha.port: ${toString port} is used by Kubernetes itself"
      )
      [
        6443
        6444
        10250
        2379
      ]
  );
  "HAProxy's servers come from the membership" =
    let
      service = (t.config haproxy).systemd.services.haproxy;
    in
    all [
      (t.contains service.serviceConfig.ExecStart "-f /etc/haproxy.cfg -f /run/nix8s/membership/haproxy.cfg")
      (t.lacks (t.config haproxy).services.haproxy.config "10.0.0.")
    ];
  "another port is refused where nothing is in front of the API" = all (
    map
      (
        mode:
        t.refuses (ha "k3s" {
          inherit mode;
          port = 7443;
        }) "clusters.c.ha.port: with mode ${mode}"
      )
      [
        "keepalived"
        "kube-vip"
      ]
  );
  "a mode without a vip is refused" = t.refuses {
    cluster.ha.mode = "keepalived";
  } "clusters.c.ha.vip: keepalived needs a free address";

  "kube-vip on k3s is the same on every server, with rights of its own" =
    let
      objects = (t.config (ha "k3s" { mode = "kube-vip"; })).services.k3s.manifests.kube-vip.content;
      kinds = map (object: object.kind) objects;
      pod = (lib.findFirst (object: object.kind == "DaemonSet") null objects).spec.template.spec;
      environment = lib.listToAttrs (
        map (
          variable: lib.nameValuePair variable.name variable.value or null
        ) (builtins.head pod.containers).env
      );
    in
    all [
      (t.equal kinds [
        "ServiceAccount"
        "Role"
        "RoleBinding"
        "ClusterRole"
        "ClusterRoleBinding"
        "DaemonSet"
      ])
      (t.equal environment.address "10.0.0.5")
      (t.equal (environment ? vip_interface) false)
      # The local API server: before there is a pod network, the address of a Service does not work.
      (t.equal environment.KUBERNETES_SERVICE_HOST "127.0.0.1")
      (t.equal environment.KUBERNETES_SERVICE_PORT "6443")
      (t.equal pod.hostNetwork true)
      (t.equal (builtins.head pod.containers).image "ghcr.io/kube-vip/kube-vip:v1.1.2")
      (t.lacks (builtins.toJSON objects) "c-m")
    ];
  "kube-vip on kubeadm logs in as super-admin only where there is one" =
    let
      service = (t.config (ha "kubeadm" { })).systemd.services.nix8s-kube-vip;
    in
    all [
      (t.contains service.script "if [ -e /etc/kubernetes/super-admin.conf ]; then kubeconfig=/etc/kubernetes/super-admin.conf; fi")
      (t.contains service.script "if [ ! -e /etc/kubernetes/scheduler.conf ]; then exit 0; fi")
      (t.equal (t.config (ha "kubeadm" { })).services.keepalived.enable false)
    ];
  "a machine without an address starts, and what waits for one tries again" =
    let
      tries =
        given: unit:
        let
          inherit ((t.config given).systemd.services.${unit}) serviceConfig wantedBy;
        in
        all [
          (t.equal wantedBy [ "multi-user.target" ])
          (t.equal serviceConfig.Type "oneshot")
          (t.equal serviceConfig.TimeoutStartSec "1min")
          (t.equal serviceConfig.Restart "on-failure")
        ];
    in
    all [
      (tries keepalived "nix8s-vip")
      (tries haproxy "nix8s-vip")
      (tries (ha "kubeadm" { }) "nix8s-kube-vip")
      (t.equal (t.config keepalived).systemd.services.nix8s-vip.serviceConfig.UMask "0077")
    ];
  "an address that is held elsewhere starts nothing" =
    let
      external = t.config (
        ha "k3s" {
          mode = "external";
          port = 443;
        }
      );
    in
    all [
      (t.equal external.services.keepalived.enable false)
      (t.equal external.services.haproxy.enable false)
      (t.equal (builtins.filter (a: !a.assertion) external.assertions) [ ])
    ];
}
