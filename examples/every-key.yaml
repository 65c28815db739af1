# Every configuration key, set at least once. This file is a reference, not a realistic cluster.
# A test fails when a key is added to nix8s and not to this file.
nixpkgs: nixos-26.05

nodes:
  base:
    role: worker
    system: x86_64-linux
    network:
      interface: eno1
      dhcp: false
      prefixLength: 24
      gateway: 10.0.0.1
      nameservers: [10.0.0.1, 9.9.9.9]
      mtu: 1500
      routes: [{ to: 172.16.0.0/12, via: 10.0.0.2 }]
      interfaces:
        eno3: { addresses: [198.51.100.10/24], gateway: 198.51.100.1, mtu: 1500, routes: [{ to: 203.0.113.0/24, via: 198.51.100.2 }] }
        eno4: { dhcp: true }
      vlans:
        storage: { id: 200, interface: bond0, dhcp: false, addresses: [10.0.200.10/24], mtu: 1400, routes: [{ to: 10.0.201.0/24, via: 10.0.200.1 }] }
      bonds:
        bond0:
          interfaces: [eno1, eno2]
          mode: 802.3ad
          options: { miimon: "100" }
          addresses: [10.0.100.10/24]
          mtu: 9000
          routes: [{ to: 10.0.101.0/24, via: 10.0.100.1 }]
      bridges:
        br0: { interfaces: [eno5], dhcp: false, addresses: [10.0.150.10/24], mtu: 1500, routes: [{ to: 10.0.151.0/24, via: 10.0.150.1 }] }
    k3s: { extraArgs: ["--kubelet-arg=system-reserved=cpu=1"], config: { protect-kernel-defaults: false } }
    kubeadm: { extraArgs: ["--v=1"], config: { KubeletConfiguration: { maxPods: 200 } } }
    k0s: { extraArgs: ["--iptables-mode=nft"] }
    install:
      enable: true
      profile: lvm
      bootSize: 1G
      swapSize: 8G
      rootSize: 100G
      filesystem: { type: ext4, options: [noatime] }
      encryption: { enable: true, keyFile: ./keys/disk, unlock: tang, tang: { url: "http://10.0.9.5:7500", thumbprint: l3fZGUCmnvKQF_OA6VZF9jf8z2s } }
      disks:
        main: /dev/disk/by-id/nvme-main
        etcd: /dev/disk/by-id/nvme-etcd
        data: [/dev/disk/by-id/ata-data]
    extensions:
      drbd: { enable: true, devices: [/dev/disk/by-id/ata-drbd] }
      gpu: { enable: true, vendor: nvidia, package: stable, containerRuntime: true, devicePlugin: true }
      zfs: { enable: true, hostId: 8425e349 }
      monitoring: { enable: true, nodeExporter: true }
      storage: { enable: true }
      linstor:
        disk: /dev/disk/by-id/ata-linstor-1
        disks: [/dev/disk/by-id/ata-linstor-2]
        partitionFromRoot: 200G
    boot:
      loader: systemd-boot
      kernelParams: ["mitigations=auto"]
      kernelModules: [kvm-intel]
    hardware: { cpu: { vendor: intel, updateMicrocode: true } }
    skipHardwareChecks: [secure-boot]
    power: { method: none, address: "https://10.0.9.1", username: admin, password: "${secret:bmc}", ca: ./bmc.pem, insecure: false, bootTimeout: 15m }
    profiles: [minimal]
    ssh:
      host: machine.example.com
      port: 22
      user: ops
      sudo: passwordless
      keyFile: ~/.ssh/id_ed25519
      passwordFile: ./keys/password
      jump: ops@bastion.example.com:22
      hostKey: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample
      authorizedKeys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops]
      rootLogin: "no"
    kubernetes:
      labels: { example.com/pool: general }
      taints: ["example.com/pool=general:PreferNoSchedule"]
      annotations: { example.com/owner: The operations team }
    nixos:
      services: { fstrim: { enable: true } }
    packages: [jq]
    nixosModules: [./modules/extra.nix]
    stateVersion: "26.05"
    terraform: { instance_type: cx21 }
    lima: { cpus: 4, memory: 8GiB, disk: 60GiB, vmType: qemu, image: nixos-26.05.qcow2 }
    external: { run: [./ipmi.sh], settings: { cipher: 17 }, timeout: 5m }
    x-rack: b7

  # A custom disko layout instead of `install`. The template inherits all other settings from `base`.
  custom:
    extends: base
    network: { mac: "02:00:00:00:00:23", interfaces: null, vlans: null, bonds: null, bridges: null }
    disko:
      devices:
        disk:
          main: { type: disk, device: /dev/disk/by-id/nvme-custom, content: { type: gpt } }

  cloned:
    role: worker
    install: { disk: { type: nvme, model: Samsung, minGb: 200, maxGb: 1000 } }

  by-rule:
    network: { publicIp: 203.0.113.23 }
    install: { disks: { main: { type: nvme, model: Samsung, minGb: 200, maxGb: 1000 } } }

