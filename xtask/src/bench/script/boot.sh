#!/bin/bash
# Measures the boot server next to its peers, in namespaces of its own: boot.sh DIRECTORY NIX8S MACHINES [PART]...
# Prints rows: WHAT, a unit, the figure and its limit if it has one, separated by tabs.
set -euo pipefail
export PATH=$PATH:/usr/sbin
nix8s=$2 machines=$3
mkdir -p "$1"/{files/ipxe,files/installer,root/proc}
cd "$1"
shift 3
export HOME=$PWD XDG_CONFIG_HOME=$PWD NIX8S_STATE_DIR=$PWD/state
ulimit -n 16384
mount -t tmpfs tmpfs /run
mkdir -p /run/kea /run/lock/kea
ip link set lo up
ip netns add client
ip link add lan type veth peer name eth0 netns client
ip address add 10.77.0.1/16 dev lan
ip link set lan up
ip route add 10.77.128.0/17 via 10.77.0.2
client() { ip netns exec client "$@"; }
client sh -ec 'ip link set lo up; ip address add 10.77.0.2/16 dev eth0; ip link set eth0 up; ip route add local 10.77.128.0/17 dev lo'

head -c 1M /dev/urandom > files/ipxe/undionly.kpxe
head -c 10M /dev/urandom > files/installer/kernel
head -c 300000000 /dev/urandom > files/installer/initrd
chmod -R a+rX files
echo "{ \"hardware\": $("$nix8s" on-node discover), \"hostKey\": \"ssh-ed25519 AAAA\" }" > report.json
echo 'function delay() return 5 end' > slowly.lua

row() { printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$3" "${4-}"; }
ratio() { awk "BEGIN { print $1 / $2 }"; }

# nix8s MEMBERS: the boot server without any state, with this many machines in its configuration.
nix8s() {
  rm -rf state secrets
  {
    echo 'provisioning: { pxe: { server: { interface: lan }, dhcp: { range: 10.77.16.0-10.77.255.250 } } }'
    echo 'nodes: { any: { install: { disk: /dev/sda } } }'
    echo 'clusters: { rack: { version: "1.34", provisioner: pxe, network: { podCidr: 10.128.0.0/12 }, members: {'
    for ((number = 0; number < ${1-1}; number++)); do
      printf '  m%d: { node: any, role: %s, ip: 10.77.%d.%d, network: { mac: "02:00:00:00:%02x:%02x" } },\n' $number \
        "$( ((number)) && echo worker || echo control-plane)" $((1 + number / 250)) $((1 + number % 250)) $((number >> 8)) $((number & 255))
    done
    echo '} } }'
  } > nix8s.yaml
  "$nix8s" secrets generate > /dev/null
  exec "$nix8s" pxe serve --files files
}
kea() {
  cat > kea.json << END
{ "Dhcp4": { "interfaces-config": { "interfaces": ["lan"], "dhcp-socket-type": "udp" }, "multi-threading": { "enable-multi-threading": true },
  "lease-database": { "type": "memfile", "name": "/run/kea/leases" }, "loggers": [{ "name": "kea-dhcp4", "severity": "ERROR" }],
  "subnet4": [{ "id": 1, "subnet": "10.77.0.0/16", "pools": [{ "pool": "10.77.16.0-10.77.255.250" }] }] } }
END
  rm -f /run/kea/*
  KEA_DHCP_DATA_DIR=/run/kea exec kea-dhcp4 -c kea.json
}
dnsmasq() {
  rm -f dnsmasq.leases
  exec dnsmasq --keep-in-foreground --conf-file= --port=0 --interface=lan --user=root --pid-file= --no-ping --quiet-dhcp --quiet-tftp \
    --dhcp-range=10.77.16.0,10.77.255.250 --dhcp-lease-max=65000 --dhcp-leasefile="$PWD/dnsmasq.leases" \
    --enable-tftp --tftp-root="$PWD/files/ipxe" --tftp-max=4096
}
tftpd-hpa() { exec in.tftpd --foreground --ipv4 --secure "$PWD/files/ipxe"; }
nginx() {
  echo "daemon off; user root; worker_processes auto; pid nginx.pid; events {} http { access_log off; sendfile on; tcp_nopush on;
    server { listen 8080; location /image/ { alias $PWD/files/; } location /boot/ { return 200 script; } } }" > nginx.conf
  exec nginx -p "$PWD" -e stderr -c nginx.conf
}

# with SERVER PORT COMMAND...: runs a command while a server runs.
with() {
  $1 > log 2>&1 &
  server=$!
  until [ -n "$(ss --no-header --listening --tcp --udp "sport = $2")" ]; do
    kill -0 $server || { cat log >&2 && exit 1; }
    sleep 0.1
  done
  sleep 1
  "${@:3}"
  pkill --parent $server || true
  kill $server
  wait $server || true
}

exchanges() { client perfdhcp -4 -l eth0 -R 50000 -p 4 -r "$1" 10.77.0.1 | awk '/^Rate:/ { printf "%.0f\n", $2 }' || true; }
dhcp() {
  declare -A best
  for name in nix8s kea dnsmasq; do
    best[$name]=$(for rate in 2000 10000 20000 40000 80000; do with $name 67 exchanges $rate; done | sort -n | tail -n 1)
    row "DHCP exchanges per second, $name" count "${best[$name]}"
    [ $name = nix8s ] || row "DHCP, of the time of $name" ratio "$(ratio "${best[$name]}" "${best[nix8s]}")" 1
  done
}

loaders() {
  for name in nix8s tftpd-hpa dnsmasq; do
    read -r complete seconds <<< "$(with $name 69 client "$machines" tftp "$1")"
    row "TFTP, $1 downloads$2, $name" seconds "$seconds"
    if [ $name = nix8s ]; then
      ours=$seconds
      row "  not complete" count $(($1 - complete)) 0
    else
      row "  not complete" count $(($1 - complete))
      row "  nix8s, of that time" ratio "$(ratio "$ours" "$seconds")" 1
    fi
  done
}
tftp() { for count in 64 2000; do loaders $count ''; done; }
lossy() {
  rule='table ip lose { chain in { type filter hook input priority 0; ip protocol udp numgen random mod 100 < 5 drop; }; }'
  nft "$rule"
  client nft "$rule"
  for count in 64 2000; do loaders $count ', 5 % lost each way'; done
  nft flush ruleset
  client nft flush ruleset
}

downloads() {
  client wrk --latency --threads 1 --connections 1 --duration 600 --script slowly.lua http://10.77.0.1:8080/boot/02-00-00-00-00-00 > latency &
  local begun=$EPOCHREALTIME
  seq 8 | client xargs -P 8 -I '{}' curl --silent --fail 'http://10.77.0.1:8080/image/installer/initrd?[1-10]' > /dev/null
  awk "BEGIN { printf \"%s \", ($EPOCHREALTIME - $begun) / 10 }"
  pkill -INT -x wrk
  wait $!
  awk '$1 == "99%" { print $2 / ($2 ~ /us/ ? 1000000 : $2 ~ /ms/ ? 1000 : 1) }' latency
}
http() {
  read -r ours latency <<< "$(with nix8s 8080 downloads)"
  read -r theirs their_latency <<< "$(with nginx 8080 downloads)"
  row 'HTTP, 8 downloads of 300 MB, nix8s' seconds "$ours"
  row '  of the time of nginx' ratio "$(ratio "$ours" "$theirs")" 1.25
  row '  p99 of the script meanwhile' seconds "$latency" 0.010
  row '  with nginx' seconds "$their_latency"
}

reports() {
  for kind in report-kept report; do
    read -r rate latency <<< "$(with nix8s 8443 client "$machines" $kind 10000)"
    if [ $kind = report ]; then
      # Handshakes are limited by the processors, and installers send far fewer of them.
      row '10,000 reports, a TLS handshake each' seconds "$(ratio 10000 "$rate")"
    else
      row '10,000 reports, on 32 connections' seconds "$(ratio 10000 "$rate")" 2
    fi
    row '  p99' seconds "$(ratio "$latency" 1000)" 0.025
  done
}

switch_on() {
  read -r complete seconds <<< "$(client "$machines" boot 1000)"
  row '1,000 machines boot at once' seconds "$seconds"
  row '  not complete, or with another host key' count $((2000 - complete - $(grep -c nix8s-installer: state/rack/known_hosts))) 0
  served=$(curl --silent http://127.0.0.1:8090/metrics | sed -n 's/^nix8s_boot_answers_total{got="its installer"} //p')
  row '  served again' count $((served - 1000)) 0
  row '  peak memory' bytes "$(awk '/VmHWM/ { print $2 * 1024 }' "/proc/$server/status")" $((64 << 20))
}
rack() {
  truncate --size 30M files/installer/initrd
  with 'nix8s 1000' 8090 switch_on
}

if [ $# = 0 ]; then set -- dhcp tftp lossy http reports rack; fi
for part; do $part; done
