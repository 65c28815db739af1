name: Prepare the lab
description: Restores the caches, and provides `as-root`, which runs a command as root with this job's tools.
runs:
  using: composite
  steps:
    # Each release of Rust has new lints, and `make lint` treats every warning as an error.
    - shell: bash
      run: rustup toolchain install 1.95.0 --profile default && rustup default 1.95.0
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: actions/cache@v4
      with:
        # The Debian roots contain device nodes and files of root, which the cache cannot restore.
        path: |
          ~/.cache/nix8s-ci
          ~/.cache/nix8s-lab/addons-*
          ~/.cache/nix8s-lab/etcd-*
          ~/.cache/nix8s-lab/k3s-*
          ~/.cache/nix8s-lab/kubernetes-*
          ~/.cache/nix8s-lab/network-*
          ~/.cache/nix8s-lab/runtime-*
        key: ${{ github.job }}-${{ hashFiles('Cargo.lock', '.ci/*', 'crates/nix8s-lab/go/**') }}
        restore-keys: ${{ github.job }}-
    - shell: bash
      run: |
        sudo apt-get update -qq
        sudo apt-get install -qq --yes debian-archive-keyring
        sudo tee /usr/local/bin/as-root >/dev/null <<'END'
        #!/bin/sh
        exec sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" "$@"
        END
        sudo chmod 755 /usr/local/bin/as-root
