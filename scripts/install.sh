#!/usr/bin/env bash
# Builds nix8s and installs it below $PREFIX: by default /usr/local for root, and ~/.local for other users.
# $MACHINES lists the architectures of your machines (x86_64, aarch64) if they differ from this computer's.
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "$(id -u)" = 0 ]; then prefix=${PREFIX:-/usr/local}; else prefix=${PREFIX:-$HOME/.local}; fi
# The shell does not expand the tilde in `make install PREFIX=~/bin` everywhere.
prefix=${prefix/#\~/$HOME}
# Fail before the build, which takes minutes.
if ! mkdir -p "$prefix/bin" || [ ! -w "$prefix/bin" ]; then
  echo "error: cannot write to $prefix/bin. Choose another directory with: make install PREFIX=DIRECTORY" >&2
  exit 1
fi
# The advice about $PATH needs an absolute path.
[[ $prefix == /* ]] || prefix=$PWD/$prefix

finish() {
  scripts/share.sh "$prefix"
  echo "Installed $("$prefix/bin/nix8s" version) in $prefix/bin."
  if [ ! "$(PATH=$users_path command -v nix8s)" -ef "$prefix/bin/nix8s" ]; then
    echo "Your shell does not find this nix8s yet. Run: export PATH=\"$prefix/bin:\$PATH\""
  fi
  exit
}
users_path=$PATH
export PATH=$PATH:$HOME/.cargo/bin

# Without Rust, Nix builds the flake's package. The link in lib protects the package from garbage collection.
if ! command -v cargo >/dev/null && command -v nix >/dev/null; then
  mkdir -p "$prefix/lib"
  # An update keeps the architectures of the earlier installation.
  for architecture in x86_64 aarch64; do
    if [ "$architecture" != "$(uname -m)" ] && [ -e "$prefix/lib/nix8s/libexec/nix8s/nix8s-$architecture-linux" ]; then MACHINES=all; fi
  done
  nix --extra-experimental-features 'nix-command flakes' build --out-link "$prefix/lib/nix8s" ".#nix8s${MACHINES:+-all-machines}"
  ln -sf ../lib/nix8s/bin/nix8s "$prefix/bin/nix8s"
  finish
fi

scripts/needs.sh
# The user's compiler flags, such as target-cpu=native, describe this computer, and nix8s-node runs on others.
export CARGO_ENCODED_RUSTFLAGS=
programs=(nix8s)
if [ "$(uname -s)" = Linux ]; then
  if [ -z "${NIX8S_STATIC_LIBC-}" ] && [ ! -e "$(cc -print-file-name=libc.a)" ]; then
    echo "error: missing: the static C library, which nix8s-node needs. Debian: apt-get install libc6-dev; Fedora: dnf install glibc-static" >&2
    exit 5
  fi
  own=$(uname -m)
  programs+=(nix8s-node)
  machines=${MACHINES:-$own}
else
  own=none
  machines=${MACHINES:-x86_64 aarch64}
fi
# A program from an earlier installation is built again, because its version has to match the version of nix8s.
for architecture in x86_64 aarch64; do
  [ ! -e "$prefix/libexec/nix8s/nix8s-$architecture-linux" ] || machines+=" $architecture"
done

# Nothing is installed until everything is built.
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
for architecture in $(tr ' ,' '\n' <<<"$machines" | sort -u); do
  [ "$architecture" = "$own" ] || scripts/node.sh "$architecture" "$stage"
done
cargo build --release --locked --package nix8s
built=$(scripts/target-directory.sh)/release
for program in "${programs[@]}"; do
  install -m 755 "$built/$program" "$prefix/bin/$program"
done
if [ -d "$stage/libexec" ]; then
  mkdir -p "$prefix/libexec/nix8s"
  install -m 755 "$stage"/libexec/nix8s/* "$prefix/libexec/nix8s/"
fi
finish
