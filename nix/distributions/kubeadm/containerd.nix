# The container runtime, with the settings that the kubelet and pod networks need.
{
  lib,
  config,
  cluster,
  ...
}:
let
  inherit (import ../../lib/priority.nix { inherit lib; }) needed preferred;
  socket = "unix:///run/containerd/containerd.sock";
  # The version of the pause image that this kubeadm release expects. With any other version, both images would be pulled.
  pause =
    if lib.versionAtLeast cluster.minor "1.36" then
      "3.10.2"
    else if lib.versionAtLeast cluster.minor "1.34" then
      "3.10.1"
    else if lib.versionAtLeast cluster.minor "1.31" then
      "3.10"
    else
      "3.9";
  repository =
    config.nix8s.kubeadm.documents.ClusterConfiguration.imageRepository or "registry.k8s.io";
in
{
  imports = [ ../cni.nix ];

  virtualisation.containerd = {
    enable = true;
    settings.plugins."io.containerd.grpc.v1.cri" = {
      sandbox_image = preferred "${repository}/pause:${pause}";
      containerd.runtimes.runc = {
        runtime_type = "io.containerd.runc.v2";
        # The kubelet uses the same cgroup driver. With two cgroup managers, a machine can run out of memory.
        options.SystemdCgroup = true;
      };
      # The default of the module is a directory in the store, to which no plugin can be written.
      cni.bin_dir = needed "/opt/cni/bin";
      cni.conf_dir = "/etc/cni/net.d";
    };
  };

  nix8s.images.names = [
    config.virtualisation.containerd.settings.plugins."io.containerd.grpc.v1.cri".sandbox_image
  ];

  environment.etc."crictl.yaml".text = builtins.toJSON {
    runtime-endpoint = socket;
    image-endpoint = socket;
  };
}
