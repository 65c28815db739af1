#!/usr/bin/env bash
# dist.sh [PROGRAM]: packages a release for this computer's architecture in target/dist: an archive (.tar.gz),
# a Debian package (.deb) and a container image (for `podman load` or `docker load`), each with the static
# program, and their checksums. With docker or podman, also the operator's image, which has Nix, git and ssh too.
#
# PROGRAM is an existing static PREFIX/bin/nix8s, whose programs for machines are packaged too. Without it, all are built.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
program=${1-}
if [ -z "$program" ]; then
  scripts/static.sh target/static
  program=target/static/bin/nix8s
fi
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n1)
machine=$(uname -m)
case $machine in
  x86_64) architecture=amd64 ;;
  aarch64) architecture=arm64 ;;
  *) architecture=$machine ;;
esac
# The same commit gives the same files, regardless of the time; only the operator's image has Debian's packages of the day.
time=$(git log -1 --format=%ct 2>/dev/null || echo 0)
out=$PWD/target/dist
rm -rf "$out"
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# pack DIRECTORY: packs the content of a directory, with paths relative to it
pack() {
  (cd "$2" && tar --create --sort=name --mtime="@$time" --owner=0 --group=0 --numeric-owner --file "$1" -- *)
}

tree=$work/tree
install -D -m 755 "$program" "$tree/bin/nix8s"
bin=$(dirname "$program")
[ ! -e "$bin/nix8s-node" ] || install -m 755 "$bin/nix8s-node" "$tree/bin/"
[ ! -d "$bin/../libexec/nix8s" ] || install -D -m 755 --target-directory "$tree/libexec/nix8s" "$bin"/../libexec/nix8s/*
programs=$work/programs
cp -r "$tree" "$programs"
# Runs nix8s without the user's files.
nix8s() { env --ignore-environment HOME="$work" "$tree/bin/nix8s" "$@"; }
scripts/share.sh "$tree"
mkdir -p "$tree/share/doc/nix8s"
cp README.md CHANGELOG.md LICENSE "$tree/share/doc/nix8s/"

# The archive: one directory, to unpack into /usr/local with --strip-components=1.
name=nix8s-$version-$machine-linux
mkdir "$work/archive"
cp -r "$tree" "$work/archive/$name"
pack "$work/archive.tar" "$work/archive"
gzip --no-name --stdout "$work/archive.tar" >"$out/$name.tar.gz"

# The Debian package: an ar archive of metadata and content (deb(5)).
mkdir -p "$work/data" "$work/control"
cp -r "$tree" "$work/data/usr"
cp LICENSE "$work/data/usr/share/doc/nix8s/copyright"
find "$work/data/usr/share/man" -name '*.1' -exec gzip --no-name {} +
cat >"$work/control/control" <<CONTROL
Package: nix8s
Version: $version
Architecture: $architecture
Maintainer: The nix8s authors
Installed-Size: $(du --summarize --apparent-size --block-size=1024 "$work/data" | cut -f1)
Recommends: openssh-client, curl, ca-certificates, git
Suggests: nix-bin (>= 2.19)
Section: admin
Priority: optional
Description: Kubernetes on NixOS, from bare machines, from one declaration
CONTROL
printf '2.0\n' >"$work/debian-binary"
for part in control data; do
  pack "$work/$part.tar" "$work/$part"
  gzip --no-name "$work/$part.tar"
done
(cd "$work" && ar rcD nix8s.deb debian-binary control.tar.gz data.tar.gz)
cp "$work/nix8s.deb" "$out/nix8s_${version}_$architecture.deb"

# The image: only the programs, in the format of `docker save`.
mkdir -p "$work/layer/tmp" "$work/image"
chmod 1777 "$work/layer/tmp"
cp -r "$programs"/* "$work/layer/"
pack "$work/image/layer.tar" "$work/layer"
layer=$(sha256sum "$work/image/layer.tar" | cut -d' ' -f1)
cat >"$work/image/config.json" <<CONFIG
{"architecture":"$architecture","os":"linux","created":"$(date --utc --date="@$time" +%Y-%m-%dT%H:%M:%SZ)",
"config":{"Entrypoint":["/bin/nix8s"],"Env":["HOME=/tmp"],"User":"65532:65532","WorkingDir":"/tmp"},
"rootfs":{"type":"layers","diff_ids":["sha256:$layer"]},"history":[{"created_by":"nix8s $version"}]}
CONFIG
cat >"$work/image/manifest.json" <<MANIFEST
[{"Config":"config.json","RepoTags":["nix8s:$version"],"Layers":["layer.tar"]}]
MANIFEST
pack "$out/nix8s-$version-$architecture-image.tar" "$work/image"

# What is packaged does the main job.
mkdir "$work/try"
(cd "$work/try" && nix8s init >/dev/null && nix8s apply --simulate --yes --quiet --state-dir "$work/state")

if builder=$(command -v docker || command -v podman) && "$builder" info >/dev/null; then
  mkdir -p "$work/context/target"
  cp -r "$programs" "$work/context/target/static"
  install -D --target-directory "$work/context/scripts/operator" scripts/operator/{helm,nixos-anywhere}
  "$builder" build --file scripts/operator/Containerfile --tag "localhost/nix8s-operator:$version" "$work/context"
  "$builder" save --output "$out/nix8s-operator-$version-$architecture-image.tar" "localhost/nix8s-operator:$version"
else
  echo "SKIPPED the operator's image: it needs docker or podman" >&2
fi

(cd "$out" && sha256sum -- * >SHA256SUMS)
ls -l "$out"
