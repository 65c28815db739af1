# shellcheck shell=bash disable=SC2154
# Gives network cards the names that the configuration uses, before the network starts. The kernel names a card after its slot, and a
# new graphics card is enough to change that. cards.nix sets `names`, and for `network.mac` also `mac`, `name_of_mac` and `by_mac`.
set -euo pipefail
shopt -s nullglob
record=/var/lib/nix8s/cards
declare -A recorded=() known=() present=() chosen=()
if [ -r $record ]; then
  while read -r name address; do
    if [ -n "$address" ]; then recorded[$name]=$address known[$address]=1; fi
  done <$record
fi

# A bond or a user may have changed the current address.
read_address() { ip -oneline link show dev "$1" 2>/dev/null | sed -nE 's/.* (permaddr|link\/ether) ([0-9a-f:]+).*/\2/p' || true; }

find_cards() {
  present=()
  for card in /sys/class/net/*; do
    if [ ! -e "$card/device" ] || [ -e "$card/wireless" ]; then continue; fi
    address=$(read_address "${card##*/}")
    if [ -n "$address" ]; then present[$address]=${card##*/}; fi
  done
}

is_present() { [ -n "$1" ] && [ -n "${present[$1]-}" ]; }
is_free() { is_present "$1" && [[ " ${chosen[*]} " != *" $1 "* ]]; }

# Prints the address of the only card that is new. A card that was there before is no replacement: a driver may just be missing.
find_replacement() {
  local address new=()
  for address in "${!present[@]}"; do
    if is_free "$address" && [ -z "${known[$address]-}" ]; then new+=("$address"); fi
  done
  if [ ${#new[@]} = 1 ]; then echo "${new[0]}"; fi
}

# Some drivers find their cards only after udev has settled.
for _ in {1..10}; do
  udevadm settle --timeout=10 || true
  find_cards
  is_complete=true
  for name in $names; do
    is_present "${recorded[$name]-}" || [ -n "$(read_address "$name")" ] || is_complete=false
  done
  if [ ${#present[@]} != 0 ] && $is_complete; then break; fi
  sleep 1
done

if [ -n "$name_of_mac" ] && is_present "$mac"; then chosen[$name_of_mac]=$mac; fi
for name in $names; do
  if [ -z "${chosen[$name]-}" ] && is_free "${recorded[$name]-}"; then chosen[$name]=${recorded[$name]}; fi
done
for name in $names; do
  address=$(read_address "$name")
  # If the recorded card is gone, another card of the machine may have moved up to its name.
  if [ -z "${chosen[$name]-}" ] && is_free "$address" && { [ -z "${recorded[$name]-}" ] || [ -z "${known[$address]-}" ]; }; then
    chosen[$name]=$address
  fi
done
for name in $names; do
  address=$(find_replacement)
  if [ -z "${chosen[$name]-}" ] && [ -n "${recorded[$name]-}" ] && [ -n "$address" ]; then chosen[$name]=$address; fi
done

# A card that is up is in use, as during a switch.
is_down() { [ ! -e "/sys/class/net/$1" ] || (($(<"/sys/class/net/$1/flags") % 2 == 0)); }
for name in "${!chosen[@]}"; do
  address=${chosen[$name]}
  if [ "$(read_address "$name")" = "$address" ] || ! is_down "${present[$address]}" || ! is_down "$name"; then continue; fi
  other=$(read_address "$name")
  if [ -e "/sys/class/net/$name" ]; then
    ip link set dev "$name" name "was${other//:/}"
  elif [ -n "$other" ]; then
    ip link property del dev "$name" altname "$name"
  fi
  echo "${present[$address]} ($address) gets its name $name back"
  ip link set dev "${present[$address]}" name "$name"
  find_cards
done

rm -f /run/systemd/network/*.network.d/nix8s-card.conf
if [ -n "$mac" ] && ! is_present "$mac"; then
  address=${chosen[${name_of_mac:--}]-$(find_replacement)}
  for network in ${address:+$by_mac}; do
    echo "$address takes the place of $mac"
    mkdir -p "/run/systemd/network/$network.network.d"
    printf '[Match]\nMACAddress=%s\n' "$address" >"/run/systemd/network/$network.network.d/nix8s-card.conf"
  done
  # The new card has to stay new until `network.mac` names it.
  [ -n "$name_of_mac" ] || exit 0
fi

# The name of a missing card stays reserved for it, and the name of a card that is not configured yet stays as the user sees it.
for address in "${!present[@]}"; do
  name=${present[$address]}
  if is_free "$address" && [[ " $names " != *" $name "* ]]; then chosen[$name]=$address; fi
done
for name in $names; do chosen[$name]=${chosen[$name]-${recorded[$name]-}}; done
text=$(for name in "${!chosen[@]}"; do echo "$name ${chosen[$name]}"; done | sort)
if [ "$text" != "$(cat $record 2>/dev/null)" ] && [ -d "${record%/*}" ]; then
  echo "$text" >$record.new && sync $record.new && mv $record.new $record
fi
