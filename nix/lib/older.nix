# Replaces deprecated keys in a configuration before it is resolved; Rust does the same in
# crates/nix8s-core/src/config/input/deprecated_keys.rs.
{ lib }:
let
  # The old and new paths of each key. If both are set, the new path wins.
  inCluster = builtins.fromJSON (builtins.readFile ../options/renames.json);

  inMachine = [
    {
      from = [
        "install"
        "disk"
      ];
      to = [
        "install"
        "disks"
        "main"
      ];
      siblings = [
        "etcd"
        "data"
      ];
    }
    {
      from = [ "linstor" ];
      to = [
        "extensions"
        "linstor"
      ];
      siblings = [
        "drbd"
        "gpu"
        "zfs"
        "monitoring"
        "storage"
      ];
    }
  ];

  without =
    path: tree:
    let
      key = builtins.head path;
      rest = builtins.tail path;
    in
    if rest == [ ] then removeAttrs tree [ key ] else tree // { ${key} = without rest tree.${key}; };

  shift =
    tree:
    {
      from,
      to,
      siblings ? [ ],
    }:
    let
      # `disks = null` next to `disk` still removes the template's other disks.
      expandNullParent =
        rest:
        if siblings != [ ] && lib.attrByPath (lib.init to) { } rest == null then
          lib.recursiveUpdate rest (lib.setAttrByPath (lib.init to) (lib.genAttrs siblings (_: null)))
        else
          rest;
      reaches = lib.all (depth: builtins.isAttrs (lib.attrByPath (lib.take depth from) null tree)) (
        lib.range 1 (builtins.length from - 1)
      );
    in
    if !reaches || !(lib.hasAttrByPath from tree) then
      tree
    else
      lib.recursiveUpdateUntil (
        _: above: below:
        !(builtins.isAttrs above && builtins.isAttrs below)
      ) (lib.setAttrByPath to (lib.getAttrFromPath from tree)) (expandNullParent (without from tree));

  roles = {
    server = "control-plane";
    agent = "worker";
  };

  machine =
    written:
    let
      shifted = builtins.foldl' shift written inMachine;
      nvidia = shifted.extensions.nvidia or null;
      role = shifted.role or null;
    in
    shifted
    // lib.optionalAttrs (role != null) { role = roles.${role} or role; }
    // lib.optionalAttrs ((shifted.ssh.rootLogin or null) == false) {
      ssh = shifted.ssh // {
        rootLogin = "no";
      };
    }
    // lib.optionalAttrs (nvidia != null) {
      extensions = removeAttrs shifted.extensions [ "nvidia" ] // {
        gpu = {
          vendor = "nvidia";
        }
        // nvidia
        // (shifted.extensions.gpu or { });
      };
    };

  member =
    written:
    let
      own = machine written;
    in
    if builtins.isAttrs (own.node or null) then own // { node = machine own.node; } else own;

  cluster =
    written:
    let
      haproxy = written.ha.haproxy.enable or false;
      off = (written.ha.enable or true) == false;
      shifted = builtins.foldl' shift written inCluster;
      mode =
        if off then
          "none"
        else if haproxy then
          "haproxy"
        else
          null;
    in
    shifted
    // lib.optionalAttrs ((shifted.ha or null) != null) {
      ha =
        lib.optionalAttrs (mode != null) { inherit mode; }
        // removeAttrs shifted.ha [
          "haproxy"
          "enable"
        ];
    }
    // lib.optionalAttrs (shifted ? members) {
      members = lib.mapAttrs (_: member) (present shifted.members);
    };
  present = lib.filterAttrs (name: value: value != null && !(lib.hasPrefix "x-" name));
in
document:
document
// lib.optionalAttrs (document ? nodes) {
  nodes = lib.mapAttrs (_: machine) (present document.nodes);
}
// lib.optionalAttrs (document ? clusters) {
  clusters = lib.mapAttrs (_: cluster) (present document.clusters);
}
# `pxe.enable` no longer exists: enabled settings are kept, and disabled ones are removed.
// lib.optionalAttrs ((document.provisioning.pxe.enable or null) != null) {
  provisioning = removeAttrs document.provisioning [ "pxe" ] // {
    pxe =
      if document.provisioning.pxe.enable then
        removeAttrs document.provisioning.pxe [ "enable" ]
      else
        null;
  };
}
