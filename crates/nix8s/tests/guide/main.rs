//! docs/getting-started/install.md, followed command by command with the real nixos-anywhere, NixOS's own modules and real Kubernetes: `make test-machine`.
//!
//! The tests need root, and checkouts in `NIX8S_NIXPKGS`, `NIX8S_DISKO` and `NIX8S_NIXOS_ANYWHERE` (development/lab.md). They run the binary
//! that `NIX8S_BINARY` names, or else this build.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod cluster;
mod guide;
mod hardware;
mod rack;
mod server;
mod user;
