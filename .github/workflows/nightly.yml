# Every test that the ci workflow leaves out because it takes too long or needs a checkout from GitHub.
name: nightly
on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  rest:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    # All parts together take longer than a job may run.
    strategy:
      fail-fast: false
      matrix:
        part: [planner, nixos, scenarios, features, alone, machines]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/lab
      - uses: cachix/install-nix-action@v31
      # The lab runs the modules of NixOS over Debian's programs, which fit the modules of 24.11 (development/lab.md).
      - name: Fetch the sources that are in no package registry
        run: |
          fetch() { echo "$1=$(nix flake prefetch --json "$2" | jq --raw-output .storePath)" >>"$GITHUB_ENV"; }
          locked() { jq --raw-output ".nodes.\"$1\".locked | \"github:\(.owner)/\(.repo)/\(.rev)\"" flake.lock; }
          fetch NIX8S_NIXPKGS github:NixOS/nixpkgs/nixos-24.11
          fetch NIX8S_DISKO "$(locked disko)"
          fetch NIX8S_FLAKE_PARTS "$(locked flake-parts)"
          fetch NIX8S_NIXOS_ANYWHERE github:nix-community/nixos-anywhere/1.13.0
      - name: Build the earlier release whose cluster this commit must take over
        if: matrix.part == 'features'
        run: |
          cargo install --locked --debug --root "$RUNNER_TEMP/released" --git "file://$PWD" --rev 2ce9bccf nix8s
          echo "NIX8S_RELEASED=$RUNNER_TEMP/released/bin/nix8s" >>"$GITHUB_ENV"
      - run: |
          # shellcheck disable=SC2016
          as-root bash -euo pipefail -c 'export PARTS=${{ matrix.part }}; . .ci/setup; part test-rest; cargo xtask skips "$NIX8S_SKIP_LOG"'

  # The host tests, with the Nix and the OpenSSH that Debian testing has tonight.
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/lab
      - run: as-root bash -euo pipefail -c 'export NIX8S_LAB_NEWEST=1; . .ci/setup; part test-hosts'
