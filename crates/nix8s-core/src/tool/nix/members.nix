# Describes the cluster that the `nixosConfigurations` of a flake run, as a configuration of nix8s.
findKubernetes: flake:
let
  inherit (builtins) attrNames attrValues concatMap filter head length mapAttrs;
  systems = flake.nixosConfigurations;
  kubernetes = mapAttrs (_: system: findKubernetes system.config) systems;
  when = condition: attributes: if condition then attributes else { };

  # The NICO operator lists the machines in cluster.nix. Other flakes may have a NixOS module with that name.
  file = flake.outPath + "/cluster.nix";
  listed = when (builtins.pathExists file && import file ? controlPlane) (import file);
  machines =
    if listed != { } then
      map (it: it // { role = "control-plane"; }) listed.controlPlane ++ map (it: it // { role = "worker"; }) (listed.workers or [ ])
    else
      map (name: { inherit name; inherit (kubernetes.${name}) role; }) (filter (name: kubernetes.${name} != null) (attrNames systems));
  missing = filter (name: kubernetes.${name} or null == null) (builtins.catAttrs "name" machines);
  controlPlanes = filter (it: it.role == "control-plane") machines;
  founders = filter (it: kubernetes.${it.name}.createsCluster) controlPlanes;
  first = (head (founders ++ controlPlanes)).name;
  nameMember = name: if builtins.match "[a-z0-9]([a-z0-9-]*[a-z0-9])?" name != null then name else kubernetes.${name}.nodeName;
  versions = map (it: head (builtins.match "v([0-9]+[.][0-9]+).*" kubernetes.${it.name}.version)) machines;

  findLogin = config:
    let
      hasKeys = user: with user.openssh.authorizedKeys; keys ++ keyFiles != [ ];
      admins = filter (user: hasKeys user && builtins.elem "wheel" user.extraGroups) (attrValues config.users.users);
      acceptsRoot = config.services.openssh.settings.PermitRootLogin != "no" && hasKeys config.users.users.root;
    in
    when (config.services.openssh.ports != [ ]) { port = head config.services.openssh.ports; }
    // when (!acceptsRoot && admins != [ ] && listed == { }) {
      user = (head admins).name;
      sudo = if config.security.sudo.wheelNeedsPassword then "password" else "passwordless";
    };

  listCidrs = network:
    filter (cidr: cidr != "") (network.address ++ map (section: toString (section.Address or "")) ([ network.networkConfig ] ++ network.addresses));

  describe = machine:
    let
      inherit (systems.${machine.name}) config pkgs;
      addresses = builtins.catAttrs "ip" [ machine ] ++ kubernetes.${machine.name}.addresses
        ++ concatMap (it: builtins.catAttrs "address" it.ipv4.addresses) (attrValues (removeAttrs config.networking.interfaces [ "lo" ]))
        ++ map (cidr: head (builtins.split "[/ ]" cidr)) (concatMap listCidrs (attrValues config.systemd.network.networks));
      disk = mapAttrs (_: disk: { inherit (disk) device; }) (config.disko.devices.disk or { });
    in
    {
      name = nameMember machine.name;
      value = {
        inherit (machine) role;
        name = kubernetes.${machine.name}.nodeName;
        inherit (pkgs.stdenv.hostPlatform) system;
        provisioner = if disk == { } then "nixos-rebuild" else "nixos-anywhere";
        ssh = findLogin config;
      } // when (addresses != [ ]) { ip = head addresses; } // when (disk != { }) { disko.devices = { inherit disk; }; };
    };
in
if missing != [ ] then
  { refusal = "cluster.nix lists ${head missing}, but nixosConfigurations.${head missing} is missing or runs neither k3s, k0s nor kubeadm"; }
else if controlPlanes == [ ] then
  null
else if length founders > 1 || (listed == { } && founders == [ ] && length controlPlanes > 1) then
  { refusal = "nix8s cannot tell whether ${builtins.concatStringsSep ", " (builtins.catAttrs "name" controlPlanes)} form one cluster"; }
else {
  clusters.${listed.name or "default"} = {
    systemsFrom = "nixosConfigurations";
    inherit (kubernetes.${first}) distribution;
    version = head (builtins.sort (a: b: builtins.compareVersions a b > 0) versions);
    ha = { firstServer = nameMember first; } // when (listed ? vip) { inherit (listed) vip; mode = "external"; };
    members = builtins.listToAttrs (map describe machines);
  };
}
