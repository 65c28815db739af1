#!/bin/bash
# Builds Kubernetes from its published modules: build.sh TARGET VERSION
set -euo pipefail
target=$1
version=$2
minor=${version#1.}
if grep -q "k8s.io/kubernetes v$version\$" ../go.mod; then
  # shellcheck source=crates/nix8s-lab/go/module.sh
  source ../module.sh
else
  go mod init lab/kubernetes
  bash ../libraries.sh "$version"
  go get "k8s.io/kubernetes@v$version"
  go mod tidy
fi
flags='-s -w'
for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
  flags+=" -X $package.gitVersion=v$version -X $package.gitMajor=1 -X $package.gitMinor=${minor%.*} -X $package.gitTreeState=clean"
done
CGO_ENABLED=0 go build -trimpath -ldflags "$flags" -o "$target/kubernetes" .
for name in kube-apiserver kube-controller-manager kube-proxy kube-scheduler kubeadm kubectl kubelet; do
  ln -s kubernetes "$target/$name"
done
