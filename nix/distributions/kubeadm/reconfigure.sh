# Rewrites the static pods and certificates of this control plane if its settings have changed, and then publishes the
# settings for joins, upgrades and add-ons: reconfigure.sh NODE PROBLEM-FILE
#
# "Settings" are the documents of kubeadm.yaml that all control planes share, without the Kubernetes version, which only
# `kubeadm upgrade` changes. The script can be repeated after a crash at any line.
# shellcheck shell=bash
set -euo pipefail
shopt -s inherit_errexit
node=$1 problem=$2
config=/etc/kubernetes/kubeadm.yaml manifests=/etc/kubernetes/manifests pki=/etc/kubernetes/pki
# `applied` has the settings of the static pods. `attempt` exists while the static pods may have other settings.
state=/var/lib/nix8s/kubeadm
work=$RUNTIME_DIRECTORY
# A failed attempt interrupts the API for minutes, so it is repeated only after a rollback or a reboot.
failed=/run/nix8s/kubeadm-failed
annotation=nix8s.io/settings
components=(kube-apiserver kube-controller-manager kube-scheduler)

report() { echo "$1" | tee "$problem" >&2; }
fail() { report "$1" && exit 1; }
api() { kubectl --kubeconfig=/etc/kubernetes/admin.conf --request-timeout=10s --namespace=kube-system "$@"; }
read_documents() { grep --invert-match --line-regexp -e --- "$1"; }
read_settings() {
  read_documents "$1" | jq --slurp --compact-output --sort-keys \
    'map({(.kind): del(.kubernetesVersion)}) | add | del(.InitConfiguration)'
}
# differs FILTER ONE OTHER
differs() { [ "$(jq "$1" "$2")" != "$(jq "$1" "$3")" ]; }
save() { cp "$1" "$state/.new" && sync "$state/.new" && mv "$state/.new" "$state/$2"; }
list_flags() { sed --quiet 's/^ *- ["'\'']\?\(--.*\)/\1/p' "$1"; }
read_image() { sed --quiet 's/^ *image: //p' "$1"; }

# run_phase SETTINGS PHASE...: runs a phase of `kubeadm init` for this machine, at the version that is running.
run_phase() {
  {
    read_documents "$config" | jq --compact-output 'select(.kind == "InitConfiguration")'
    jq --compact-output --arg version "$version" '.ClusterConfiguration.kubernetesVersion = $version | .[]' "$1"
  } | sed '1!i ---' >"$work/kubeadm.yaml"
  kubeadm init phase "${@:2}" --config "$work/kubeadm.yaml" >/dev/null 2>"$work/stderr" ||
    fail "kubeadm init phase ${*:2} failed: $(grep --invert-match 'stack trace' "$work/stderr" | tail --lines=2 | tr '\n' ' ')"
}

# generate_manifests SETTINGS NAME
generate_manifests() {
  mkdir --parents "$work/$2"
  KUBEADM_INIT_DRYRUN_DIR=$work/$2 run_phase "$1" control-plane all --dry-run
  KUBEADM_INIT_DRYRUN_DIR=$work/$2 run_phase "$1" etcd local --dry-run
}

