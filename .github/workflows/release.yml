# A tag such as v0.1.0 makes a release of that commit: `git tag v0.1.0 && git push origin v0.1.0`.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
jobs:
  release:
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    steps:
      - uses: actions/checkout@v4
      - name: The tag is the version that the program says
        run: test "$GITHUB_REF_NAME" = "v$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n1)"
      - run: sudo apt-get update && sudo apt-get install --yes musl-tools
      - run: make dist
      - name: One release for both architectures
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          mv target/dist/SHA256SUMS "target/dist/SHA256SUMS-$(uname -m)"
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --notes-file CHANGELOG.md || true
          gh release upload "$GITHUB_REF_NAME" target/dist/*
      - name: The operator's image for this architecture
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/nix8s-operator:${GITHUB_REF_NAME#v}-$(uname -m)
          echo "$GH_TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          docker tag "nix8s-operator:${GITHUB_REF_NAME#v}" "$image"
          docker push "$image"
  operator:
    needs: release
    runs-on: ubuntu-24.04
    steps:
      - name: One name for both architectures
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/nix8s-operator:${GITHUB_REF_NAME#v}
          echo "$GH_TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          docker buildx imagetools create --tag "$image" "$image-x86_64" "$image-aarch64"
