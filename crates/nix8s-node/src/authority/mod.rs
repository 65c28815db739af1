//! Rotates the certificate authorities of a cluster.

pub mod k0s;
pub mod k3s;
pub mod kubeadm;
