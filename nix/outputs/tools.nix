# The program and its wrappers: packages, apps with the names of earlier tools, and a shell.
{ nix8sLib, package }:
{
  config,
  lib,
  options,
  self,
  ...
}:
let
  cfg = config.nix8s;
  fleet = import ./names.nix { inherit lib; } options.nix8s.definitions;
in
{
  perSystem =
    {
      lib,
      pkgs,
      system,
      ...
    }:
    let
      nix8s = package system;
      # JSON is YAML, too.
      config-yaml = pkgs.writeText "nix8s.yaml" (
        builtins.toJSON (
          import ../lib/without-credentials.nix { inherit lib; } (nix8sLib.plain cfg.document)
        )
      );
    in
    {
      # Not named `nix8s`, because `nix eval .#nix8s` would then return this package instead of the
      # configuration.
      packages = {
        default = lib.mkDefault nix8s;
        inherit config-yaml;
      };
      # Only nix8s itself can fully validate the configuration.
      checks.nix8s-validate = pkgs.runCommand "nix8s-validate" { } ''
        cd ${self}
        HOME=$TMPDIR ${lib.getExe nix8s} --config - validate < ${config-yaml} > $out
      '';
      apps = import ./apps.nix {
        inherit
          lib
          pkgs
          nix8s
          fleet
          ;
      };
      devShells.default = lib.mkDefault (
        pkgs.mkShell {
          # The user's own shell and OpenSSH stay, because they fit the user's configuration.
          packages = [
            nix8s
          ]
          ++ lib.subtractLists [ pkgs.bash pkgs.openssh ] (import ../lib/operator-programs.nix pkgs);
        }
      );
    };
}
