# Converts k3s settings, named as in the k3s configuration file, to flags. Also lists the settings that users may not change.
{ lib }:
let
  # The settings that an agent accepts. A server accepts all settings.
  agent = [
    "airgap-extra-registry"
    "alsologtostderr"
    "container-runtime-endpoint"
    "debug"
    "default-runtime"
    "disable-apiserver-lb"
    "disable-default-registry-endpoint"
    "docker"
    "enable-pprof"
    "flannel-cni-conf"
    "flannel-conf"
    "flannel-iface"
    "image-credential-provider-bin-dir"
    "image-credential-provider-config"
    "image-service-endpoint"
    "kube-proxy-arg"
    "kubelet-arg"
    "lb-server-port"
    "log"
    "node-external-dns"
    "node-external-ip"
    "node-internal-dns"
    "node-ip"
    "node-label"
    "node-name"
    "node-taint"
    "nonroot-devices"
    "pause-image"
    "prefer-bundled-bin"
    "private-registry"
    "protect-kernel-defaults"
    "resolv-conf"
    "selinux"
    "snapshotter"
    "v"
    "vmodule"
    "vpn-auth-file"
    "with-node-id"
  ];

  flag =
    name: value:
    let
      dashes = if builtins.stringLength name == 1 then "-" else "--";
    in
    if value == null || value == [ ] then
      [ ]
    else if builtins.isList value then
      lib.concatMap (flag name) (lib.unique value)
    else if value == true then
      [ "${dashes}${name}" ]
    else
      [ "${dashes}${name}=${if value == false then "false" else toString value}" ];

  known = builtins.fromJSON (builtins.readFile ./flags.json);
  # The short flags of k3s.
  inherit (known) short;
in
rec {
  render =
    isServer: settings:
    lib.concatLists (
      lib.mapAttrsToList flag (lib.filterAttrs (name: _: isServer || builtins.elem name agent) settings)
    );

  # The name of an argument's setting in the configuration file; empty if the argument is a value. k3s accepts one or two dashes
  # before any flag.
  nameOf =
    argument:
    let
      name = lib.removePrefix "-" (lib.removePrefix "-" (builtins.head (lib.splitString "=" argument)));
    in
    lib.optionalString (lib.hasPrefix "-" argument) (short.${name} or name);

  # The value of a server's flag: from the user's arguments, which come last, or else from the settings. A
  # value follows `=`, or is the next argument.
  valueOf =
    cluster: settings: name:
    let
      arguments = cluster.extraArgs.control-plane;
      positions = builtins.filter (at: nameOf (builtins.elemAt arguments at) == name) (
        lib.range 0 (builtins.length arguments - 1)
      );
      at = lib.last positions;
      behind = builtins.match "[^=]*=(.*)" (builtins.elemAt arguments at);
      next = lib.optionals (at + 1 < builtins.length arguments) [ (builtins.elemAt arguments (at + 1)) ];
    in
    if positions == [ ] then
      settings.${name} or null
    else if behind != null then
      lib.head behind
    else if next == [ ] || lib.hasPrefix "-" (lib.head next) then
      true
    else
      lib.head next;

  # Settings that are fixed for the life of a cluster. Wherever the user wrote them, their values are also in the dedicated keys of
  # the nix8s configuration.
  kept = [
    "cluster-cidr"
    "cluster-domain"
    "service-cidr"
  ];

  # Removes the `kept` flags and their values from a list of arguments.
  withoutKept =
    arguments:
    (builtins.foldl'
      (
        { left, isValue }:
        argument:
        let
          isGone = builtins.elem (nameOf argument) kept;
        in
        {
          left = left ++ lib.optional (!isGone && !(isValue && !lib.hasPrefix "-" argument)) argument;
          isValue = isGone && !lib.hasInfix "=" argument;
        }
      )
      {
        left = [ ];
        isValue = false;
      }
      arguments
    ).left;

  # Flags with which the packets of pods may leave from another address than the machine's `ip`.
  addresses = [
    "flannel-external-ip"
    "flannel-iface"
    "node-external-ip"
    "node-ip"
    "vpn-auth-file"
  ];

  # Repeatable flags that nix8s sets itself. The user's values are added instead of replacing those of nix8s: a certificate without
  # the VIP, for example, would not work. For other flags the last value wins.
  added = [
    "disable"
    "kube-apiserver-arg"
    "kube-controller-manager-arg"
    "kube-scheduler-arg"
    "kubelet-arg"
    "tls-san"
  ];

  # The Rust code reads the same lists. `refused` has the forbidden flags, each with the key to use instead. `fromServers` has the
  # server flags that an agent fetches when it starts (pkg/agent/config/config.go).
  inherit (known) refused fromServers;
}
