#!/bin/bash
# Builds what runs on clusters, and copies its charts: build.sh TARGET
# With `flux` after TARGET, it builds only the program that applies objects as Flux does.
set -euo pipefail
target=$1
# shellcheck source=crates/nix8s-lab/go/module.sh
source ../module.sh
# These programs ask for later libraries, and work with those that are compiled already.
keep=$(go list -deps -f '{{with .Module}}{{if not (or .Main .Replace)}}-replace={{.Path}}={{.Path}}@{{.Version}}{{end}}{{end}}' \
  k8s.io/client-go/kubernetes k8s.io/client-go/informers k8s.io/apiextensions-apiserver/pkg/apiserver | sort -u)
# shellcheck disable=SC2086
go mod edit $keep -replace=sigs.k8s.io/controller-runtime=sigs.k8s.io/controller-runtime@v0.23.1
build() { CGO_ENABLED=0 go build -mod=mod -trimpath -ldflags '-s -w' -o "$target/" "$@"; }
if [ "${2-}" = flux ]; then
  mv flux/main.go.txt flux/main.go
  go mod edit -require=github.com/fluxcd/pkg/ssa@v0.78.0
  build ./flux
  exit
fi
go mod edit -require=go.universe.tf/metallb@v0.16.2 -require=github.com/rancher/local-path-provisioner@v0.0.37
build go.universe.tf/metallb/controller go.universe.tf/metallb/speaker github.com/rancher/local-path-provisioner
folder() { go list -mod=mod -m -f '{{.Dir}}' "$1"; }
mkdir "$target/charts"
cp -r "$(folder go.universe.tf/metallb)/charts/metallb" "$(folder github.com/flannel-io/flannel)/chart/kube-flannel" "$target/charts/"
chmod -R u+w "$target/charts"
