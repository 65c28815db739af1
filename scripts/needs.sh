#!/usr/bin/env bash
# Makes sure that everything for building is installed: a Rust toolchain and a linker; with the argument `lab`, also what the hosts of the lab
# are made with. Installs Debian's packages if run as root there; otherwise prints what is missing and how to get it. The lab itself says
# what it lacks (crates/nix8s-lab/src/missing.rs).
set -euo pipefail

missing=()

# The minimum version of Rust, from Cargo.toml.
oldest=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$(dirname "$0")/../Cargo.toml")

if ! command -v cc >/dev/null; then
  if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    echo "Installing a C linker (gcc, libc6-dev), which Rust links with." >&2
    export DEBIAN_FRONTEND=noninteractive
    apt-get update -qq >&2
    apt-get install -qq --yes --no-install-recommends gcc libc6-dev >&2
  else
    missing+=("a C compiler. Debian: apt-get install gcc libc6-dev; others: your compiler package")
  fi
fi

if [ "${1-}" = lab ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  packages=()
  while read -r program package; do
    PATH="$PATH:/usr/sbin" command -v "$program" >/dev/null || packages+=("$package")
  done <<'END'
curl curl
debootstrap debootstrap
ip iproute2
ssh openssh-client
systemd-nspawn systemd-container
END
  if [ "${#packages[@]}" -gt 0 ]; then
    echo "Installing what the lab needs: ${packages[*]}." >&2
    export DEBIAN_FRONTEND=noninteractive
    apt-get update -qq >&2
    apt-get install -qq --yes --no-install-recommends "${packages[@]}" >&2
  fi
fi

if ! command -v cargo >/dev/null; then
  missing+=("Rust $oldest or newer. Get it from https://rustup.rs: curl --proto '=https' -sSf https://sh.rustup.rs | sh")
else
  found=$(rustc --version | cut -d' ' -f2)
  if [ "$(printf '%s\n' "$oldest" "${found%%-*}" | sort -V | head -n1)" != "$oldest" ]; then
    missing+=("Rust $oldest or newer; this is $found. With rustup: rustup update stable")
  fi
fi

if [ "${#missing[@]}" -gt 0 ]; then
  printf 'error: missing: %s\n' "${missing[@]}" >&2
  exit 5
fi
