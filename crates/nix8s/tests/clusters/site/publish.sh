#!/bin/bash
# Puts the lab's images into the registry that takes the place of the internet.
set -euo pipefail
until curl --silent --fail 127.0.0.1:5001/v2/; do sleep 0.2; done
for archive in /opt/kubernetes/images/*.tar; do
  for name in $(tar -xOf "$archive" manifest.json | jq --raw-output '.[].RepoTags[]'); do
    skopeo --insecure-policy copy --quiet --dest-tls-verify=false "docker-archive:$archive" "docker://127.0.0.1:5001/$name"
  done
done
