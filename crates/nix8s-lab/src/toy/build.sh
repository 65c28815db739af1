#!/bin/sh
# Builds a system. All inputs are environment variables.
# shellcheck disable=SC2154,SC2086
mkdir -p "$out/bin" "$out/etc/units" "$out/etc/nix8s" "$out/sw/bin"
ln -s "$kernel" "$out/kernel"
ln -s "$initrd" "$out/initrd"
ln -s "$kernel" "$out/kernel-modules"
if [ -n "$shared" ]; then ln -s "$shared" "$out/shared"; fi
echo "$release" > "$out/nixos-version"
echo "$kernelParameters" > "$out/kernel-params"
echo "$facts" > "$out/etc/nix8s/system.json"
echo "$exit" > "$out/exit"
echo "$inhibitors" > "$out/switch-inhibitors"
echo "$hostname" > "$out/etc/hostname"
printf '%s\n' "$activation" > "$out/activation"
printf 'ID=nixos\nNAME=NixOS\nPRETTY_NAME="NixOS %s"\nVERSION_ID="%s"\n' "$release" "$release" > "$out/etc/os-release"
set -- $unitFiles
for name in $unitNames; do
  ln -s "$1" "$out/etc/units/$name"
  shift
done
for program in $programs; do
  name=${program##*/}
  install -m 755 "$program" "$out/sw/bin/${name#*-}"
done
for name in bootctl nix-env systemctl systemd-run; do ln -s "/usr/bin/$name" "$out/sw/bin/$name"; done
set -- $files
while [ $# -gt 0 ]; do
  mkdir -p "$out/etc/${1%/*}"
  cp "$2" "$out/etc/$1"
  shift 2
done
if [ -d "$out/etc/programs" ]; then
  chmod 755 "$out"/etc/programs/*
  mv "$out"/etc/programs/* "$out/sw/bin/"
fi
if [ -n "$kubernetes" ]; then
  for program in containerd ctr etcd etcdctl etcdutl k0s k3s kubeadm kubectl kubelet; do
    printf '#!/bin/sh\nexec /opt/kubernetes/%s/%s "$@"\n' "$kubernetes" "$program" > "$out/sw/bin/$program"
    chmod 755 "$out/sw/bin/$program"
  done
  ln -s /opt/kubernetes/programs/k3s/k3s-killall.sh "$out/sw/bin/"
fi
for script in activate init; do
  eval "sed \"s#@out@#$out#g\" \"\$$script\"" > "$out/$script"
done
# A system whose kernel panics, or does not find its disk.
if [ -z "$starts" ]; then printf '#!/bin/sh\necho "it does not come up" >&2\nexit 1\n' > "$out/init"; fi
sed "s#@out@#$out#g" "$switch" > "$out/bin/switch-to-configuration"
chmod 755 "$out/activate" "$out/init" "$out/bin/switch-to-configuration"
