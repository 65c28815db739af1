# The system of one machine.
{ system, name, version, machine }:
let
  # The options of a machine in `fleet.json`.
  defaults = {
    release = "26.05";
    kernel = "6.12";
    kernelParameters = "";
    # Systemd units by name, each started by the system.
    units = { };
    # A shell script that runs when the system is activated.
    activation = "";
    # The exit status of switch-to-configuration, or "hang".
    exit = "0";
    # What must not change while the system is running, by name.
    inhibitors = { };
    # Whether the system boots.
    starts = true;
    # Whether it is the system of another tool, without the files of nix8s.
    foreign = false;
    # Its Kubernetes: { distribution = "k3s"; role = "control-plane"; address = "10.80.0.11"; }
    kubernetes = null;
    # Additional programs in the system, from `programs/`.
    programs = [ ];
    # The size of a file with random bytes that all systems of a release share.
    sharedBytes = 0;
  };
  unknown = builtins.attrNames (builtins.removeAttrs machine (builtins.attrNames defaults));
  wanted = if unknown == [ ] then defaults // machine else throw "${name}: no such settings: ${toString unknown}";

  # Copies a file separately, so that the system does not depend on the other files in the flake.
  file = path: builtins.path { inherit path; name = baseNameOf path; };
  number = builtins.head (builtins.match "v?([0-9.]+).*" version);
  kubernetes =
    if wanted.kubernetes == null then null
    else import ./kubernetes.nix ({ inherit name; version = number; } // wanted.kubernetes);
  kubernetesVersion = if kubernetes == null then null else kubernetes.version;
  build = what: environment: derivation ({
    name = what;
    inherit system;
    builder = "/bin/sh";
    PATH = "/usr/bin:/bin";
  } // environment);
  part = what: content: build what { args = [ "-euc" "echo \"$content\" > $out" ]; inherit content; };
  digest = value: builtins.substring 0 16 (builtins.hashString "sha256" (builtins.toJSON value));

  kernel = part "linux-${wanted.kernel}" wanted.kernel;
  initrd = part "initrd-linux-${wanted.kernel}" wanted.kernel;
  unit = name: text: builtins.toFile name text;
  ours = if wanted.foreign then { } else { "nix8s-switch.service" = builtins.readFile ./nix8s-switch.service; };
  units = builtins.mapAttrs unit (wanted.units // (if kubernetes == null then { } else kubernetes.units) // ours);

  parts = {
    kernel = digest [ wanted.kernel wanted.kernelParameters ];
    initrd = digest wanted.kernel;
    kubernetes = digest [ wanted.kubernetes kubernetesVersion ];
    disks = digest "";
    network = digest "";
    rest = digest (builtins.removeAttrs wanted [ "kernel" "kernelParameters" "kubernetes" ]);
  };
in
{
  inherit parts;
  version = kubernetesVersion;
  toplevel = build "nixos-system-${name}-${wanted.release}" {
    args = [ "-eu" (file ./build.sh) ];
    inherit kernel initrd;
    shared = if wanted.sharedBytes == 0 then "" else build "shared-${wanted.release}" {
      # The file refers to itself, to a path that machines may have, and to a new path with a content address.
      references = [ (placeholder "out") kernel (builtins.toFile "release" wanted.release) ];
      args = [ "-euc" "{ head -c ${toString wanted.sharedBytes} /dev/urandom; echo $references; } > $out" ];
    };
    # Systems without Kubernetes do not depend on its version.
    kubernetes = if kubernetes == null then "" else number;
    files = if kubernetes == null then "" else kubernetes.files;
    inherit (wanted) release activation exit kernelParameters starts;
    hostname = name;
    inhibitors = builtins.toJSON wanted.inhibitors;
    facts = builtins.toJSON { inherit parts; version = kubernetesVersion; };
    unitNames = builtins.attrNames units;
    unitFiles = builtins.attrValues units;
    programs = map (program: file (./programs + "/${program}")) wanted.programs;
    activate = file ./activate.sh;
    init = file ./init.sh;
    switch = file ./switch-to-configuration.sh;
  };
}
