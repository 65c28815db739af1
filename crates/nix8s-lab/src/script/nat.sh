#!/bin/sh
# Moves a host behind the router: nat.sh HOST LINK
set -eu
ip link set "$2" nomaster
ip link set "$2" netns router
ip -n router address add 192.168.7.1/24 dev "$2"
ip -n router link set "$2" up
ip -n "$1" address flush dev eth0
ip -n "$1" address add 192.168.7.11/24 dev eth0
ip -n "$1" route replace default via 192.168.7.1
for outside in operator api; do ip -n $outside route add 198.51.100.7 via 10.80.0.1; done
nsenter --net=/run/netns/router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
nsenter --net=/run/netns/router chroot /run/lab/operator/root nft 'table ip router {
  chain before { type nat hook prerouting priority dstnat; ip daddr 198.51.100.7 dnat to 192.168.7.11; }
  chain through { type filter hook forward priority filter; iifname eth0 ct direction original ct original ip daddr 192.168.7.0/24 drop; }
  chain after { type nat hook postrouting priority srcnat; ip saddr 192.168.7.11 snat to 198.51.100.7; }
}'
