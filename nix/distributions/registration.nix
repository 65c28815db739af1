# The taints with which a machine registers its Node, and for k0s also the labels. k3s and kubeadm get the labels from
# nix8s when the machine joins (`NodeMeta::list_registration_labels`). Later changes are made to the Node itself.
{ lib }:
let
  # The only labels in the Kubernetes namespaces that a kubelet may set. With any other such label, the kubelet does not start.
  own = [
    "kubernetes.io/arch"
    "kubernetes.io/hostname"
    "kubernetes.io/os"
    "node.kubernetes.io/instance-type"
    "topology.kubernetes.io/region"
    "topology.kubernetes.io/zone"
  ];
  namespaceOf =
    key: lib.optionalString (lib.hasInfix "/" key) (builtins.head (lib.splitString "/" key));
  within = namespace: domain: namespace == domain || lib.hasSuffix ".${domain}" namespace;
  isAllowed =
    key:
    let
      namespace = namespaceOf key;
    in
    builtins.elem key own
    || within namespace "kubelet.kubernetes.io"
    || within namespace "node.kubernetes.io"
    || !(within namespace "kubernetes.io" || within namespace "k8s.io");
in
node: {
  # key=value
  labels = lib.mapAttrsToList (key: value: "${key}=${value}") (
    lib.filterAttrs (key: _: isAllowed key) node.kubernetes.labels
  );
  # key=value:Effect
  taints = if node.kubernetes.taints == null then [ ] else node.kubernetes.taints;
}
