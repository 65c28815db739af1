#!/bin/sh
# Copies the modules and the lib of nixpkgs, and disko, into the operator's home: sources.sh NIXPKGS DISKO
# HOME
set -eu
cp -r "$1/nixos" "$1/lib" "$3/nixpkgs/"
rm -rf "$3/nixpkgs/nixos/tests"
mv "$3/nixpkgs/nixos/lib/eval-config.nix" "$3/nixpkgs/nixos/lib/eval-config-of-nixos.nix"
mv "$3/nixpkgs/eval-config.nix" "$3/nixpkgs/nixos/lib/"
mkdir "$3/disko"
cp -r "$2/." "$3/disko/"
# Every word that could be the name of a package.
grep -rhoE --include='*.nix' "[A-Za-z][A-Za-z0-9_'-]*" "$3/nixpkgs/nixos" "$3/disko" | sort -u |
  sed 's/.*/"&": 0/' | paste -sd , | sed 's/.*/{&}/' > "$3/nixpkgs/names.json"
