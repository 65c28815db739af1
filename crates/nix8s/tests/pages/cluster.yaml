# The cluster of the guides, which the reader does not see.
nixpkgs: nixos-26.11
nodes:
  server:
    role: control-plane
    install: { disk: /dev/disk/by-id/nvme-EXAMPLE }
  worker:
    role: worker
    install: { disk: /dev/disk/by-id/nvme-EXAMPLE }
clusters:
  prod:
    version: "1.35"
    ha: { vip: 192.168.1.10 }
    members:
      cp1: { node: server, ip: 192.168.1.11 }
      cp2: { node: server, ip: 192.168.1.12 }
      cp3: { node: server, ip: 192.168.1.13 }
      w1: { node: worker, ip: 192.168.1.21, kubernetes: { labels: { zone: a } } }
      w2: { node: worker, ip: 192.168.1.22 }
