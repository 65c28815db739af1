# The tests in virtual machines evaluate; running them needs KVM.
{
  lib,
  t,
  nixpkgs,
  disko,
  ...
}:
let
  tests = import ../vm {
    inherit nixpkgs disko;
    system = "x86_64-linux";
  };
  failed = node: map (a: a.message) (builtins.filter (a: !a.assertion) node.assertions);
  check =
    test:
    lib.findFirst (found: found != null) null (
      [
        (t.holds "has no derivation" (test.drvPath != ""))
        (t.contains test.script "wait_for_unit")
      ]
      ++ lib.concatMap (node: [
        (t.equal (failed node) [ ])
        (t.holds "a machine has no system" (node.system.build.toplevel.drvPath != ""))
      ]) (builtins.attrValues test.nodes)
    );
in
lib.mapAttrs' (name: test: lib.nameValuePair "in virtual machines: ${name}" (check test)) tests
