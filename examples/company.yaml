# A cluster in a company's network: a registry mirror, an HTTP proxy, internal time servers, a private certificate
# authority and binary cache, single sign-on and an audit log. See docs/guides/registries.md, docs/guides/proxy.md and docs/guides/sign-on.md.
x-company-ca: &company-ca |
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

nixpkgs: nixos-26.11

nodes:
  server:
    install: { disk: { type: nvme } }
    network: { interface: eno1, prefixLength: 24, gateway: 10.20.0.1, nameservers: [10.20.0.1] }
    stateVersion: "26.05"
    nixos:
      networking: { timeServers: [ntp1.example.com, ntp2.example.com] }
      security: { pki: { certificates: [*company-ca] } }
      nix:
        settings:
          extra-substituters: ["https://cache.example.com"]
          extra-trusted-public-keys: ["cache.example.com-1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="]
          netrc-file: /var/lib/nix8s-secrets/netrc

clusters:
  company:
    version: "1.35"
    ha: { vip: 10.20.0.10 }
    registries:
      "*": { mirror: "https://registry.example.com", username: puller, password: "${secret:registry}", ca: *company-ca }
    proxy: { url: "http://proxy.example.com:3128", noProxy: [.example.com] }
    oidc: { issuer: "https://id.example.com", clientId: kubernetes, ca: *company-ca }
    audit: { enable: true }
    secrets:
      files:
        netrc: { content: "machine cache.example.com login machines password ${secret:cache}" }
    members:
      cp1: { node: server, role: control-plane, ip: 10.20.0.11 }
      cp2: { node: server, role: control-plane, ip: 10.20.0.12 }
      cp3: { node: server, role: control-plane, ip: 10.20.0.13 }
