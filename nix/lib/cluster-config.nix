# Converts a `clusterConfig` of cozystack-bootstrap (kubeadm), as far as systems need it. `nix8s config import
# --from cluster-config` reports what is not converted; that command is the way to migrate.
{ lib }:
config:
let
  inherit (import ./cluster-disko.nix { inherit lib; })
    moved
    move
    same
    disko
    ;

  label =
    name:
    let
      plain = lib.stringAsChars (c: if builtins.match "[a-z0-9]" c == null then "-" else c) (
        lib.toLower name
      );
      trimmed = builtins.match "-*(.*[a-z0-9])-*" plain;
    in
    if trimmed == null then "unnamed" else builtins.head trimmed;

  inCluster = [
    (same "domain")
    (move "kubernetes.version" "version")
    (move "kubernetes.podCidr" "network.podCidr")
    (move "kubernetes.serviceCidr" "network.serviceCidr")
    (move "kubernetes.pki.external" "pki.external")
    (move "kubernetes.pki.caCert" "pki.caCert")
    (move "kubernetes.pki.caKey" "pki.caKey")
    (same "cozystack.enable")
    (same "cozystack.network.podCidr")
    (same "cozystack.network.serviceCidr")
    (same "cozystack.network.joinCidr")
    (same "cozystack.version")
    (same "cozystack.host")
    (same "cozystack.variant")
    (same "cozystack.maxPods")
    (move "cozystack.network.podCIDR" "cozystack.network.podCidr")
    (move "cozystack.network.serviceCIDR" "cozystack.network.serviceCidr")
    (move "cozystack.network.joinCIDR" "cozystack.network.joinCidr")
    (move "ha.loadBalancer.vip" "ha.vip")
    (move "ha.loadBalancer.interface" "ha.interface")
  ];

  inLogin = [
    (same "ssh.port")
    (same "ssh.user")
    (same "ssh.keyFile")
  ];

  # cozystack-bootstrap expected every other user than root to have sudo.
  readLogin =
    configured:
    lib.recursiveUpdate (moved inLogin configured) (
      lib.optionalAttrs (configured.ssh.user or "root" != "root") { ssh.sudo = "passwordless"; }
    );

  inMachine = [
    (same "role")
    (same "profiles")
    (move "mac" "network.mac")
    (same "ssh.host")
  ];

  inExtensions = map same [
    "drbd.enable"
    "gpu.enable"
    "gpu.vendor"
    "storage.enable"
    "monitoring.enable"
    "monitoring.nodeExporter"
  ];

  settings =
    configured:
    let
      nixos = configured.nixos or { };
      extensions = lib.recursiveUpdate (moved inExtensions (configured.extensions or { })) (
        moved inExtensions (nixos.cozystack.extensions or { })
      );
      options = removeAttrs nixos [ "cozystack" ];
    in
    builtins.foldl' lib.recursiveUpdate (moved inMachine configured) [
      (readLogin configured)
      (disko (configured.disko or { }))
      (disko (nixos.cozystack.disko or { }))
      (lib.optionalAttrs (extensions != { }) { inherit extensions; })
      (lib.optionalAttrs (options != { }) { nixos = options; })
      (lib.optionalAttrs (configured ? modules) { nixosModules = configured.modules; })
    ];

  template =
    _: configured:
    settings configured
    // lib.optionalAttrs ((configured.extends or null) != null) { extends = label configured.extends; };

  # cozystack-bootstrap adds a node's modules to its template's modules, but a list of nix8s replaces them.
  listInheritedModules =
    name:
    let
      configured = config.nodeConfigurations.${name} or { };
    in
    if name == null then
      [ ]
    else
      configured.modules or (listInheritedModules (configured.extends or null));

  member =
    kind: name: configured:
    lib.recursiveUpdate (lib.optionalAttrs (isExternal provisioners.${kind}) (
      readLogin (provisioners.${kind}.defaults or { })
    )) (settings configured)
    // {
      name = label name;
      provisioner = lib.defaultTo (if isExternal provisioners.${kind} then "external" else kind) (
        options.perNode.${name}.method or null
      );
      ip = configured.ip or "auto";
    }
    // lib.optionalAttrs (configured ? modules) {
      nixosModules = listInheritedModules (configured.configuration or null) ++ configured.modules;
    }
    // lib.optionalAttrs (configured ? configuration) { node = label configured.configuration; };

  labelled = lib.mapAttrs' (name: lib.nameValuePair (label name));
  provisioners = config.provisioners or { };
  isExternal = provisioner: provisioner ? package || provisioner ? run;
  options = lib.recursiveUpdate (config.provisioning or { }) (config.cozystack.provisioning or { });
  enabled = config.ha.enabled or config.ha.enable or null;
  cluster = moved inCluster config;
in
{
  nodes = labelled (lib.mapAttrs template (config.nodeConfigurations or { }));
  clusters.${label (config.name or "cluster")} = lib.flip lib.recursiveUpdate (config.nix8s or { }) (
    cluster
    // {
      distribution = "kubeadm";
      members = labelled (
        lib.concatMapAttrs (
          kind: configured: lib.mapAttrs (member kind) (configured.nodes or { })
        ) provisioners
      );
    }
    // lib.optionalAttrs (enabled != null) {
      ha = if enabled then cluster.ha or { } // { mode = "kube-vip"; } else { mode = "none"; };
    }
    // lib.optionalAttrs (config ? cozystack) {
      cozystack = {
        enable = true;
      }
      // cluster.cozystack or { };
    }
  );
  provisioning = lib.mapAttrs (
    kind: configured:
    readLogin (
      builtins.foldl' lib.recursiveUpdate configured [
        (configured.defaults or { })
        (options.${kind} or { })
      ]
    )
  ) (lib.filterAttrs (_: configured: !isExternal configured) provisioners);
}
