# Renews kubeadm's certificates, and restarts the programs that use the old certificates: renew.sh NIX8S
#
# Until the script ends, a copy of an old certificate stays at the path that the probe reads first. The copy is in memory, because
# a reboot restarts all programs. Do not put variables in braces: this script is an argument of a unit, so systemd would expand
# them.
# shellcheck shell=sh
set -eu
old=/run/nix8s/renewed.crt
mkdir -p /run/nix8s
[ -e $old ] || cp /etc/kubernetes/pki/apiserver.crt $old
"$1" on-node kubeadm-authorities take
kubeadm certs renew all
"$1" on-node kubeadm-authorities complete

# Ends the processes of static pods, which are the only pods whose UIDs are digests without hyphens. The kubelet restarts
# containers that have ended. The pause container, which holds the network of a pod, uses no certificates.
cd /proc
ended=
for process in [0-9]*; do
  if grep -qsE '[/-]pod[0-9a-f]{32}[./]' "$process/cgroup" && [ "$(cat "$process/comm" 2>/dev/null)" != pause ]; then
    ! kill "$process" 2>/dev/null || ended="$ended $process"
  fi
done
# An API server would wait a minute for clients with open watches.
left=10
for process in $ended; do
  while [ -e "$process" ] && [ $left -gt 0 ]; do
    sleep 1
    left=$((left - 1))
  done
  [ ! -e "$process" ] || kill -KILL "$process" || true
done
rm -f $old /var/lib/nix8s/authorities.json /var/lib/nix8s/former-ca.crt
