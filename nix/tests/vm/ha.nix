# Three control planes with a vip that keepalived moves, and a worker: the vip moves when its machine fails,
# and all others stay Ready.
{
  lib,
  pkgs,
  describeCluster,
  ...
}:
let
  vip = "192.168.1.100";
  names = [
    "cp1"
    "cp2"
    "cp3"
    "w1"
  ];
  inherit
    (describeCluster {
      inherit names;
      settings = {
        version = lib.versions.majorMinor pkgs.k3s.version;
        ha = {
          inherit vip;
          mode = "keepalived";
          interface = "eth1";
        };
      };
    })
    ips
    machines
    role
    ;

  # There is no registry.
  offline =
    { pkgs, ... }:
    {
      services.k3s.images = [ (pkgs.k3s.airgap-images or pkgs.k3s.airgapImages) ];
    };

  # The membership data that nix8s writes when a machine may join.
  membership = pkgs.writeText "membership.json" (
    builtins.toJSON {
      version = 1;
      port = 6443;
      inherit vip;
      hosts = map (name: {
        inherit name;
        ip = ips.${name};
        role = role name;
      }) names;
    }
  );
in
{
  name = "nix8s-ha";
  imports = [ machines ];
  defaults = offline;

  testScript = ''
    kubectl = "k3s kubectl --request-timeout=10s"
    servers = [cp1, cp2, cp3]

    def turn(machine, line):
        machine.succeed("install -d -m 0700 /var/lib/nix8s/secrets")
        if machine in servers:
            machine.succeed("(umask 077; echo the-server-token >/var/lib/nix8s/secrets/token)")
        machine.succeed("(umask 077; echo the-agent-token >/var/lib/nix8s/secrets/agent-token)")
        # Path units start as soon as these files exist, so each file appears whole.
        machine.succeed("cp ${membership} /var/lib/nix8s/next && mv /var/lib/nix8s/next /var/lib/nix8s/membership.json")
        machine.succeed(f"echo '{line}' >/var/lib/nix8s/next && mv /var/lib/nix8s/next /var/lib/nix8s/k3s.yaml")
        # wait_for_unit fails if the path unit has not queued the start yet.
        machine.wait_until_succeeds("systemctl is-active k3s.service")

    def has_vip(machine):
        return "${vip}/32" in machine.succeed("ip -brief address show dev eth1")

    start_all()
    for machine in [*servers, w1]:
        machine.wait_for_unit("multi-user.target")
        # Nothing starts before nix8s has written its files.
        machine.fail("systemctl is-active k3s.service")

    turn(cp1, "cluster-init: true")
    cp1.wait_until_succeeds("ip -brief address show dev eth1 | grep --fixed-strings ${vip}/32")

    for machine in [cp2, cp3, w1]:
        turn(machine, "server: https://${vip}:6443")
    for name in ["cp1", "cp2", "cp3", "w1"]:
        cp1.wait_until_succeeds(f"{kubectl} wait --for=condition=Ready node/{name} --timeout=10s")

    w1.succeed("getent hosts cp2 | grep --fixed-strings ${ips.cp2}")
    w1.succeed("curl --silent --fail --insecure https://${vip}:6443/ping")

    holders = [machine for machine in servers if has_vip(machine)]
    assert len(holders) == 1, holders
    holders[0].crash()

    left = [machine for machine in servers if machine != holders[0]]
    w1.wait_until_succeeds("curl --silent --fail --insecure --max-time 3 https://${vip}:6443/ping")
    assert len([machine for machine in left if has_vip(machine)]) == 1
    left[0].wait_until_succeeds(f"{kubectl} get --raw /readyz")
    left[0].wait_until_succeeds(f"{kubectl} wait --for=condition=Ready node/w1 --timeout=10s")
  '';
}
