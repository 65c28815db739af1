#!/usr/bin/env bash
# static.sh DIRECTORY: builds DIRECTORY/bin/nix8s, linked statically, so that it runs on every Linux with this
# architecture (NixOS has no dynamic loader at the path that programs for other distributions expect), and
# DIRECTORY/libexec/nix8s/nix8s-ARCHITECTURE-linux for other architectures.
#
# $NIX8S_ARCHITECTURES lists them, by default x86_64 and aarch64; this computer's own is always included.
# Other architectures need a C compiler: that of Zig, through cargo-zigbuild (cargo install cargo-zigbuild;
# pip install ziglang). $PROFILE is the profile of Cargo, by default release.
set -euo pipefail
cd "$(dirname "$0")/.."
directory=$1
profile=${PROFILE:-release}
own=$(uname -m)
musl_gcc=${CC_MUSL:-musl-gcc}

missing() {
  printf 'error: missing: %s\n' "$1" >&2
  exit 5
}

if ! command -v "$musl_gcc" >/dev/null; then
  if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends musl-tools >&2
  else
    missing "a C compiler for musl. Debian: apt-get install musl-tools"
  fi
fi

# build ARCHITECTURE PROGRAM
build() {
  local architecture=$1 program=$2 target=$1-unknown-linux-musl
  if [ "$architecture" != "$own" ] && ! command -v cargo-zigbuild >/dev/null; then
    echo "SKIPPED $architecture: cargo-zigbuild is not installed (cargo install cargo-zigbuild; pip install ziglang)" >&2
    return
  fi
  if [ ! -d "$(rustc --print target-libdir --target "$target")" ]; then
    command -v rustup >/dev/null || missing "Rust's standard library for $target, or rustup to fetch it: https://rustup.rs"
    rustup target add "$target" >&2
  fi
  if [ "$architecture" = "$own" ]; then
    env "CC_${target//-/_}=$musl_gcc" cargo build --profile "$profile" --locked --package nix8s --target "$target" >&2
  else
    cargo zigbuild --profile "$profile" --locked --package nix8s --target "$target" >&2
  fi
  install -D -m 755 "$built/$target/$profile/nix8s" "$program"
}

built=$(cargo metadata --format-version 1 --no-deps --offline | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')
build "$own" "$directory/bin/nix8s"
for architecture in ${NIX8S_ARCHITECTURES-x86_64 aarch64}; do
  [ "$architecture" = "$own" ] || build "$architecture" "$directory/libexec/nix8s/nix8s-$architecture-linux"
done
find "$directory" -type f -exec ls -l {} +
