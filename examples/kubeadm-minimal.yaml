# The minimal example from cozystack-bootstrap: one control plane, one worker and Cozystack.
nodes:
  base:
    profiles: [base, kubernetes]

  control-plane:
    extends: base
    role: control-plane
    install:
      profile: simple

  worker:
    extends: base
    role: worker
    install:
      profile: simple

clusters:
  dev-cluster:
    distribution: kubeadm
    # cozystack-bootstrap uses 1.29, which Cozystack no longer supports.
    version: "1.33"

    network:
      podCidr: 10.244.0.0/16
      serviceCidr: 10.96.0.0/12

    ha:
      enable: false

    cozystack:
      enable: true
      version: latest

    members:
      cp:
        node: control-plane
        ip: 192.168.1.10
        ssh:
          host: 192.168.1.10
        install:
          disk: /dev/sda

      worker:
        node: worker
        ip: 192.168.1.20
        ssh:
          host: 192.168.1.20
        install:
          disk: /dev/sda

provisioning:
  nixos-anywhere:
    ssh:
      user: root
      keyFile: ./keys/deploy
