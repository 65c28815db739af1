# Every option has an example with the right type.
{ lib, t, ... }:
let
  first = checks: lib.findFirst (check: check != null) null checks;
  examples = import ../../options/examples.nix { inherit lib; };

  # Options that do not contain others.
  leaves =
    options:
    let
      all = builtins.filter (option: !option.internal && option.visible) (
        lib.optionAttrSetToDocList options
      );
      above =
        option:
        let
          parts = lib.splitString "." option.name;
        in
        map (count: lib.concatStringsSep "." (lib.take count parts)) (
          lib.range 1 (builtins.length parts - 1)
        );
      parents = lib.genAttrs (lib.concatMap above all) (_: null);
    in
    builtins.filter (option: !(parents ? ${option.name})) all;

  document = leaves { inherit ((lib.evalModules { modules = [ ../../options ]; }).options) nix8s; };
  machine = leaves {
    inherit ((t.nix8s.fromDocument (t.document { }) { }).nixosConfigurations.c-m.options) nix8s;
  };
  without =
    options:
    map (option: option.name) (
      builtins.filter (option: !(option ? example) && !option.readOnly) options
    );
  of =
    name: (lib.findFirst (option: option.name == "nix8s.${name}") null document).example.text or null;
  keys = map (option: lib.last (lib.splitString "." option.name)) document;
in
{
  "options/each of the document's has an example" = first [
    (t.holds "there are hundreds" (builtins.length document > 400))
    (t.equal (without document) [ ])
  ];
  "options/each of a machine's has an example" = t.equal (without machine) [ ];
  "options/examples are the schema's own, where it has some" = first (
    lib.mapAttrsToList (name: wanted: t.equal (of name) wanted) {
      "nodes.<name>.install.swapSize" = ''"16G"'';
      "nodes.<name>.install.profile" = ''"lvm"'';
      "nodes.<name>.install.disks.data" = ''
        [
          "/dev/disk/by-id/nvme-…"
        ]'';
      "nodes.<name>.extensions.gpu.enable" = "true";
      "clusters.<name>.version" = ''"1.34"'';
      "clusters.<name>.ha.port" = "8443";
      "clusters.<name>.network.serviceCidr" = ''"10.43.0.0/16"'';
      "nodes.<name>.kubernetes.taints" = ''
        [
          "key=value:NoSchedule"
        ]'';
    }
  );
  "options/no example is of a key that is not there" = t.equal (lib.subtractLists keys (
    lib.concatMap builtins.attrNames ([ examples.better ] ++ examples.otherwise)
  )) [ ];
}
