#!/bin/sh
# Gives Cilium's programs the names that they have in its images. Runs in the root of the hosts.
for pair in agent:daemon operator-generic:operator dbg:cilium-dbg health-responder:responder mount:mount sysctlfix:sysctlfix; do
  ln -s "/opt/kubernetes/programs/cilium/${pair#*:}" "/usr/bin/cilium-${pair%:*}"
done
