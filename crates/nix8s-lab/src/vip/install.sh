#!/bin/sh
# Writes the files that keepalived.txt or haproxy.txt records, and starts the units that NixOS starts at boot: install.sh TEXT
set -eu
printf '%s' "$1" | awk '/^==> .* <==$/ { file = $2; printf "" > file; next } { print > file }'
chmod 755 /opt/files/*
mkdir -p /var/lib/nix8s/secrets
cd /etc/systemd/system
systemctl daemon-reload
grep --files-with-matches --directories=skip '^WantedBy=' nix8s-* haproxy.service 2> /dev/null | xargs systemctl start
