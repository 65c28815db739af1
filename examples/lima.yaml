# A development cluster on Lima virtual machines. This is the unchanged Lima example from nix8s 0.6.
# On Linux, use addresses in 192.168.104.0/24 and omit `network`.
nodes:
  lima-node:
    install:
      disk: /dev/vda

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
        node: lima-node
        role: server
        ip: 192.168.105.10
      agent:
        node: lima-node
        role: agent
        ip: 192.168.105.11

provisioning:
  lima:
    cpus: 2
    memory: 4GiB
    disk: 30GiB
    network: 192.168.105.0/24
