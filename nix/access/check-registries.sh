# Logs in to each registry on standard input, which has one JSON object on each line. containerd would fall back to the
# original registry in silence, and a wrong password would only show when a pod cannot start. A mirror that is down is only a
# warning while one of its fallbacks answers, because the mirror may run in the cluster that waits for this check.
# shellcheck shell=bash
set -u

fail() { echo "$1" && exit 1; }
# The exit code of a subshell whose server is down, as opposed to wrongly configured.
readonly DOWN=2
report_down() { echo "$1" && exit $DOWN; }
pass_on() { echo "$2" && exit "$1"; }

# request URL [LOGIN]: prints the response headers. The login is passed on standard input, and not as an argument.
request() {
  local output status=0
  output=$(curl --silent --show-error --connect-timeout 8 --max-time 20 --location --output /dev/null --dump-header - --suppress-connect-headers \
    ${ca:+--cacert "$ca"} --config - "$1" 2>&1 <<<"${2:+user = $2}") || status=$?
  case $status in
    0) tr -d '\r' <<<"$output" ;;
    60) fail "the TLS certificate of $server is not valid (${output%%$'\n'*}): renew the certificate, or set registries.$name.ca" ;;
    *) report_down "$server is unreachable (${output%%$'\n'*})" ;;
  esac
}
read_status() { sed --quiet 's/^HTTP[^ ]* \([0-9]*\).*/\1/p' <<<"$1" | tail --lines=1; }
read_challenge() { sed --quiet "s/^www-authenticate: *bearer.*$2=\"\([^\"]*\)\".*/\1/Ip" <<<"$1"; }
read_field() { jq --raw-output "$1 // empty" <<<"$registry"; }

check_server() {
  ca=$(read_field .ca) username=$(read_field .username)
  login=$(read_field 'select(.username) | "\(.username):\(.password)" | tojson')
  if [ -n "$username" ] && [ ! -e "$(read_field .passwordFile)" ]; then
    fail "the password for $server has not been delivered: \`nix8s secrets show\` lists the secrets that exist"
  fi

  headers=$(request "$server/v2/" "$login") || pass_on $? "$headers"
  # Most registries send their clients to a token service.
  realm=$(read_challenge "$headers" realm)
  if [ -n "$realm" ]; then
    [ -n "$login" ] || return 0
    headers=$(request "$realm?service=$(read_challenge "$headers" service | jq --raw-input --raw-output @uri)" "$login") || pass_on $? "$headers"
  fi
  status=$(read_status "$headers")
  case $status in
    2??) ;;
    401 | 403)
      [ -z "$login" ] || fail "$server refuses the password of $username: correct the secret in registries.$name.password"
      # Pods may log in to a registry with imagePullSecrets.
      [ -z "$(read_field .isMirror)" ] || fail "$server requires a login: set registries.$name.username and password"
      ;;
    # An ingress answers 404 while the pod behind it is down.
    404) report_down "$server is unreachable, or is no registry (HTTP 404; check the address)" ;;
    429 | 5??) report_down "$server is unreachable (HTTP $status)" ;;
    *) fail "$server answers with HTTP $status, and not as a registry: check the address, and whether it needs https://" ;;
  esac
}

# Prints the first of the other servers that containerd would ask, and that answers as a registry.
find_fallback() {
  while read -r server ca; do
    [ -z "${outages[$server]-}" ] || continue
    headers=$(request "$server/v2/") || continue
    case $(read_status "$headers") in 2?? | 401) echo "$server" && return ;; esac
  done < <(read_field '.fallbacks[] | "\(.server) \(.ca // "")"')
  return 1
}

# One server often mirrors many registries, and each attempt to reach it may last until the timeout.
declare -A outages=()
while read -r registry; do
  name=$(read_field .name) server=$(read_field .server)
  if [ -z "${outages[$server]-}" ]; then
    problem=$(check_server)
    case $? in
      0) continue ;;
      "$DOWN") outages[$server]=$problem ;;
      *) fail "$problem" ;;
    esac
  fi
  fallback=$(find_fallback) || fail "${outages[$server]}"
  echo "warning: ${outages[$server]}, so containerd falls back to $fallback"
done
