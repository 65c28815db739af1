# A minimal cluster with one control plane and one worker. This is the unchanged minimal example from nix8s 0.6.
# nix8s warns about the MAC address: two machines share the template that contains it.
nodes:
  standard:
    network:
      mac: "aa:bb:cc:dd:ee:01"
    install:
      disk: /dev/sda

clusters:
  dev:
    k3s:
      version: v1.31.0+k3s1
    ha:
      enable: false
    secrets:
      file: secrets/dev.yaml
    members:
      server:
        node: standard
        role: server
        ip: 192.168.1.10
      agent:
        node: standard
        role: agent
        ip: 192.168.1.20

provisioning:
  nixos-anywhere:
    ssh:
      user: root
      keyFile: /home/user/.ssh/id_ed25519
