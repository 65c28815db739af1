#!/bin/bash
# Builds CoreDNS and flannel: build.sh TARGET
set -euo pipefail
target=$1
# shellcheck source=crates/nix8s-lab/go/module.sh
source ../module.sh
# flannel has some C.
CGO_ENABLED=1 go build -trimpath -ldflags '-s -w' -o "$target/" ./coredns tool
