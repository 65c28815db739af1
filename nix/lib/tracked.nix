# Evaluates systems, and reports which settings each system has read. Nix is lazy, so a system cannot depend on a setting that it
# has not read, and nix8s reuses the system until one of the reported settings changes. The reports are traces, because a trace is
# the only effect that reading a value can have. crates/nix8s-core/src/tool/nix/tracked.rs parses them.
{
  # The resolved fleet, with this Kubernetes version in this cluster.
  resolve,
  # The result for a machine, from the module arguments `fleet`, `cluster` and `node`.
  describe,
}:
let
  escape = builtins.replaceStrings [ "~" "/" ] [ "~0" "~1" ];
  # Without this limit, a module that lists the members would cause a report for each setting of each member.
  readAsWhole = [
    "/cluster/machines"
    "/fleet/clusters"
    "/fleet/document/clusters"
  ];
  # `pointer` is a JSON pointer to the value.
  track =
    machine: pointer: value:
    let
      report = kind: builtins.trace "nix8s-read ${machine} ${builtins.toJSON "${kind}${pointer}"}";
    in
    if builtins.isAttrs value && !(builtins.elem pointer readAsWhole) then
      report "keys" (builtins.mapAttrs (key: track machine "${pointer}/${escape key}") value)
    else
      report "value" value;
in
{
  inherit resolve;

  # No value refers to a finished system, so its memory is free for the next machine.
  evaluate =
    name: version: machines:
    let
      fleet = resolve name version;
      cluster = fleet.clusters.${name};
      evaluate =
        machine:
        describe (
          builtins.mapAttrs (argument: track machine "/${argument}") {
            inherit fleet cluster;
            node = cluster.machines.${machine};
          }
        );
    in
    map (
      machine: builtins.trace "nix8s-system ${machine} ${builtins.toJSON (evaluate machine)}" null
    ) machines;
}