clusters:
  full:
    distribution: k3s
    version: v1.34.1+k3s1
    defaults: "2026-12"
    domain: k8s.example.com
    clusterDomain: cluster.local
    network:
      podCidr: 10.42.0.0/16
      serviceCidr: 10.43.0.0/16
      clusterDns: 10.43.0.10
      mesh: wireguard
    k3s:
      extraArgs:
        control-plane: ["--kube-apiserver-arg=audit-log-maxage=7"]
        worker: ["--kubelet-arg=max-pods=220"]
      disable: [traefik]
      config: { write-kubeconfig-mode: "0600" }
      apiServerAddresses: [api.example.com]
    ha:
      vip: 10.0.0.5
      publicIp: 203.0.113.5
      mode: keepalived
      interface: eno1
      port: 6443
      vrrpId: 77
      firstServer: cp1
    secrets:
      file: secrets/full.yaml
      provider: age
      recipients: [age1exampleexampleexampleexampleexampleexampleexampleexampleexa]
      token: inline-secrets-are-a-warning
      agentToken: inline-secrets-are-a-warning
      sshPubKey: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops
      encryptionAtRest: true
      files:
        proxy:
          content: "HTTPS_PROXY=http://k3s:${secret:proxy}@proxy.example.com:3128"
          path: /etc/rancher/k3s/proxy.env
          owner: root
          group: wheel
          mode: "0440"
          restartUnits: [k3s.service]
          nodes: [control-plane]
    registries:
      docker.io:
        mirror: https://mirror.example.com/dockerhub
        username: puller
        password: "${secret:mirror}"
        ca: &ca |
          -----BEGIN CERTIFICATE-----
          MIIBeDCCAR+gAwIBAgIUBWUQJr5n5Hm0e1eZblsQOQmG0fowCgYIKoZIzj0EAwIw
          EjEQMA4GA1UEAwwHRXhhbXBsZTAeFw0yNjEyMjkwNzExNTlaFw0zNjEyMjYwNzEx
          NTlaMBIxEDAOBgNVBAMMB0V4YW1wbGUwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC
          AARd+t2BInupS6tkqtNQGBhnUP+YunRKOIWqiigLl9fb4Blqg4ECQMhnU2hK+Ry2
          5sSrW7xiwpusbAkOw4h2pkcNo1MwUTAdBgNVHQ4EFgQUMbQhvxVjIBqswcuSccl1
          FSHUsTMwHwYDVR0jBBgwFoAUMbQhvxVjIBqswcuSccl1FSHUsTMwDwYDVR0TAQH/
          BAUwAwEB/zAKBggqhkjOPQQDAgNHADBEAiASSilwziToZiEujaKLw4mTfgZ3/ms3
          nbnVlYGmMg1BqwIgKS1M1NPZlFmMvfQPqrvknjfJC2utIgruxxUZyf7J8d8=
          -----END CERTIFICATE-----
    proxy: { url: "http://proxy.example.com:3128", username: machines, password: "${secret:proxy}", noProxy: [.example.com] }
    extraImages: [registry.example.com/shop/web:1.2]
    oidc: { issuer: "https://id.example.com", clientId: kubernetes, usernameClaim: email, groupsClaim: groups, prefix: "oidc:", ca: *ca }
    audit: { enable: true, level: Metadata, keepDays: 30, rules: [{ level: None, users: ["system:kube-proxy"] }] }
    pki: { external: false, caCert: null, caKey: null }
    provisioner: nixos-anywhere
    build: auto
    maintenance: { timeZone: Europe/Berlin, windows: [{ days: [sat], start: "22:00", end: "06:00" }], timePerMachine: 15m }
    notify: { url: "https://chat.example.com/hooks/${secret:chat-hook}" }
    upgrade:
      strategy: rolling
      maxUnavailable: 1
      controlPlanesFirst: false
      drainTimeout: 5m
      pause: 10s
      reboot: auto
      rollback: true
      failureBudget: 0
    gates:
      ready: true
      units: [multipathd.service]
      ignoreUnits: [smartd, "acme-*"]
      http: [{ url: "http://localhost:10256/healthz", expect: 200 }]
      script: [{ run: [./gates/smoke.sh], where: local }]
      promql:
        - { url: "http://prometheus.example.com", query: "sum(up == 0)", below: 1 }
        - { url: "http://prometheus.example.com", query: "sum(up)", above: 3 }
      soak: 30s
      retries: 3
      timeout: 3m
      workloads:
        acceptOutage: [default/statefulset/db, "ci/*"]
        script: [{ run: [./gates/smoke.sh] }]
        promql:
          - { url: "http://prometheus.example.com", query: "max(ceph_health_status)", below: 1 }
          - { url: "http://prometheus.example.com", query: "sum(ceph_osd_up)", above: 2 }
        timeout: 30m
    etcd:
      snapshot:
        interval: 6h
        retention: 5
        dir: /var/backups/etcd
        s3:
          endpoint: s3.example.com
          bucket: etcd
          region: eu-1
          folder: full
          accessKey: in-the-secrets-file-rather
          secretKey: in-the-secrets-file-rather
          insecure: false
    backup:
      schedule: 24h
      check: 7d
      keep: 30
      to: [/srv/backups, ssh://backup@nas.example.com/srv/nix8s, s3://backups/full]
      endpoint: https://s3.example.com
      region: eu-1
      accessKey: "${secret:backup-access-key}"
      secretKey: "${secret:backup-secret-key}"
    cozystack:
      enable: true
      version: latest
      host: cozy.example.com
      variant: isp-full-generic
      network: { podCidr: 10.42.0.0/16, serviceCidr: 10.43.0.0/16, joinCidr: 100.64.0.0/16 }
      maxPods: 220
      autoBootstrap: true
      values: { publishing: { externalIPs: [10.0.0.11] } }
    localStorage: { enable: true, path: /srv/volumes }
    # Disabled, because Cozystack includes its own monitoring.
    monitoring: { enable: false, targets: ["10.0.0.2:9108"] }
    linstor: { enable: true, install: true, storage: { poolName: data, type: lvm, copies: 2 } }
    metallb:
      enable: true
      install: true
      addresses: [10.0.9.1-10.0.9.99]
      mode: bgp
      peers: [{ address: 10.0.0.1, asn: 64500, myAsn: 64501 }]
      poolName: public
    helm:
      repos: { example: "https://charts.example.com" }
      charts:
        web:
          chart: example/web
          version: 1.2.3
          sha256: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08
          namespace: web
          createNamespace: true
          values: { replicas: 2 }
          valuesFile: ./values/web.yaml
          apiVersions: [monitoring.coreos.com/v1]
          crds: create
          handOver: false
          ignoreFields: [{ kind: Deployment, name: web, paths: [spec.replicas] }]
          forceConflicts: false
          replace: true
          wait: true
          rollback: false
          timeout: 10m
      order: [web]
    manifests:
      resources:
        one: { file: ./manifests/one.yaml, namespace: web, serverSide: true, forceConflicts: false, prune: false, replace: true, wait: true, rollback: false, timeout: 5m }
        two: { dir: ./manifests/two, handOver: true, ignoreFields: [{ kind: ConfigMap, name: two, paths: [data.colour] }] }
        three: { url: "https://example.com/three.yaml", sha256: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08 }
        four: { content: { apiVersion: v1, kind: Namespace, metadata: { name: four } } }
        five: { kustomize: ./manifests/five }
      order: [four, one, two, three, five]
    scripts:
      - name: announce
        when: phase
        phase: post
        scope: cluster
        nodes: [cp1]
        where: local
        run: [./scripts/announce.sh]
        condition: [test, -e, /etc/announce]
        timeout: 5m
        onFailure: continue
        repeat: each-apply
      - name: afterwards
        when: post-join
        scope: node
        where: node
        text: |
          log "joined $NODE"
        deps: [announce]
    members:
      cp1:
        name: full-cp1
        node: base
        role: control-plane
        provisioner: nixos-anywhere
        ip: 10.0.0.11
        skip: false
        network: { mac: "02:00:00:00:00:11" }
        scripts:
          - { name: burn-in, when: pre-join, where: node, text: "memtester 1G 1" }
          - name: burnt-in
            when: phase
            phase: post
            scope: node
            nodes: [cp1]
            where: node
            run: ["true"]
            deps: [burn-in]
            condition: ["true"]
            timeout: 1m
            onFailure: stop
            repeat: each-apply
      # `disk` is the same as `disks.main`, for machines with one disk.
      inline:
        node: { extends: cloned, install: { disks: { main: { type: nvme, model: Samsung, minGb: 200, maxGb: 1000 } } } }
        ip: 10.0.0.21
        install: { disk: /dev/disk/by-id/nvme-other }
      # A member can set any key of a template. This member sets all remaining keys.
      all:
        node: cloned
        ip: 10.0.0.22
        system: x86_64-linux
        network:
          interface: eno1
          dhcp: false
          prefixLength: 24
          gateway: 10.0.0.1
          nameservers: [10.0.0.1]
          mtu: 9000
          routes: [{ to: 172.16.0.0/12, via: 10.0.0.2 }]
          interfaces:
            eno3: { dhcp: false, addresses: [198.51.100.22/24], gateway: 198.51.100.1, mtu: 1500, routes: [{ to: 203.0.113.0/24, via: 198.51.100.2 }] }
          vlans:
            storage: { id: 200, interface: bond0, dhcp: false, addresses: [10.0.200.22/24], mtu: 1400, routes: [{ to: 10.0.201.0/24, via: 10.0.200.1 }] }
          bonds:
            bond0:
              interfaces: [eno1, eno2]
              mode: 802.3ad
              options: { miimon: "100" }
              addresses: [10.0.100.22/24]
              mtu: 9000
              routes: [{ to: 10.0.101.0/24, via: 10.0.100.1 }]
          bridges:
            br0: { interfaces: [eno5], dhcp: false, addresses: [10.0.150.22/24], mtu: 1500, routes: [{ to: 10.0.151.0/24, via: 10.0.150.1 }] }
          publicIp: 203.0.113.22
        k3s: { extraArgs: ["--kubelet-arg=system-reserved=cpu=2"], config: { node-external-ip: 203.0.113.22 } }
        install:
          enable: true
          profile: simple
          bootSize: 1G
          swapSize: none
          rootSize: 100G
          filesystem: { type: xfs, options: [noatime] }
          encryption: { enable: true, keyFile: ./keys/disk, unlock: tang, tang: { url: "http://10.0.9.5:7500", thumbprint: l3fZGUCmnvKQF_OA6VZF9jf8z2s } }
          disks: { main: /dev/disk/by-id/nvme-all, etcd: /dev/disk/by-id/nvme-all-etcd, data: [/dev/disk/by-id/ata-all] }
        extensions:
          drbd: { enable: true, devices: [/dev/disk/by-id/ata-drbd] }
          gpu: { enable: true, vendor: amd, package: stable, containerRuntime: true, devicePlugin: false }
          zfs: { enable: true, hostId: 8425e34a }
          monitoring: { enable: true, nodeExporter: true }
          storage: { enable: true }
          linstor: { disk: /dev/disk/by-id/ata-l1, disks: [/dev/disk/by-id/ata-l2], partitionFromRoot: true }
        boot: { loader: grub, kernelParams: [quiet], kernelModules: [kvm-amd] }
        hardware: { cpu: { vendor: amd, updateMicrocode: true } }
        skipHardwareChecks: [secure-boot]
        power: { method: redfish, address: "https://10.0.9.2", username: admin, password: "${secret:bmc}", ca: ./bmc.pem, insecure: false, bootTimeout: 15m }
        profiles: [minimal]
        ssh:
          host: 10.0.0.22
          port: 2222
          user: root
          sudo: none
          keyFile: ./keys/deploy
          passwordFile: ./keys/password
          jump: bastion.example.com
          hostKey: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample
          authorizedKeys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops]
          rootLogin: key
        kubernetes:
          labels: { example.com/pool: all }
          taints: ["example.com/pool:NoExecute"]
          annotations: { example.com/owner: all }
        nixos: { services: { smartd: { enable: true } } }
        packages: [jq]
        nixosModules: [./modules/all.nix]
        stateVersion: "26.05"
        terraform: { instance_type: cx21 }
        lima: { cpus: 1, memory: 1GiB, disk: 10GiB, vmType: vz, image: nixos.qcow2 }
        external: { run: [./ipmi.sh], settings: { bmc: 10.9.0.11 }, timeout: 5m }
      raw:
        node: custom
        ip: 10.0.0.23
        ssh: { host: 10.0.0.23 }
        disko:
          devices: { disk: { main: { device: /dev/disk/by-id/nvme-raw } } }

  # The other distributions take the same settings.
  by-kubeadm:
    distribution: kubeadm
    version: v1.34.1
    network: { cni: cilium }
    kubeadm:
      extraArgs: { control-plane: ["--v=2"], worker: ["--v=2"] }
      disable: [kube-proxy]
      config: { featureGates: { NodeSwap: false } }
      apiServerAddresses: [api.kubeadm.example.com]
    members:
      cp:
        node: by-rule
        role: control-plane
        ip: 10.1.0.11
        install: { disk: { type: nvme, model: Samsung, minGb: 200, maxGb: 1000 } }
        kubeadm: { extraArgs: ["--v=1"], config: { KubeletConfiguration: { maxPods: 200 } } }

  by-k0s:
    distribution: k0s
    version: v1.34.1+k0s.0
    k0s:
      extraArgs: { control-plane: ["--debug"], worker: ["--debug"] }
      disable: [konnectivity-server]
      config: { spec: { telemetry: { enabled: false } } }
      apiServerAddresses: [api.k0s.example.com]
    members:
      cp:
        role: control-plane
        ip: 10.2.0.11
        install: { disks: { main: { type: nvme, model: Samsung, minGb: 200, maxGb: 1000 } } }
        k0s: { extraArgs: ["--iptables-mode=nft"] }

  by-flake:
    systemsFrom: nixosConfigurations
    version: "1.34"
    provisioner: manual
    members:
      cp: { role: control-plane, ip: 10.3.0.11 }

