# k0s: its unit, its configuration, and what is refused.
{ lib, t, ... }:
let
  all = builtins.foldl' (found: next: if found != null then found else next) null;
  package = {
    type = "derivation";
    outPath = "/nix/store/00000000000000000000000000000000-k0s";
    version = "1.34.1+k0s.0";
    name = "k0s";
  };
  with' =
    said:
    said
    // {
      cluster = lib.recursiveUpdate {
        distribution = "k0s";
        version = "1.34";
        k0s = { inherit package; };
      } (said.cluster or { });
    };
  config = said: t.config (with' said);
  unit = said: (config said).systemd.units."k0s.service".text;
  # A string may refer to files in the store.
  spec =
    said:
    (builtins.fromJSON (
      builtins.unsafeDiscardStringContext (config said).environment.etc."k0s/k0s.yaml".text
    )).spec;
  refuses = said: t.refuses (with' said);
in
{
  "both roles evaluate to systems" = all [
    (t.evaluates (with' { }))
    (t.evaluates (with' (t.worker { })))
  ];

  "a control plane runs pods, and its Node has its name" = all [
    (t.contains (unit { }) "/bin/k0s controller --kubelet-root-dir=/var/lib/kubelet")
    (t.contains (unit { })
      "\"--kubelet-extra-args=--hostname-override=c-m --node-ip=10.0.0.11\" --enable-worker --no-taints"
    )
    (t.contains (unit { }) "--disable-components=autopilot,update-prober")
    (t.contains (unit { cluster.k0s.disable = [ "metrics-server" ]; }) "=metrics-server,autopilot,")
    (t.contains (unit { }) "ConditionPathExists=/var/lib/nix8s/k0s")
  ];

  "a worker is told nothing of the control plane" = all [
    (t.contains (unit (t.worker { })) "/bin/k0s worker --kubelet-root-dir=/var/lib/kubelet")
    (t.lacks (unit (t.worker { })) "--no-taints")
    (t.equal ((config (t.worker { })).environment.etc ? "k0s/k0s.yaml") false)
  ];

  "a label changes no unit, and is there when the machine joins" =
    let
      said.member.kubernetes = {
        labels.rack = "r1";
        taints = [ "dedicated=db:NoSchedule" ];
      };
    in
    all [
      (t.equal (unit said) (unit { }))
      (t.equal (config said).environment.etc."nix8s/k0s-registration".text
        "--labels=rack=r1\n--taints=dedicated=db:NoSchedule\n"
      )
    ];

  "k0s is told the machine's address, the cluster's networks, and every name of the API" =
    let
      told = spec {
        cluster = {
          ha.vip = "10.0.0.5";
          domain = "k.example.com";
          k0s.apiServerAddresses = [ "api.example.com" ];
        };
      };
    in
    all [
      (t.equal told.api {
        address = "10.0.0.11";
        sans = [
          "10.0.0.5"
          "k.example.com"
          "api.example.com"
        ];
      })
      (t.equal told.storage {
        type = "etcd";
        etcd = {
          extraArgs.name = "c-m";
          peerAddress = "10.0.0.11";
        };
      })
      (t.equal told.network {
        podCIDR = "10.42.0.0/16";
        serviceCIDR = "10.43.0.0/16";
        clusterDomain = "cluster.local";
        nodeLocalLoadBalancing.enabled = true;
      })
    ];

  "the document's own settings win, and lists add up" =
    let
      told = spec {
        cluster.k0s.config.spec = {
          api = {
            externalAddress = "lb.example.com";
            sans = [ "other.example.com" ];
          };
          telemetry.enabled = true;
          network.provider = "calico";
        };
      };
    in
    all [
      (t.equal told.telemetry.enabled true)
      (t.equal told.network.provider "calico")
      (t.equal told.api.sans [ "other.example.com" ])
      # k0s refuses the combination.
      (t.equal told.network.nodeLocalLoadBalancing.enabled false)
    ];

  "both versions of IP" =
    t.equal
      (spec {
        cluster.network = {
          podCidr = "10.42.0.0/16,fd42::/108";
          serviceCidr = "10.43.0.0/16,fd43::/108";
        };
      }).network.dualStack
      {
        enabled = true;
        IPv6podCIDR = "fd42::/108";
        IPv6serviceCIDR = "fd43::/108";
      };

  "the version is the one that Nodes report" = all [
    (t.equal (config { }).nix8s.kubernetes.version "v1.34.1+k0s")
    (t.warns (with' {
      cluster.version = "v1.34.9+k0s.0";
    }) "clusters.c.version: v1.34.9+k0s.0 is configured, but the available package is v1.34.1+k0s.0")
  ];

  "etcd has a disk of its own where it is wanted" =
    let
      service =
        (config {
          member.install = {
            profile = "etcd-optimized";
            disks.etcd = "/dev/disk/by-id/nvme-etcd";
          };
        }).systemd.services.k0s;
    in
    t.equal service.unitConfig.RequiresMountsFor [ "/var/lib/k0s/etcd" ];

  "where there is no package, the sentence says how to get one" =
    t.refuses
      {
        cluster = {
          distribution = "k0s";
          version = "1.34";
        };
      }
      "clusters.c.k0s.package: there is no package of k0s 1.34, because nixpkgs has none. Add the overlay";

  "what nix8s says itself is refused" = all [
    (refuses
      {
        cluster.k0s.config.spec.network.podCIDR = "10.0.0.0/8";
      }
      "clusters.c.k0s.config.spec.network.podCIDR: this key cannot be set: use the cluster's key network.podCidr"
    )
    (refuses {
      cluster.k0s.extraArgs.control-plane = [ "--single" ];
    } "clusters.c.k0s.extraArgs: --single cannot be set: such a cluster has no etcd")
  ];
}
