# shellcheck shell=sh
# A network for `nix8s pxe serve`: a bridge (lan) on which this computer has the address 10.77.0.1, and a client without
# an address, on which `client` runs programs. Everything ends with the first process.
set -eu
# An empty /run, so that nothing outside is changed.
mount -t tmpfs tmpfs /run
ip link set lo up
ip link add lan type bridge
ip address add 10.77.0.1/24 dev lan
ip link set lan up
ip netns add client
ip link add port type veth peer name eth0 address 52:54:00:00:00:01 netns client
ip link set port master lan up
ip -n client link set eth0 up

client() { ip netns exec client "$@"; }

# Starts the server with these arguments and waits until it answers.
serve() {
	"$NIX8S" secrets generate >/dev/null 2>&1
	"$NIX8S" pxe serve "$@" >>served 2>&1 &
	server=$!
	tries=0
	until curl --silent --fail --output /dev/null http://10.77.0.1:8080/autoexec.ipxe; do
		tries=$((tries + 1))
		if [ $tries -gt 100 ] || ! kill -0 $server; then
			cat served
			exit 1
		fi
		sleep 0.1
	done
}

# Waits until a file has a string.
# shellcheck disable=SC2016
until_in() { timeout 200 sh -c 'until grep -qsa "$2" "$1"; do sleep 0.1; done' sh "$@" || { tail -n 30 "$1" && exit 1; }; }

# The client boots with this card: root/proc/cmdline gets the arguments of its kernel, and $url is where it reports.
# shellcheck disable=SC2034
boot() {
	client curl --silent "http://10.77.0.1:8080/boot/$1" | grep -o 'nix8s.report=[^|]*' >root/proc/cmdline
	url=$(sed 's/nix8s.report=//; s/ .*//' root/proc/cmdline)
}

# Its installer reports.
report() { client "$NIX8S" on-node discover --root root >/dev/null; }

# Another computer at 10.77.0.2, on which `ip netns exec other` runs programs.
add_other() {
	ip netns add other
	ip link add port2 type veth peer name eth0 netns other
	ip link set port2 master lan up
	ip -n other link set eth0 up
	ip -n other address add 10.77.0.2/24 dev eth0
}

# Its DHCP servers, which assign 10.77.0.50 to 60. They take more settings from other.conf.
dnsmasq() {
	add_other
	touch other.conf
	ip netns exec other dnsmasq --port=0 --interface=eth0 --user=root --group=root --pid-file= --no-ping \
		--dhcp-range=10.77.0.50,10.77.0.60 --dhcp-leasefile="$PWD/other.leases" --conf-file=other.conf
}
kea() {
	add_other
	printf '{ "Dhcp4": { "interfaces-config": { "interfaces": ["eth0"] }, "lease-database": { "type": "memfile", "persist": false },
	  "subnet4": [{ "id": 1, "subnet": "10.77.0.0/24", "pools": [{ "pool": "10.77.0.50-10.77.0.60" }] }] %s } }' \
		"$(if [ -e other.conf ]; then echo , && cat other.conf; fi)" >kea.json
	until ip -n other link show eth0 | grep -q 'state UP'; do sleep 0.1; done
	mkdir -p /run/kea /run/lock/kea
	ip netns exec other kea-dhcp4 -c kea.json >other.log 2>&1 &
	until_in other.log DHCP4_STARTED
}
dhcpd() {
	add_other
	echo 'subnet 10.77.0.0 netmask 255.255.255.0 { range 10.77.0.50 10.77.0.60; }' >>other.conf
	touch other.leases
	ip netns exec other dhcpd -q -4 -cf other.conf -lf other.leases --no-pid eth0
}
