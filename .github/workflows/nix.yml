# What needs the real nixpkgs: the package, the evaluation of every example, and clusters in virtual machines.
name: nix
on:
  pull_request:
  push:
    branches: [main]
  # The release branches of nixpkgs move.
  schedule:
    - cron: "17 3 * * 1"
  workflow_call:
permissions:
  contents: read
jobs:
  # With the lock file, as users install it.
  package:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: cachix/install-nix-action@v31
      - run: nix profile install --no-update-lock-file --print-build-logs .
      - name: nix8s-node runs without any library
        run: sudo chroot "$(dirname "$(readlink -f "$(command -v nix8s)")")" /nix8s-node version
      - name: make install works without Rust, and survives a garbage collection
        run: |
          nix profile remove --all
          mv ~/.cargo ~/.cargo.unused
          make install PREFIX=~/installed
          nix-collect-garbage
          ~/installed/bin/nix8s version

  release:
    strategy:
      fail-fast: false
      matrix:
        release: ["26.05", "26.11"]
        check: [flake, uefi, installer, ha, kubeadm, pxe]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      NIXPKGS: github:NixOS/nixpkgs/nixos-${{ matrix.release }}
      CHECK: ${{ matrix.check }}
    steps:
      - uses: actions/checkout@v4
      - uses: cachix/install-nix-action@v31
        with:
          enable_kvm: true
      - if: matrix.check == 'flake'
        run: |
          nix flake check --override-input nixpkgs "$NIXPKGS" --print-build-logs
          nix build --override-input nixpkgs "$NIXPKGS" --print-build-logs .#nix8s
      - if: matrix.check != 'flake'
        run: nix build --override-input nixpkgs "$NIXPKGS" --print-build-logs ".#vmTests.x86_64-linux.$CHECK"

  # The tests that compare Rust with Nix, and that .ci/run skips because it has no nixpkgs. The tests
  # in lab:: compare with the modules of 24.11, and the test of kernel modules needs root; the nightly workflow runs both.
  compare:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: cachix/install-nix-action@v31
      - run: sudo apt-get install --yes efibootmgr
      - run: |
          export NIX8S_SKIP_LOG="$RUNNER_TEMP/skipped"
          touch "$NIX8S_SKIP_LOG"
          inputs=$(nix flake archive --json)
          locate() { jq --raw-output --arg name "$1" '.inputs[$name].path' <<<"$inputs"; }
          NIX8S_NIXPKGS=$(locate nixpkgs) NIX8S_DISKO=$(locate disko) NIX8S_FLAKE_PARTS=$(locate flake-parts) \
            cargo test --locked --package nix8s --test nix -- --skip lab:: --skip kernel_modules::
          cargo xtask skips "$NIX8S_SKIP_LOG"