provisioning:
  nixos-anywhere:
    ssh: &ssh
      port: 22
      user: root
      sudo: none
      keyFile: ./keys/deploy
      passwordFile: ./keys/password
      jump: bastion.example.com
      authorizedKeys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops]
      rootLogin: key
    hardwareConfig: ./hardware
    kexec: ./kexec/installer.tar.gz
    copyHostKeys: true
    phases: [kexec, disko, install, reboot]
    extraFlags: ["--debug"]
    build: auto
  pxe:
    ssh: *ssh
    hardwareConfig: true
    server: { ip: 10.0.0.2, interface: eno1 }
    dhcp:
      mode: full
      range: 10.0.0.100-10.0.0.200
      subnet: 10.0.0.0/24
      gateway: 10.0.0.1
      dns: [10.0.0.1]
      lease: 1h
    tftp: { enable: true }
    http: { port: 8080, tlsPort: 8443 }
    bootTimeout: 10m
    discovery:
      enable: true
      autoApprove: false
      ttl: 1h
      heartbeat: { interval: 60s, timeout: 5m }
      rules: [{ match: { memoryGb: ">= 128", gpu: true }, assign: base }]
      defaults: { role: worker }
  nixos-rebuild:
    ssh: *ssh
    hardwareConfig: true
    flakeRef: github:example/systems
    action: switch
  manual:
    ssh: *ssh
    hardwareConfig: true
    waitForSsh: true
    validateNixos: true
    expectedNixosVersion: "26.05"
  external:
    ssh: *ssh
    hardwareConfig: true
    run: [./ipmi.sh]
    settings: { user: admin }
    timeout: 15m
  lima:
    ssh: *ssh
    hardwareConfig: true
    cpus: 2
    memory: 4GiB
    disk: 30GiB
    network: 192.168.105.0/24
    vmType: qemu
    image: nixos-26.05.qcow2
  terraform:
    ssh: *ssh
    hardwareConfig: true
    provider: hcloud
    backend: { type: s3, bucket: state }
    defaults: { location: fsn1 }
    binary: tofu
    dir: null
  iso:
    ssh: *ssh
    hardwareConfig: true
    system: minimal
    admin:
      user: admin
      authorizedKeys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops]
    scripts: { before: [./iso/before.sh], after: [./iso/after.sh] }
    files: { /etc/motd: ./iso/motd }

