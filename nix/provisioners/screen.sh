# Shows the addresses and the host key of an installer on a console, and shows them again when they change.
export PATH=/run/current-system/sw/bin
shown=
while :; do
  addresses=$(ip -o -4 address show scope global | awk '{ sub("/.*", "", $4); print $4 }' | paste -sd ' ')
  key=$(ssh-keygen -l -f /etc/ssh/ssh_host_ed25519_key.pub 2>/dev/null | cut -d ' ' -f 2)
  if [ -n "$key" ] && [ "$addresses $key" != "$shown" ]; then
    shown="$addresses $key"
    printf '%s\n' '' 'This machine runs the nix8s installer. Nothing has been erased.' '' \
      "  Address:   ${addresses:-none yet. Check the network cable and the DHCP server.}" "  Host key:  $key" '' \
      'Remove the USB stick now. When all machines show this screen,' 'run "nix8s init" on your computer.'
  fi
  # A complete screen rarely changes.
  if [ -n "$addresses" ] && [ -n "$key" ]; then pause=30; else pause=2; fi
  # Enter shows the screen again, for a serial console that was attached after the boot. A status above 128 is the timeout.
  if read -r -t "$pause" _; then shown=; elif [ $? -le 128 ]; then sleep "$pause"; fi
done
