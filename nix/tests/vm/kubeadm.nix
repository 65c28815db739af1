# A worker joins a control plane of kubeadm. The nodes do not become Ready, because a pod network needs a registry.
settings:
{
  lib,
  pkgs,
  describeCluster,
  ...
}:
let
  inherit
    (describeCluster {
      names = [
        "cp"
        "worker"
      ];
      settings = {
        distribution = "kubeadm";
        version = lib.versions.majorMinor pkgs.kubernetes.version;
      }
      // settings;
    })
    machines
    ;

  # A Nix build cannot pull images. One image can replace those of all static pods, because each pod names its program.
  offline =
    {
      lib,
      config,
      pkgs,
      ...
    }:
    let
      kubernetes = config.nix8s.kubeadm.package;
    in
    {
      environment.etc."kubernetes.tar".source = pkgs.dockerTools.buildImage {
        name = "localhost/kubernetes";
        tag = "test";
        # ctr imports only uncompressed archives.
        compressor = "none";
        config = {
          Entrypoint = [ "${lib.getOutput "pause" kubernetes}/bin/pause" ];
          Env = [ "PATH=${kubernetes}/bin:${pkgs.etcd}/bin" ];
        };
      };
    };
in
{
  name = "nix8s-kubeadm";
  imports = [ machines ];
  defaults = offline;

  testScript = ''
    start_all()
    cp.wait_for_file("/etc/kubernetes/kubeadm.yaml")
    images = cp.succeed("kubeadm config images list --config /etc/kubernetes/kubeadm.yaml").split()
    for member in [cp, worker]:
        member.wait_for_unit("multi-user.target")
        member.wait_for_unit("containerd.service")
        member.succeed("ctr --namespace k8s.io images import /etc/kubernetes.tar")
        member.succeed("ctr --namespace k8s.io images tag localhost/kubernetes:test " + " ".join(images))

    cp.succeed("kubeadm init --config /etc/kubernetes/kubeadm.yaml --skip-phases addon")
    worker.succeed(cp.succeed("kubeadm token create --print-join-command"))
    for member in [cp, worker]:
        member.wait_for_unit("kubelet.service")
    cp.wait_until_succeeds("kubectl --kubeconfig /etc/kubernetes/admin.conf get nodes cp worker")
  '';
}
