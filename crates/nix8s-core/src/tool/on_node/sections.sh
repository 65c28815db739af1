#!/bin/sh
# The beginning of probe.sh and vitals.sh: functions that print sections of facts, each line of which begins with a space.
# The first argument sets another root than `/`.
exec 2>/dev/null
LC_ALL=C
export LC_ALL
if [ -n "${1-}" ]; then root=$1; else root=; fi

# Each program costs a millisecond or two, and there may be hundreds of machines on one computer, so the shell
# does as much as possible itself.
section() { printf '= %s\n' "$1"; }
lines() { while IFS= read -r line || [ -n "$line" ]; do printf ' %s\n' "$line"; done; }
show() { section "$1" && lines <"$2"; }
# Prints the output of a program as lines. Reading it from a pipe would take one system call per byte.
said() {
  set -f
  IFS='
'
  for line in $1; do printf ' %s\n' "$line"; done
  unset IFS
  set +f
}

print_certificates() {
  # One certificate of each kind that expires separately. The first file exists while a renewal is running
  # (renew.sh).
  for f in run/nix8s/renewed etc/kubernetes/pki/apiserver etc/kubernetes/pki/apiserver-etcd-client \
    etc/kubernetes/pki/etcd/server etc/kubernetes/pki/etcd/peer etc/kubernetes/pki/etcd/healthcheck-client var/lib/rancher/k3s/server/tls/serving-kube-apiserver \
    var/lib/rancher/k3s/agent/client-kubelet var/lib/k0s/pki/server var/lib/k0s/pki/etcd/peer; do
    [ ! -r "$root/$f.crt" ] || show "certificate-${f##*/}" "$root/$f.crt"
  done
  # The CA that signs these certificates.
  for f in etc/kubernetes/pki/ca var/lib/rancher/k3s/server/tls/server-ca var/lib/k0s/pki/ca; do
    [ ! -r "$root/$f.crt" ] || show authority "$root/$f.crt"
  done
  # kubeadm and k0s: the kubelet's client certificate. The same file has the private key, which is not printed.
  f=$root/var/lib/kubelet/pki/kubelet-client-current.pem
  if [ -r "$f" ] && { [ -e "$root/etc/kubernetes/kubelet.conf" ] || [ -e "$root/var/lib/nix8s/k0s" ]; }; then
    section kubelet-certificate
    sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$f" | lines
  fi
}

# Asks the API server on this machine, as nix/ha/ready.nix does.
print_api() {
  tls=$root/var/lib/rancher/k3s/server/tls pki=$root/var/lib/k0s/pki
  if [ -r "$tls/client-admin.crt" ]; then
    set -- --cacert "$tls/server-ca.crt" --cert "$tls/client-admin.crt" --key "$tls/client-admin.key"
  elif [ -r "$pki/admin.crt" ]; then
    set -- --cacert "$pki/ca.crt" --cert "$pki/admin.crt" --key "$pki/admin.key"
  else
    pki=$root/etc/kubernetes/pki
    set -- --cacert "$pki/ca.crt" --cert "$pki/apiserver-kubelet-client.crt" --key "$pki/apiserver-kubelet-client.key"
  fi
  # vitals.sh has a function of that name, and `curl --version` can wait for DNS.
  (unset -f curl && command -v curl) >/dev/null || return
  section api
  curl --noproxy '*' --silent --max-time 3 --output /dev/null --write-out ' %{http_code}\n' "$@" \
    --connect-to kubernetes:6443:127.0.0.1:6443 https://kubernetes:6443/readyz
}
