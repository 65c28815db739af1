# shellcheck shell=bash disable=SC2154
# Gives the open disks a recovery key, and a key slot that works for the configured method:
#   enrol.sh RECOVERY_KEY_FILE PASSPHRASE_FILE [TOKEN_TYPE]
#   enrol.sh --check     only tests the TPM or the Tang server
# With a token type, the script removes the slots of the other methods, and adds such a LUKS token as a marker. Passphrases are never
# removed. unlock.nix sets `method`, `disks`, `url` and `thumbprint`.
set -euo pipefail

fail() {
  echo "$*" >&2
  exit 1
}

policy="{\"url\":\"$url\",\"thp\":\"$thumbprint\"}"

check_method() {
  local output
  case $method in
    tpm) [ -e /dev/tpmrm0 ] || fail "the machine has no TPM 2.0: enable the TPM in the firmware, or change install.encryption.unlock" ;;
    tang)
      output=$({ echo works | timeout 60 clevis encrypt tang "$policy" | timeout 60 clevis decrypt; } 2>&1) ||
        fail "the Tang server $url is down, or has no key with the configured thumbprint: ${output:-it does not answer}"
      ;;
  esac
}

opens() { cryptsetup open --test-passphrase --disable-external-tokens --key-file "$1" "$device" 2>/dev/null; }

# Prints the IDs of the tokens whose type matches a pattern.
list_tokens() { cryptsetup luksDump "$device" | sed -n "/^Tokens:/,/^Digests:/s/^  \([0-9]*\): $1\$/\1/p"; }

list_slots_of_token() {
  cryptsetup token export --token-id "$1" "$device" | sed -n 's/.*"keyslots": *\[\([^]]*\)\].*/\1/p' | tr '",' '  '
}

add_recovery_key() {
  if opens "$recovery"; then return; fi
  # The key is random, so a slow key derivation would protect nothing. disko has cut the newline off the passphrase.
  { [ -r "$passphrase" ] && printf %s "$(<"$passphrase")" |
    cryptsetup luksAddKey --batch-mode --pbkdf pbkdf2 --pbkdf-force-iterations 1000 --key-file - "$device" "$recovery"; } ||
    fail "the recovery key does not open $device yet: set install.encryption.keyFile to a file with the current passphrase"
}

# Removes these tokens and their slots. The recovery key authorises each removal, so the last way in is never removed.
remove_tokens() {
  local token slot
  for token in "$@"; do
    for slot in $(list_slots_of_token "$token"); do cryptsetup luksKillSlot --key-file "$recovery" "$device" "$slot"; done
    cryptsetup token remove --token-id "$token" "$device"
  done
}

enrol_tpm() {
  local old
  if cryptsetup open --test-passphrase --token-only --token-type systemd-tpm2 "$device" </dev/null >/dev/null 2>&1; then return; fi
  # systemd-cryptenroll would take a slot from before the TPM was cleared for a working slot.
  mapfile -t old < <(list_tokens systemd-tpm2)
  remove_tokens "${old[@]}"
  # Without Secure Boot, a binding to PCRs adds no protection, and breaks at firmware updates.
  systemd-cryptenroll --unlock-key-file="$recovery" --tpm2-device=auto --tpm2-pcrs= "$device"
  echo "enrolled the TPM for $name"
}

enrol_tang() {
  local slot old
  mapfile -t old < <(list_tokens clevis)
  if [ -z "$marker" ]; then
    for slot in $({ clevis luks list -d "$device" 2>/dev/null || true; } | grep -F "\"$url\"" | cut -d : -f 1); do
      if timeout 60 clevis luks pass -d "$device" -s "$slot" 2>/dev/null | opens -; then return; fi
    done
  fi
  clevis luks bind -d "$device" -k "$recovery" tang "$policy" </dev/null
  if [ -n "$marker" ]; then remove_tokens "${old[@]}"; fi
}

record_marker() {
  local old
  mapfile -t old < <(
    [ "$method" = tpm ] || list_tokens systemd-tpm2
    [ "$method" = tang ] || list_tokens clevis
    list_tokens 'nix8s-.*'
  )
  remove_tokens "${old[@]}"
  echo "{\"type\":\"$marker\",\"keyslots\":[]}" | cryptsetup token import "$device"
}

check_method
if [ "$1" = --check ]; then exit; fi
recovery=$1 passphrase=$2 marker=${3-}
for name in $disks; do
  # A data disk may be missing, and during an installation the later disks do not exist yet.
  device=$(cryptsetup status "$name" 2>/dev/null | sed -n 's/^ *device: *//p') || continue
  add_recovery_key
  case $method in
    tpm) enrol_tpm ;;
    tang) enrol_tang ;;
  esac
  if [ -n "$marker" ]; then record_marker; fi
done