reconciler:
  interval: 30s
  timeout: 1h
  concurrency: { observe: 64, build: 2, copy: 4, install: 5, join: 8 }

policy:
  interrupt: true
  remove: false
  erase: false
  powerCycle: false
  maxAffected: 5

bootstrap:
  phases:
    burn-in:
      order: 250
      condition: [test, -e, ./burn-in]
      activationScripts:
        fans:
          name: fans
          when: phase
          phase: burn-in
          scope: cluster
          nodes: [cp1]
          where: local
          run: [./scripts/fans.sh]
          condition: "test -e ./fans"
          timeout: 5m
          onFailure: stop
          repeat: each-apply
          deps: []
        lights:
          text: echo lights
          deps: [fans]
  activationScripts:
    last:
      name: last
      when: phase
      phase: post
      scope: node
      nodes: [cp1]
      where: node
      run: ["true"]
      condition: ["true"]
      timeout: 1m
      onFailure: continue
      repeat: each-apply
      deps: [lights]
    words:
      text: echo words
  reconcilers:
    inventory:
      enable: true
      after: [machine]
      run: [./reconcilers/inventory]
      interval: 5m
      watchPaths: [./inventory.csv]
      daemon: false

users:
  ops:
    authorizedKeys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExample ops]
    sudo: passwordless
    hashedPasswordFile: /etc/secrets/ops
    groups: [wheel]

acknowledgedWarnings: [N8S-0108 clusters.planned]
x-owner: the operations team
