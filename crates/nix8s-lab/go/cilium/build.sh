#!/bin/bash
# Builds the programs of Cilium's images, and copies its chart and its BPF sources: build.sh TARGET
set -euo pipefail
target=$1
version=1.19.7
# Cilium replaces some of its dependencies, which only works in the main module.
cp -r "$(cd / && go mod download -json "github.com/cilium/cilium@v$version" | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p')" source
chmod -R u+w source
cd source
rm -rf vendor
# Without optimisation, the build takes half as long.
CGO_ENABLED=0 go build -mod=mod -trimpath -tags=osusergo,ipam_provider_operator -gcflags='all=-N -l -dwarf=false' -o "$target/" \
  -ldflags "-s -w -X 'github.com/cilium/cilium/pkg/version.ciliumVersion=$version lab 2026-01-01T00:00:00Z'" \
  ./daemon ./operator ./cilium-dbg ./plugins/cilium-cni ./cilium-health/responder ./tools/mount ./tools/sysctlfix
cp -r bpf "$target/"
cp -r install/kubernetes/cilium "$target/chart"
install images/cilium/init-container.sh plugins/cilium-cni/{install-plugin,cni-uninstall}.sh "$target/"
