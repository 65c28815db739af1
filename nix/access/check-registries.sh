# Logs in to each registry on standard input, which has one JSON object on each line. containerd would fall back to the
# original registry in silence, and a wrong password would only show when a pod cannot start.
# shellcheck shell=bash
set -u

fail() { echo "$1" && exit 1; }

# request URL [LOGIN]: prints the response headers. The login is passed on standard input, and not as an argument.
request() {
  local output status=0
  output=$(curl --silent --show-error --max-time 20 --location --output /dev/null --dump-header - --suppress-connect-headers \
    ${ca:+--cacert "$ca"} --config - "$1" 2>&1 <<<"${2:+user = $2}") || status=$?
  case $status in
    0) tr -d '\r' <<<"$output" ;;
    60) fail "the TLS certificate of $server is not valid (${output%%$'\n'*}): renew the certificate, or set registries.$name.ca" ;;
    *) fail "$server is unreachable (${output%%$'\n'*})" ;;
  esac
}
read_status() { sed --quiet 's/^HTTP[^ ]* \([0-9]*\).*/\1/p' <<<"$1" | tail --lines=1; }
read_challenge() { sed --quiet "s/^www-authenticate: *bearer.*$2=\"\([^\"]*\)\".*/\1/Ip" <<<"$1"; }

while read -r registry; do
  read_field() { jq --raw-output "$1 // empty" <<<"$registry"; }
  name=$(read_field .name) server=$(read_field .server) ca=$(read_field .ca) username=$(read_field .username)
  login=$(read_field 'select(.username) | "\(.username):\(.password)" | tojson')
  if [ -n "$username" ] && [ ! -e "$(read_field .passwordFile)" ]; then
    fail "the password for $server has not been delivered: \`nix8s secrets show\` lists the secrets that exist"
  fi

  headers=$(request "$server/v2/" "$login") || fail "$headers"
  # Most registries send their clients to a token service.
  realm=$(read_challenge "$headers" realm)
  if [ -n "$realm" ]; then
    [ -n "$login" ] || continue
    headers=$(request "$realm?service=$(read_challenge "$headers" service | jq --raw-input --raw-output @uri)" "$login") || fail "$headers"
  fi
  status=$(read_status "$headers")
  case $status in
    2??) ;;
    401 | 403)
      [ -z "$login" ] || fail "$server refuses the password of $username: correct the secret in registries.$name.password"
      # Pods may log in to a registry with imagePullSecrets.
      [ -z "$(read_field .isMirror)" ] || fail "$server requires a login: set registries.$name.username and password"
      ;;
    *) fail "$server answers with HTTP $status, and not as a registry: check the address, and whether it needs https://" ;;
  esac
done
