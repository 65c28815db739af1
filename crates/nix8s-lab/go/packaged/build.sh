#!/bin/bash
# Takes a Kubernetes release from conda-forge, which saves compiling it: build.sh TARGET VERSION
set -euo pipefail
target=$1
version=$2
micromamba create --quiet --yes --prefix "$PWD/forge" --override-channels --channel conda-forge \
  "kubernetes-server=$version" "kubernetes-node=$version" "kubernetes-client=$version"
cp forge/bin/{kube-apiserver,kube-controller-manager,kube-proxy,kube-scheduler,kubeadm,kubectl} "$target"
# The kubelet of k3s reports a version such as v1.34.3+k3s1, which the --version flag can set.
mkdir "$target/real"
cp forge/bin/kubelet "$target/real"
cat >"$target/kubelet" <<END
#!/bin/sh
exec "\${0%/*}/real/kubelet" \${KUBERNETES_VERSION_SUFFIX:+"--version=v$version\$KUBERNETES_VERSION_SUFFIX"} "\$@"
END
chmod 755 "$target/kubelet"
