#!/bin/bash
# Builds k3s: build.sh TARGET
set -euo pipefail
target=$1
k3s=github.com/k3s-io/k3s
# shellcheck source=crates/nix8s-lab/go/module.sh
source ../module.sh
cd ..
# CoreDNS wants a later one, with which k3s does not compile.
go mod edit -replace=github.com/quic-go/quic-go=github.com/quic-go/quic-go@v0.57.1
go mod tidy
go mod vendor
# What k3s's own build puts there; without rolebindings.yaml its flannel waits for ever. Its charts are in no module.
cp -r "$(go list -mod=mod -m -f '{{.Dir}}' "$k3s")/manifests/." "vendor/$k3s/pkg/deploy/embed/"
chmod -R u+w vendor
touch "vendor/$k3s/pkg/static/embed/none"
cat >vendor/k8s.io/kubernetes/pkg/registry/core/node/k3s.go <<'GO'
package node

// DisableProxyHostnameCheck is in k3s's fork of Kubernetes only. The API server is a program of its own here.
var DisableProxyHostnameCheck bool
GO
CGO_ENABLED=1 go build -mod=vendor -trimpath -ldflags '-s -w' -o "$target/k3s" ./k3s
# What its installer writes beside it.
# shellcheck disable=SC2016
sed -n '/tee ${KILLALL_K3S_SH}/,/^EOF/p' "$(go list -mod=mod -m -f '{{.Dir}}' "$k3s")/install.sh" | sed '1d;$d' >"$target/k3s-killall.sh"
chmod 755 "$target/k3s-killall.sh"
