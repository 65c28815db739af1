#!/usr/bin/env bash
# Shows everything in the simulation: a cluster is created from nothing, a change is rolled out, a member is
# removed. Usage: demo.sh PATH-OF-NIX8S
set -euo pipefail

binary=$(realpath "$1")
example=$(realpath "$(dirname "$0")/../examples/demo-ha.yaml")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
export NIX8S_STATE_DIR="$folder/state"
start=$SECONDS

if [ -t 1 ] && [ -z "${NO_COLOR:-}" ]; then
  bold=$'\e[1m' plain=$'\e[0m'
else
  bold='' plain=''
fi

chapter() {
  printf '\n%s# %s%s\n' "$bold" "$*" "$plain"
}

# Prints a command as the user would type it, then runs it.
run() {
  printf '\n%s$ nix8s %s%s\n' "$bold" "$*" "$plain"
  "$binary" "$@" </dev/null
}

# Changes the configuration with a sed script, and shows the difference. It fails if nothing changes, which
# means that the example was edited without this script.
edit() {
  cp nix8s.yaml before.yaml
  sed -i "$1" nix8s.yaml
  printf '\n%s$ edit nix8s.yaml%s\n' "$bold" "$plain"
  if diff --unified=1 before.yaml nix8s.yaml | tail -n +3; then
    echo "error: the edit '$1' changed nothing" >&2
    exit 1
  fi
}

chapter "A configuration: three control planes, three workers, one address for the API."
cp "$example" nix8s.yaml
run validate
run plan --simulate

chapter "Do it. Blank machines, and now and then something goes wrong: it is tried again."
run apply --simulate --yes --seed 17 --faults some
run status --simulate

chapter "A new Kubernetes version, and a kernel parameter for every machine."
edit 's/version: "1\.35"/version: "1.36"/
s/^  machine:$/  machine:\n    boot:\n      kernelParams: [panic=30]/'
run plan --simulate

chapter "The policy does not allow one run to interrupt six machines, so the command approves them explicitly."
run plan --simulate --max-affected 6
run apply --simulate --yes --max-affected 6 --faults some

chapter "A worker leaves: it is no longer in the file."
edit '/^      worker2:/d'
run plan --simulate
run apply --simulate --yes --faults some
run status --simulate
run plan --simulate

chapter "That was the simulated world, and took $((SECONDS - start)) seconds."
cat <<END

For your own cluster, follow docs/getting-started/install.md: the same commands without --simulate install real machines.
END
