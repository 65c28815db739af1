#!/bin/sh
# The init program of a virtual machine. It runs the lab's boot loader and then systemd, as script/run.sh does for hosts.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
sh /opt/machine/loader.sh / || exec sleep infinity
exec /lib/systemd/systemd
