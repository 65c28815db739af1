//! The real binary on hosts of the lab: a real sshd, systemd and Nix (development/lab.md). As root on Linux; otherwise SKIPPED.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod admission;
mod cards;
mod doctor;
mod evaluation;
mod health;
mod kubeadm;
mod onboarding;
mod peers;
mod place;
mod project;
mod remote_build;
mod service;
mod ssh;
mod switch;
mod vip;
