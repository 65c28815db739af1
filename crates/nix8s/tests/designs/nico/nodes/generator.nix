{
  lib,
  disko,
  cluster,
}:
let
  common = [
    disko.nixosModules.disko
    ./common.nix
    ./disko-config.nix
    ./hardware.nix
  ];
  generate =
    module:
    lib.imap0 (
      nodeIndex: node:
      lib.nameValuePair node.name (
        lib.nixosSystem {
          specialArgs = { inherit cluster node nodeIndex; };
          modules = common ++ [
            module
            {
              networking.hostName = node.name;
              networking.interfaces.eth0.ipv4.addresses = [
                {
                  address = node.ip;
                  prefixLength = 24;
                }
              ];
              networking.defaultGateway = {
                address = "10.80.0.1";
                interface = "eth0";
              };
            }
          ];
        }
      )
    );
in
lib.listToAttrs (
  generate ./control-plane.nix cluster.controlPlane ++ generate ./worker.nix cluster.workers
)
// {
  minimal = lib.nixosSystem { modules = common ++ [ { networking.hostName = "minimal"; } ]; };
}
