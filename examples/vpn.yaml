# Two clusters whose machines are at different sites and communicate over a VPN. See docs/guides/networks.md.
nixpkgs: nixos-26.11

nodes:
  on-tailscale:
    install: { disk: { type: nvme } }
    network: { interface: tailscale0, interfaces: { eno1: { dhcp: true } } }
    stateVersion: "26.05"
    nixos:
      services: { tailscale: { enable: true, openFirewall: true, authKeyFile: /var/lib/nix8s-secrets/tailscale } }
      systemd:
        services:
          # nix8s delivers the key after the first boot.
          tailscaled-autoconnect: { serviceConfig: { Restart: on-failure, RestartSec: 10 } }
          # The pod network's interface disappears together with the VPN's interface.
          k3s: { partOf: [tailscaled.service] }

  on-wireguard:
    install: { disk: { type: nvme } }
    network: { interface: wg0, interfaces: { eno1: { dhcp: true } } }
    stateVersion: "26.05"
    nixos:
      networking:
        firewall: { allowedUDPPorts: [51900] }
        wg-quick: { interfaces: { wg0: { configFile: /var/lib/nix8s-secrets/wg0.conf } } }
      systemd:
        services:
          wg-quick-wg0: { serviceConfig: { Restart: on-failure, RestartSec: 10 } }
          # The pod network's interface disappears together with the VPN's interface.
          k3s: { partOf: [wg-quick-wg0.service] }

clusters:
  tailnet:
    version: "1.35"
    secrets:
      files:
        tailscale: { content: "${secret:tailscale-auth-key}" }
    members:
      cp1: { node: on-tailscale, role: control-plane, ip: 100.101.1.11, ssh: { host: cp1.home.example.com } }
      w1: { node: on-tailscale, role: worker, ip: 100.101.1.21, ssh: { host: w1.office.example.com } }

  sites:
    version: "1.35"
    secrets:
      files:
        # Each secret is the whole wg-quick configuration of one machine.
        wg-cp1: { content: "${secret:wg-cp1}", path: /var/lib/nix8s-secrets/wg0.conf, nodes: [cp1], restartUnits: [wg-quick-wg0.service] }
        wg-w1: { content: "${secret:wg-w1}", path: /var/lib/nix8s-secrets/wg0.conf, nodes: [w1], restartUnits: [wg-quick-wg0.service] }
    members:
      cp1: { node: on-wireguard, role: control-plane, ip: 10.200.0.11, ssh: { host: cp1.north.example.com } }
      w1: { node: on-wireguard, role: worker, ip: 10.200.0.21, ssh: { host: w1.south.example.com } }
