#!/bin/sh
# Puts a system's files where systemd and users expect them. Starts and stops nothing.
out=@out@
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
status=0
touch /etc/NIXOS
ln -sfn "$out/etc/os-release" /etc/os-release
rm -f /etc/is-nixos-installer
cp "$out/etc/hostname" /etc/hostname
mkdir -p /etc/systemd/system/multi-user.target.wants /var/lib/toy
# Removes the units of the previous system that the new system does not have.
for link in /etc/systemd/system/*; do
  case $(readlink "$link" || true) in
    /nix/store/*)
      name=${link##*/}
      if [ ! -e "$out/etc/units/$name" ]; then rm "$link" "/etc/systemd/system/multi-user.target.wants/$name"; fi
      ;;
  esac
done
for unit in "$out"/etc/units/*; do
  [ -e "$unit" ] || continue
  name=${unit##*/}
  ln -sfn "$(readlink -f "$unit")" "/etc/systemd/system/$name"
  # A unit without WantedBy is started by the units that need it.
  if grep -q '^WantedBy=' "$unit"; then ln -sfn "../$name" "/etc/systemd/system/multi-user.target.wants/$name"; fi
done
# Files that Kubernetes and its host need.
for file in crictl.yaml k0s/k0s.yaml nix8s/k0s-registration nix8s/k3s-registration.yaml tmpfiles.d/nix8s.conf sysctl.d/60-nixos.conf; do
  if [ -e "$out/etc/$file" ]; then
    mkdir -p "$(dirname "/etc/$file")"
    ln -sfn "$out/etc/$file" "/etc/$file"
  else
    rm -f "/etc/$file"
  fi
done
if [ -e /etc/tmpfiles.d/nix8s.conf ]; then systemd-tmpfiles --create /etc/tmpfiles.d/nix8s.conf; fi
if [ -e /etc/sysctl.d/60-nixos.conf ]; then sysctl --quiet --ignore --load /etc/sysctl.d/60-nixos.conf || true; fi
for program in "$out"/sw/bin/*; do
  if [ -e "$program" ]; then ln -sfn "/run/current-system/sw/bin/${program##*/}" /usr/local/bin/; fi
done
/bin/sh -eu "$out/activation" || status=2
# The last step of an activation.
ln -sfn "$out" /run/current-system
exit "$status"