# An adopted cluster, or an earlier nix8s, may have left a configured flag or certificate name without effect.
lacks_configured_setting() {
  local name flag
  while read -r name flag; do
    grep --quiet --fixed-strings -e "$flag" "$manifests/$name.yaml" || return 0
  done < <(jq --raw-output '.ClusterConfiguration
    | {"kube-apiserver": .apiServer, "kube-controller-manager": .controllerManager, "kube-scheduler": .scheduler, etcd: .etcd.local}
    | to_entries[] | .key as $name | .value.extraArgs // [] | if type == "array" then .[] else to_entries[] | .name = .key end
    | select(.name != "flex-volume-plugin-dir") | "\($name) --\(.name)=\(.value)"' "$work/wanted")
  [ -e "$state/earlier.yaml" ] || return 1
  openssl x509 -in "$pki/apiserver.crt" -noout -ext subjectAltName >"$work/names"
  while read -r name; do
    grep --quiet --fixed-strings -e "$name" "$work/names" || return 0
  done < <(jq --raw-output '.ClusterConfiguration.apiServer.certSANs[]? | select(. != "127.0.0.1" and (contains(":") | not))' "$work/wanted")
  return 1
}

# A flag that nix8s has never set, such as an encryption configuration, may be essential.
refuse_foreign_flags() {
  local foreign known
  foreign=$(list_flags "$manifests/$1.yaml" | grep --invert-match -e '^--initial-cluster' |
    grep --invert-match --fixed-strings --line-regexp --file=<(for known in "$work"/*/"$1.yaml"; do list_flags "$known"; done) |
    cut --delimiter== --fields=1 | tr '\n' ' ') || true
  [ -z "$foreign" ] || fail "$1 has flags that differ from the configuration, and would lose them: ${foreign% }. Copy these flags from \
$manifests/$1.yaml to kubeadm.config, or delete them from that file."
}

# The generated manifest would let a member without data start an empty cluster, and may name another release of etcd.
keep_etcd_membership() {
  local new=$work/new/etcd.yaml
  sed --quiet 's/^\( *- \)--initial-cluster=.*/&\n\1--initial-cluster-state=existing/p' "$manifests/etcd.yaml" >"$work/membership"
  sed --in-place -e "/- --initial-cluster=/r $work/membership" -e '/- --initial-cluster\(-state\)\?=/d' "$new"
  if ! differs '.ClusterConfiguration | [.imageRepository, .etcd.local.imageRepository, .etcd.local.imageTag]' "$state/applied" "$work/wanted"; then
    sed --in-place "s|^\( *image: \).*|\1$(read_image "$manifests/etcd.yaml")|" "$new"
  fi
}

# replace_certificate PHASE FILE: the servers load a new certificate without a restart.
replace_certificate() {
  mkdir --parents "$work/pki/etcd"
  cp "$pki"/ca.{crt,key} "$work/pki/"
  cp "$pki"/etcd/ca.{crt,key} "$work/pki/etcd/"
  jq --arg directory "$work/pki" '.ClusterConfiguration.certificatesDir = $directory' "$work/wanted" >"$work/certificate"
  run_phase "$work/certificate" certs "$1"
  # During a CA rotation, the certificate is followed by a chain to the former CA.
  sed '1,/END CERTIFICATE/d' "$pki/$2.crt" >>"$work/pki/$2.crt"
  cp "$work/pki/$2.key" "$pki/$2.key.new"
  cp "$work/pki/$2.crt" "$pki/$2.crt.new"
  sync "$pki/$2".{key,crt}.new
  mv "$pki/$2.key.new" "$pki/$2.key"
  mv "$pki/$2.crt.new" "$pki/$2.crt"
}

read_pod() {
  api get pod "$1-$node" --output='jsonpath={.metadata.annotations.kubernetes\.io/config\.hash} {.status.conditions[?(@.type=="Ready")].status}' \
    2>/dev/null || true
}

# The kubelet ignores hidden files.
put_manifest() { cp "$1" "$manifests/.new" && sync "$manifests/.new" && mv "$manifests/.new" "$manifests/${1##*/}"; }

# Puts the previous manifests back, and reports the last output of the component.
give_up() {
  local output file
  output=$(grep --no-filename --text --invert-match ' [FP] *$' /var/log/pods/kube-system_"$1-$node"_*/*/*.log 2>/dev/null |
    sort | cut --delimiter=' ' --fields=4- | grep --text --ignore-case 'error\|unknown\|invalid\|not defined' | tail --lines=1 | cut --characters=-300) || true
  for file in "$work"/before/*.yaml; do put_manifest "$file"; done
  cp "$work/wanted" "$failed"
  fail "$1 did not become ready with the new settings, and has its previous settings again. It said: ${output:-nothing}"
}

# restart_components NAME...: installs their changed manifests, and waits until the new pods are ready.
restart_components() {
  # An API server may take 30 seconds to stop, and after a failed attempt, the kubelet takes up to 90 seconds to report a new pod.
  local name pod deadline=$((SECONDS + 240))
  local -A hashes=()
  for name; do
    if cmp --quiet "$work/new/$name.yaml" "$manifests/$name.yaml"; then continue; fi
    pod=$(read_pod "$name")
    hashes[$name]=${pod% *}
  done
  for name in "${!hashes[@]}"; do
    echo "restarting $name with the new settings"
    put_manifest "$work/new/$name.yaml"
  done
  for name; do
    [ -v "hashes[$name]" ] || continue
    until pod=$(read_pod "$name") && [ "${pod#* }" = True ] && [ "${pod% *}" != "${hashes[$name]}" ]; do
      [ $SECONDS -lt $deadline ] || give_up "$name"
      sleep 2
    done
  done
}

apply_settings() {
  local name image changed=("${components[@]}") previous=("$state/applied")
  generate_manifests "$work/wanted" new
  generate_manifests "$state/applied" applied
  if [ -e "$state/attempt" ]; then
    previous+=("$state/attempt")
    generate_manifests "$state/attempt" attempted
  fi
  has_changed() { for name in "${previous[@]}"; do differs "$1" "$name" "$work/wanted" && return 0; done; return 1; }
  if has_changed '.ClusterConfiguration | [.etcd, .imageRepository]'; then
    keep_etcd_membership
    changed+=(etcd)
  fi
  for name in "${changed[@]}"; do
    refuse_foreign_flags "$name"
    image=$(read_image "$work/new/$name.yaml")
    [ "$image" = "$(read_image "$manifests/$name.yaml")" ] || crictl pull "$image" >/dev/null 2>"$work/stderr" ||
      fail "could not pull $image: $(tail --lines=1 "$work/stderr")"
  done
  mkdir "$work/before"
  for name in "${changed[@]}"; do cp "$manifests/$name.yaml" "$work/before/"; done

  if has_changed '.ClusterConfiguration.apiServer.certSANs'; then replace_certificate apiserver apiserver; fi
  if has_changed '.ClusterConfiguration.etcd.local.serverCertSANs'; then replace_certificate etcd-server etcd/server; fi
  if has_changed '.ClusterConfiguration.etcd.local.peerCertSANs'; then replace_certificate etcd-peer etcd/peer; fi
  save "$work/wanted" attempt
  # The kubelet reports each new pod to the local API server, which in turn needs the local member of etcd.
  restart_components "${changed[@]:3}"
  restart_components kube-apiserver
  restart_components kube-controller-manager kube-scheduler
  [ -e "$state/unpublished" ] || save "$state/applied" unpublished
  save "$work/wanted" applied
  rm "$state/attempt"
}

# update_addon PHASE KEY WORKLOAD FILTER: follows the published settings, which are in $work/published.
update_addon() {
  local is_disabled=".ClusterConfiguration.$2.disabled"
  differs "[$4, .ClusterConfiguration.$2, .ClusterConfiguration.imageRepository]" "$work/published" "$work/wanted" || return 0
  if [ "$(jq "$is_disabled" "$work/wanted")" != true ]; then
    # Before v1beta4, only the InitConfiguration says that an add-on is disabled.
    if grep --quiet "addon/$1" "$config"; then return 0; fi
    run_phase "$work/wanted" addon "$1"
    api rollout restart "$3" >/dev/null
  elif differs "$is_disabled" "$work/published" "$work/wanted"; then
    api delete --ignore-not-found "$3" >/dev/null
  fi
}

fetch_published_settings() {
  is_api_up=true
  api get configmap kubeadm-config --output="jsonpath={.metadata.annotations.${annotation//./\\.}}" >"$work/published" 2>/dev/null ||
    is_api_up=false
}

publish_settings() {
  # `kubeadm upgrade` would give these settings to control planes whose systems lack the files that the settings name.
  # The control plane that is upgraded last publishes them.
  if api get pods --selector=component=kube-apiserver --output='jsonpath={range .items[*]}{.spec.containers[0].image}{"\n"}{end}' |
    grep --invert-match ":$version\$" >/dev/null; then return 0; fi
  if [ ! -s "$work/published" ] && [ -e "$state/unpublished" ]; then cp "$state/unpublished" "$work/published"; fi
  if [ -s "$work/published" ]; then
    run_phase "$work/wanted" upload-config all
    update_addon kube-proxy proxy daemonset/kube-proxy .KubeProxyConfiguration
    update_addon coredns dns deployment/coredns null
  fi
  api annotate --overwrite configmap kubeadm-config "$annotation=$(cat "$work/wanted")" >/dev/null
}

mkdir --parents /run/nix8s
[ -e "$manifests/kube-apiserver.yaml" ] || { rm --force "$problem" && exit 0; }
read_settings "$config" >"$work/wanted"
if cmp --quiet "$failed" "$work/wanted"; then exit 1; fi
rm --force "$problem" "$failed"
trap '[ $? = 0 ] || [ -s "$problem" ] || report "could not apply the settings: see journalctl -u nix8s-reconfigure"' EXIT

version=$(read_image "$manifests/kube-apiserver.yaml" | sed 's/.*://')
own=$(kubeadm version --output=short)
# In the middle of an upgrade or its rollback, this kubeadm would write the flags of another release.
[ "${version%.*}" = "${own%.*}" ] || exit 0

fetch_published_settings
mkdir --parents "$state"
if [ ! -e "$state/applied" ]; then
  if [ -e "$state/earlier.yaml" ]; then
    read_settings "$state/earlier.yaml" >"$work/first"
  elif ! $is_api_up; then
    exit 0
  elif [ -s "$work/published" ]; then
    # This machine has joined with the published settings, which may be older than its system.
    jq --compact-output --sort-keys . "$work/published" >"$work/first"
  else
    cp "$work/wanted" "$work/first"
  fi
  if lacks_configured_setting; then
    jq '.ClusterConfiguration |= del(.apiServer.certSANs, .etcd.local.extraArgs)' "$work/first" >"$work/unknown"
    save "$work/unknown" attempt
  fi
  save "$work/first" applied
fi

if differs . "$state/applied" "$work/wanted" || [ -e "$state/attempt" ]; then
  apply_settings
  fetch_published_settings
fi
if $is_api_up; then
  # A control plane that a rollout has not reached yet must not publish its old settings again.
  if [ -e "$state/unpublished" ] || [ ! -s "$work/published" ]; then
    if differs . "$work/published" "$work/wanted"; then publish_settings; fi
  fi
  rm --force "$state/unpublished"
elif [ -e "$state/unpublished" ]; then
  report "the new settings are not in the ConfigMap kubeadm-config yet, because the API server does not answer"
fi
