#!/bin/sh
# Starts OpenIPMI's simulator at 127.0.0.1:9001, in the directory ~/ipmi. The file `changes` lists what the BMC was asked to do.
set -eu
mkdir ~/ipmi
cd ~/ipmi
install /dev/stdin chassis <<'END'
#!/bin/sh
case "$2 $3" in
  'get power') if grep -qs 'power 1' changes; then echo power:1; else echo power:0; fi ;;
  'get boot') echo boot:default ;;
  set*) echo "$3 $4" >> changes ;;
esac
END
cat > lan.conf <<'END'
name "bmc"
set_working_mc 0x20
  startlan 1
    addr 127.0.0.1 9001
    priv_limit admin
    allowed_auths_admin md5
    guid 00112233445566778899aabbccddeeff
  endlan
  chassis_control "./chassis 0x20"
  user 2 true "admin" "correct-horse" admin 10 md5
END
printf '%s\n' 'mc_setbmc 0x20' 'mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02' 'mc_enable 0x20' > commands
trap '' HUP
setsid ipmi_sim -n -c lan.conf -f commands -s . > log 2>&1 < /dev/null &
