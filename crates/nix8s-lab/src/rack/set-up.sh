#!/bin/sh
# Prepares the network 192.168.1.0/24 on the interface `server`, an installer for network boot, and the keys of Tang and of the BMC.
set -eu
ip tuntap add server mode tap
ip link set server up
ip address add 192.168.1.1/24 dev server
cd server
install init /usr/local/bin/lab-rack-init
truncate -s 20G disk
cp /usr/share/OVMF/OVMF_VARS_4M.fd variables

mkdir -p images/installer tang
cp kexec/kernel kexec/initrd images/installer/
echo console=ttyS0 quiet panic=1 no_timer_check mitigations=off init_on_alloc=0 norandmaps init=/usr/local/bin/lab-live \
  lab_system=installer lab_address=192.168.1.11/24 > images/installer/cmdline

/usr/libexec/tangd-keygen tang
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bmc -addext subjectAltName=IP:127.0.0.1 \
  -keyout bmc.key -out bmc.pem
PYTHONPATH=sushy python3 -c 'import bcrypt; print("admin:" + bcrypt.hashpw(b"correct horse", bcrypt.gensalt(4)).decode())' > bmc.users
