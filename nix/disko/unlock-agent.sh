# shellcheck shell=bash disable=SC2154
# A password agent in the initrd (https://systemd.io/PASSWORD_AGENTS/): unlock-agent.sh tang|ssh
# unlock.nix sets `reply`.
shopt -s nullglob

# Prints the device and the socket of each open question about a disk.
list_questions() {
  local file key value device socket
  for file in /run/systemd/ask-password/ask.*; do
    device='' socket=''
    while IFS='=' read -r key value; do
      case $key=$value in
        Id=cryptsetup:*) device=${value#cryptsetup:} ;;
        Socket=*) socket=$value ;;
      esac
    done <"$file"
    if [ -n "$device" ] && [ -n "$socket" ]; then echo "$device $socket"; fi
  done 2>/dev/null
}

# `clevis luks pass` needs programs that the initrd of NixOS lacks. A server that hangs must not hide the next binding.
recover_key() {
  local id type
  while read -r id type _; do
    if [ "$type" = clevis ]; then
      cryptsetup token export --token-id "${id%:}" "$1" | jose fmt -j- -Og jwe -o- | jose jwe fmt -i- -c |
        timeout 60 clevis decrypt 2>/dev/null && return
    fi
  done < <(cryptsetup luksDump "$1")
  return 1
}

answer_with_tang() {
  local device socket key attempts=0
  while :; do
    while read -r device socket; do
      if key=$(recover_key "$device" </dev/null); then
        printf %s "$key" | "$reply" 1 "$socket"
      elif [ $((++attempts)) = 5 ]; then
        echo "the Tang server does not answer. Retrying; you can also type the recovery key."
      fi
    done < <(list_questions)
    sleep 2
  done
}

answer_over_ssh() {
  local device socket key
  local -A answered
  if [ "${SSH_ORIGINAL_COMMAND-}" = status ]; then
    if [ -n "$(list_questions)" ]; then echo locked; fi
    return
  fi
  IFS= read -rsp 'Disk passphrase or recovery key: ' key || return
  for _ in {1..120}; do
    while read -r device socket; do
      # A second question about a disk has a new socket.
      if [ "${answered[$device]-$socket}" != "$socket" ]; then
        echo "the key does not open $device" >&2
        return 1
      fi
      [ -n "${answered[$device]-}" ] || printf %s "$key" | "$reply" 1 "$socket"
      answered[$device]=$socket
    done < <(list_questions)
    if systemctl --quiet is-active cryptsetup.target; then return; fi
    sleep 1
  done
}

case $1 in
  tang) answer_with_tang ;;
  ssh) answer_over_ssh ;;
esac
