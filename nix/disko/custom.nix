# The user's own layout under `disko`. A disk with only a device has its layout in one of the user's modules.
{ lib, config, ... }:
let
  inherit (import ../lib/priority.nix { inherit lib; }) preferred;
  layout = if config.nix8s.disko == null then { } else config.nix8s.disko;
  yield =
    _: disk:
    if builtins.attrNames disk == [ "device" ] then { device = preferred disk.device; } else disk;
in
{
  disko =
    layout
    // lib.optionalAttrs (layout ? devices.disk) {
      devices = layout.devices // {
        disk = lib.mapAttrs yield layout.devices.disk;
      };
    };
}
