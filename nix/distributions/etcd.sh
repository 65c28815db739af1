# shellcheck shell=sh
# Functions to query the etcd of this machine. The probe, `nix8s on-node etcdctl` and kubeadm's timer for
# snapshots begin with this text.
#
# That of kubeadm listens on one loopback address, with the IP version of its advertised address (kubeadm,
# phases/etcd/local.go, getEtcdCommand). That of k3s listens on the one with the IP version of its first
# service network, and serves HTTP only on port 2382 (k3s, pkg/etcd/etcd.go, listenClientHTTPURLs), or before
# v1.28.3 on port 2379. That of k0s listens on 127.0.0.1, and its client key is in the parent of the directory
# with its own key (k0s, pkg/component/controller/etcd.go).

# Finds the keys below the root $1, and the address that answers HTTP: $etcd_url.
etcd_find() {
  etcd_keys=$1/var/lib/rancher/k3s/server/tls/etcd etcd_ca=server-ca etcd_client=client etcd_ports='2382 2379'
  if [ ! -r "$etcd_keys/$etcd_ca.crt" ]; then
    etcd_keys=$1/etc/kubernetes/pki/etcd etcd_ca=ca etcd_client=healthcheck-client etcd_ports=2379
  fi
  if [ ! -r "$etcd_keys/$etcd_ca.crt" ]; then
    etcd_keys=$1/var/lib/k0s/pki/etcd etcd_client=../apiserver-etcd-client
  fi
  [ -r "$etcd_keys/$etcd_ca.crt" ] || return 1
  for etcd_port in $etcd_ports; do
    # IPv6 addresses need brackets.
    for etcd_host in 127.0.0.1 '[::1]'; do
      etcd_url=https://$etcd_host:$etcd_port
      etcd_curl "$etcd_url/version" >/dev/null 2>&1 && return
      # It is listening and does not answer: it has no majority.
      [ $? != 28 ] || return 1
    done
  done
  return 1
}

# curl with these keys. No proxy of the machine leads to its own etcd, or to other members.
etcd_curl() {
  curl --noproxy '*' --globoff --silent --show-error --fail --max-time 3 --cacert "$etcd_keys/$etcd_ca.crt" \
    --cert "$etcd_keys/$etcd_client.crt" --key "$etcd_keys/$etcd_client.key" "$@"
}

# etcdctl with these keys. The HTTP port of k3s accepts no other requests.
etcd_ctl() {
  etcdctl --endpoints="${etcd_url%:*}:2379" --cacert="$etcd_keys/$etcd_ca.crt" --cert="$etcd_keys/$etcd_client.crt" \
    --key="$etcd_keys/$etcd_client.key" "$@"
}
