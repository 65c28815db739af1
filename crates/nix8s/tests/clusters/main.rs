//! The real binary and real Kubernetes, k3s and kubeadm, on hosts of the lab (development/lab.md). As root on Linux; otherwise SKIPPED.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod addons;
mod alone;
mod api;
mod authorities;
mod availability;
mod background;
mod branch;
mod chart;
mod chart_speed;
mod cilium;
mod complete;
mod conformance;
mod cozystack;
mod created;
mod defaults;
mod doctor;
mod facts;
mod faults;
mod five;
mod flux;
mod health;
mod helm;
mod image;
mod interrupted;
mod k0s;
mod killed;
mod kubeadm;
mod kubeconfig;
mod life;
mod monitoring;
mod nixos;
mod node;
mod object_speed;
#[path = "../hosts/place.rs"]
mod place;
mod plan_speed;
mod protected;
mod real;
mod recovery;
mod reinstall;
mod released;
mod removal;
mod renumber;
mod saved_plan;
mod site;
mod small;
mod speed;
mod stale;
mod team;
mod unseen;
mod upkeep;
mod virtual_machine;
mod whole;
