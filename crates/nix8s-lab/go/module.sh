#!/bin/bash
# Completes the module in this folder. To be sourced by a build.sh, whose go commands then share what they compile.
directory=$(dirname "${BASH_SOURCE[0]}")
(cd "$directory" && bash libraries.sh "$(go list -m -f '{{.Version}}' k8s.io/kubernetes | tr -d v)" && go mod tidy)
# Without C in the standard library, that is the same with and without CGO_ENABLED, and so is all that uses it.
export GOFLAGS="${GOFLAGS-} -tags=netgo,osusergo,ctrd,providerless,urfave_cli_no_docs,no_cri_dockerd"
