# Converts `cozystack.disko` of cozystack-bootstrap to `install`, or a custom layout to `disko`.
{ lib }:
let
  # Copies each setting in `moves` from its old path to its new path.
  moved =
    moves: from:
    builtins.foldl' (
      to: move:
      if lib.hasAttrByPath move.from from && lib.getAttrFromPath move.from from != null then
        lib.recursiveUpdate to (lib.setAttrByPath move.to (lib.getAttrFromPath move.from from))
      else
        to
    ) { } moves;
  move = from: to: {
    from = lib.splitString "." from;
    to = lib.splitString "." to;
  };
  same = path: move path path;

  inDisko = [
    (move "enable" "install.enable")
    (move "profile" "install.profile")
    (move "disks" "install.disks")
    (move "partitions.boot" "install.bootSize")
    (move "encryption" "install.encryption")
    (move "filesystems.root.type" "install.filesystem.type")
  ];

  disko =
    configured:
    if configured ? rawConfig then
      { disko.devices = configured.rawConfig; }
    else
      let
        laid = moved inDisko configured;
        root = configured.partitions.root or null;
        options = configured.filesystems.root.options or null;
        isZfs = (laid.install.filesystem.type or null) == "zfs";
        install =
          (
            if isZfs then
              removeAttrs laid.install [ "filesystem" ] // { profile = "zfs"; }
            else
              laid.install or { }
          )
          // lib.optionalAttrs (root != null) { rootSize = if root == "100%" then "rest" else root; };
        # Linux removed this mount option of XFS in 4.19.
        kept = builtins.filter (
          option:
          !(builtins.elem option [
            "nobarrier"
            "barrier"
          ])
        ) options;
        withOptions = lib.recursiveUpdate install (
          lib.optionalAttrs (options != null && !isZfs) { filesystem.options = kept; }
        );
      in
      lib.optionalAttrs (withOptions != { }) { install = withOptions; };
in
{
  inherit
    moved
    move
    same
    disko
    ;
}
