#!/bin/bash
# Builds three controllers of Flux, and copies their CRDs: build.sh TARGET
set -euo pipefail
target=$1
export GOTOOLCHAIN=go1.27.4
go mod init flux
# Flux makes the same replacement, for BLAKE3 digests.
go mod edit -replace=github.com/opencontainers/go-digest=github.com/opencontainers/go-digest@v1.0.1-0.20220411205349-bde1400a84be \
  -require=github.com/fluxcd/{source,kustomize}-controller@v1.10.3 -require=github.com/fluxcd/helm-controller@v1.7.3
controllers=(github.com/fluxcd/{source,kustomize,helm}-controller)
# Without optimisation, the build takes half as long.
CGO_ENABLED=0 go build -mod=mod -trimpath -gcflags='all=-N -l -dwarf=false' -ldflags '-s -w' -o "$target/" "${controllers[@]}"
for controller in "${controllers[@]}"; do
  cat "$(go list -mod=mod -m -f '{{.Dir}}' "$controller")"/config/crd/bases/*.yaml
done >"$target/crds.yaml"
