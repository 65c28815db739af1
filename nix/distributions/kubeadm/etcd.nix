# The etcd version that kubeadm starts, and whether etcd may be upgraded to the next minor release.
#
# Kubernetes 1.34 includes etcd 3.6, which reads its members from another place than 3.5: some removed members
# reappear, and voters become learners again, unless every member has run 3.5.26 or later before
# (https://etcd.io/blog/2025/zombie_members_upgrade). No kubeadm before 1.34 uses that version by default.
{
  lib,
  config,
  pkgs,
  node,
  ...
}:
let
  inherit (config.nix8s.kubeadm) documents package;
  cluster = documents.ClusterConfiguration;
  etcd = cluster.etcd.local or { };
  # A custom image repository may not have this version.
  isOwn =
    cluster ? imageRepository || etcd ? imageRepository || etcd ? imageTag || cluster.etcd ? external;
  isBefore = lib.versionOlder package.version "1.34";
  # This image has been in the registry since https://github.com/kubernetes/k8s.io/pull/9119.
  image = "registry.k8s.io/etcd:3.5.27-0";

  # kubeadm applies these patches to the static pods that it writes.
  patches = pkgs.writeTextDir "etcd.json" (
    builtins.toJSON {
      spec.containers = [
        {
          name = "etcd";
          inherit image;
        }
      ];
    }
  );

  programs = lib.makeBinPath [
    pkgs.cri-tools
    pkgs.etcd
    pkgs.gnused
    pkgs.jq
  ];
  begins =
    if isBefore then
      # The image is pulled while the old etcd is still running. If the image is not available, the upgrade to 1.34 reports what to
      # do.
      "if crictl inspecti --quiet ${image} >/dev/null 2>&1 || crictl pull ${image} >&2; then more=--patches=${patches}; fi"
    else
      "IMAGE=${image} ${pkgs.runtimeShell} ${./etcd/goes-on.sh} || exit";
  # A wrapper around kubeadm. Both nix8s and users upgrade with the kubeadm of the next system.
  kubeadm = pkgs.writeShellScriptBin "kubeadm" ''
    more=
    case "''${1-} ''${2-}" in
      "upgrade apply" | "upgrade node")
        if [ -e /etc/kubernetes/manifests/etcd.yaml ]; then
          PATH=${programs}:$PATH
          ${begins}
        fi
        ;;
    esac
    exec ${package}/bin/kubeadm "$@" ''${more:+"$more"}
  '';
in
{
  config = lib.mkIf (node.role == "control-plane" && !isOwn) {
    nix8s.kubeadm.documents = lib.mkIf isBefore {
      InitConfiguration.patches.directory = lib.mkDefault "${patches}";
      JoinConfiguration.patches.directory = lib.mkDefault "${patches}";
    };
    nix8s.images.names = lib.optional isBefore image;
    environment.systemPackages = [ (lib.hiPrio kubeadm) ];
  };
}
