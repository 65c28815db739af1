# The Kubernetes services of a NixOS machine as text: units, their scripts, and the files that they refer to.
# The lab's hosts run the same. Store paths and values of single machines are replaced by words between @
# signs, which the lab fills in.
{ lib }:
let
  programs = [
    "k0s"
    "k3s"
    "kubelet"
    "containerd"
  ];
  # The lab has its own versions of these.
  elsewhere = [
    "nix8s-identity"
    "nix8s-membership"
    "nix8s-reconfigure"
    "nix8s-switch"
  ];
  isManaged =
    name:
    !(builtins.elem name elsewhere) && (builtins.elem name programs || lib.hasPrefix "nix8s-" name);

  # Contents of files in the store, by name. They are known without building them.
  files =
    config:
    lib.optionalAttrs (config.services.k3s.enable or false) {
      k3s-kubelet-config = builtins.toJSON {
        apiVersion = "kubelet.config.k8s.io/v1beta1";
        kind = "KubeletConfiguration";
        inherit (config.services.k3s.gracefulNodeShutdown)
          shutdownGracePeriod
          shutdownGracePeriodCriticalPods
          ;
      };
    }
    // lib.optionalAttrs config.virtualisation.containerd.enable {
      "containerd-config-checked.toml" = toml [ ] config.virtualisation.containerd.settings;
      "runtime-class.json" = builtins.toJSON {
        apiVersion = "node.k8s.io/v1";
        kind = "RuntimeClass";
        metadata.name = "nvidia";
        handler = "nvidia";
      };
    }
    // config.nix8s.kubeadm.files or { };
  toml =
    path: settings:
    let
      isTable = _: builtins.isAttrs;
      lines = lib.mapAttrsToList (name: value: "${name} = ${builtins.toJSON value}") (
        lib.filterAttrs (name: value: !(isTable name value)) settings
      );
      heading = "[${lib.concatMapStringsSep "." builtins.toJSON path}]\n";
      tables = lib.mapAttrsToList (name: toml (path ++ [ name ])) (lib.filterAttrs isTable settings);
    in
    lib.optionalString (lines != [ ]) (lib.optionalString (path != [ ]) heading + lib.concatLines lines)
    + lib.concatStrings tables;

  # The placeholder for a store path.
  place =
    part:
    let
      name = builtins.elemAt part 0;
      below = builtins.elemAt part 1;
      before = builtins.match "(.*)-pre-start" name;
      script = builtins.match "(.*)-start" name;
    in
    if lib.hasPrefix "nix8s-k0s" name then
      "@script ${name}@"
    else if before != null then
      "@script ${lib.head before} before@"
    else if script != null then
      "@script ${lib.head script}@"
    else if name == "nix8s.conf" then
      "@folder nix8s.conf@${toString below}"
    else if below == null then
      "@file ${name}@"
    else if lib.hasInfix "cni-plugins" name then
      "@plugins@${lib.removePrefix "/bin" below}"
    else if lib.hasPrefix "/bin/" below then
      "@programs@${lib.removePrefix "/bin" below}"
    else
      throw "the lab has nothing for ${name}${below}";
  filled =
    text:
    lib.concatMapStrings (part: if builtins.isList part then place part else part) (
      builtins.split "/nix/store/[0-9a-z]{32}-([^/; \"\n]+)(/[^; \n\"]*)?" (
        builtins.unsafeDiscardStringContext text
      )
    );
  isSaid =
    line:
    !(lib.any (start: lib.hasPrefix start line) [
      "Environment=\"LOCALE_ARCHIVE="
      "Environment=\"TZDIR="
      "X-Restart-Triggers="
    ])
    && builtins.match "ExecStartPre=.*-activate-k3s-content" line == null;
  # On the lab's hosts all programs are in the same directories.
  line =
    given: if lib.hasPrefix "Environment=\"PATH=" given then "Environment=\"PATH=@path@\"" else given;
  unit =
    text:
    filled (
      lib.concatMapStrings (given: line given + "\n") (
        builtins.filter isSaid (lib.splitString "\n" (lib.trim text))
      )
    );

  # Replaces values that depend on the machine or on the version.
  general =
    config: node:
    let
      # Distinguishes a new kubelet in the system from the running one.
      mark = builtins.match ".*echo ([0-9a-f]{16}) >/run/nix8s/kubelet.*" (
        lib.replaceStrings [ "\n" ] [ " " ] (config.systemd.services.kubelet.preStart or "")
      );
    in
    lib.replaceStrings
      (
        [
          node.name
          node.ip
          "1.35.12"
          "1.35"
          "-lt 35"
        ]
        ++ lib.optionals (mark != null) mark
      )
      (
        [
          "@name@"
          "@address@"
          "@version@"
          "1.@minor@"
          "-lt @minor@"
        ]
        ++ lib.optional (mark != null) "@version@"
      );
  of =
    configuration:
    let
      inherit (configuration) config;
      inherit (configuration._module.specialArgs) node;
      services = lib.filterAttrs (name: _: isManaged name) config.systemd.services;
      named = prefix: lib.mapAttrs' (name: lib.nameValuePair "${prefix}${name}");
    in
    lib.mapAttrs (_: general config node) (
      named "units/" (
        lib.mapAttrs (_: unit': unit unit'.text) (
          lib.filterAttrs (name: _: isManaged (lib.head (lib.splitString "." name))) config.systemd.units
        )
      )
      // named "scripts/" (
        lib.mapAttrs (_: service: filled service.script) (lib.filterAttrs (_: s: s.script != "") services)
      )
      // lib.mapAttrs' (
        name: service: lib.nameValuePair "scripts/${name} before" (filled service.preStart)
      ) (lib.filterAttrs (_: s: s.preStart != "") services)
      // named "scripts/" (
        lib.optionalAttrs (services ? k0s) {
          nix8s-k0s = builtins.readFile ../distributions/k0s/start.sh;
          nix8s-k0s-has-joined = builtins.readFile ../distributions/k0s/joined.sh;
        }
      )
      // named "files/" (files config)
      // named "etc/" (
        lib.mapAttrs (_: file: file.text) (
          lib.filterAttrs (
            name: _:
            builtins.elem name [
              "crictl.yaml"
              "k0s/k0s.yaml"
              "nix8s/k0s-registration"
              "nix8s/k3s-registration.yaml"
            ]
          ) config.environment.etc
        )
        // lib.optionalAttrs (services ? k0s) {
          "programs/nix8s-clean-k0s" =
            "#!/bin/bash\n" + import ../distributions/k0s/clean.nix { inherit lib; };
        }
        // {
          "tmpfiles.d/nix8s.conf" = lib.concatLines (
            lib.concatLists (
              lib.mapAttrsToList (
                path: lib.mapAttrsToList (type: rule: "${type} ${path} ${rule.mode} - - - ${rule.argument}")
              ) config.systemd.tmpfiles.settings.nix8s
            )
          );
          # The other settings belong to the computer that runs the lab.
          "sysctl.d/60-nixos.conf" = lib.concatLines (
            lib.mapAttrsToList (name: value: "${name} = ${if value == false then "0" else toString value}") (
              lib.filterAttrs (name: value: lib.hasPrefix "net." name && value != null) config.boot.kernel.sysctl
            )
          );
        }
      )
    );
in
configurations:
let
  trimmed =
    text:
    lib.concatMapStringsSep "\n" (lib.trimWith { end = true; }) (lib.splitString "\n" (lib.trim text));
in
lib.concatLines (
  lib.concatLists (
    lib.mapAttrsToList (
      role: configuration:
      lib.mapAttrsToList (name: text: "==> ${role}/${name} <==\n${trimmed text}") (of configuration)
    ) configurations
  )
)
