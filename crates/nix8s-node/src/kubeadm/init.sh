# Initialises a cluster, and then prevents its etcd from ever starting a new cluster: init.sh ARGUMENT...
#
# Do not put variables in braces: this script is an argument of a unit, so systemd would expand them.
# shellcheck shell=sh
set -eu
kubeadm "$@"
manifest=/etc/kubernetes/manifests/etcd.yaml
# There is no manifest if etcd is external.
[ -e $manifest ] || exit 0
! grep -q -- --initial-cluster-state= $manifest || exit 0

# The kubelet would wait for an API server that waits for etcd: restore/kubeadm.rs, end_pod.
trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
sed -i 's/^\( *\)- etcd$/&\n\1- --initial-cluster-state=existing/' $manifest
pkill -KILL -x kube-apiserver || true
pkill -TERM -x etcd || true
while pgrep -x etcd >/dev/null; do sleep 0.2; done
systemctl start kubelet.service
# If the API takes longer, nix8s goes on waiting for it.
left=120
until kubectl --kubeconfig=/etc/kubernetes/admin.conf --request-timeout=5s get --raw /readyz >/dev/null 2>&1 || [ $left = 0 ]; do
  left=$((left - 1))
  sleep 1
done
