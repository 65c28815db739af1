#!/usr/bin/env bash
# Runs the tests that .ci/run leaves out. `make test-rest` calls this script, with the filters SCENARIOS and ALONE from the Makefile.
# The arguments select parts, because all parts together take longer than a GitHub job may run. A failure does not stop the run.
set -euo pipefail
cd "$(dirname "$0")/.."

read -ra scenarios <<<"${SCENARIOS:?}"
read -ra alone <<<"${ALONE:?}"
# An emulated server misses systemd's timeouts if it shares the processors with another test.
guide=(cluster::five_machines server::a rack::)
status=0

run_tests() {
  "${CARGO:?}" test --workspace --locked --no-fail-fast "$@" || status=1
}

run_part() {
  case $1 in
  planner)
    NIX8S_SEEDS=200 run_tests --test converge
    NIX8S_KILLS=500 run_tests --test cli kill::
    make mutate explore || status=1
    ;;
  nixos)
    run_tests --test nix
    run_tests --test clusters -- --test-threads=2 image:: nixos::
    ;;
  scenarios) run_tests -- --test-threads=2 --ignored "${scenarios[@]}" ;;
  features)
    # Every ignored test that belongs to no other part. `in_the_lab` is a subprocess of other tests.
    local skipped=(in_the_lab "${scenarios[@]}" "${alone[@]}" "${guide[@]}")
    run_tests -- --test-threads=2 --ignored "${skipped[@]/#/--skip=}"
    ;;
  alone) run_tests -- --test-threads=1 --ignored "${alone[@]}" ;;
  machines) run_tests -- --test-threads=1 --ignored "${guide[@]}" ;;
  esac
}

all=(planner nixos scenarios features alone machines)
[ $# -gt 0 ] || set -- "${all[@]}"
for part; do
  if [[ " ${all[*]} " != *" $part "* ]]; then
    echo "error: there is no part '$part'. Choose from: ${all[*]}" >&2
    exit 64
  fi
done

"$CARGO" run --locked --quiet --bin nix8s-lab -- --make all
PREFIX=target/installed scripts/install.sh
export NIX8S_BINARY=$PWD/target/installed/bin/nix8s
for part; do
  begun=$SECONDS
  run_part "$part"
  echo "== $part: $((SECONDS - begun)) s"
done
exit "$status"
