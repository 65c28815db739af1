//! Generates realistic configurations with any number of machines, for benchmarks.

use std::fmt::Write;
use std::net::Ipv4Addr;

/// The size of a fleet.
#[derive(Debug, Clone, Copy)]
pub struct Fleet {
    /// The number of clusters.
    pub clusters: usize,
    /// The number of machines in each cluster; three of them are control planes.
    pub machines_per_cluster: usize,
    /// The number of additional workers in the last cluster.
    pub extra: usize,
}

/// The first machine's address. 172.16.0.0/12 has room for a million, and overlaps no default network of
/// Kubernetes.
const FIRST_ADDRESS: u32 = u32::from_be_bytes([172, 16, 0, 10]);

/// The number of machines for which the default pod network has room.
const DEFAULT_NETWORK_MACHINES_MAX: usize = 256;

/// The number of control planes in each cluster.
const CONTROL_PLANES: usize = 3;

impl Fleet {
    /// The number of machines.
    pub fn machine_count(self) -> usize {
        self.clusters * self.machines_per_cluster + self.extra
    }

    /// The name of the last cluster.
    pub fn last_cluster(self) -> String {
        cluster_name(self.clusters - 1)
    }

    /// The configuration, as YAML.
    pub fn to_yaml(self) -> String {
        let mut yaml = String::from(TEMPLATES);
        let mut address = FIRST_ADDRESS;
        let mut next = || {
            address += 1;
            Ipv4Addr::from(address)
        };
        for cluster in 0..self.clusters {
            let name = cluster_name(cluster);
            let vip = next();
            let extra = if cluster + 1 == self.clusters { self.extra } else { 0 };
            let is_large = self.machines_per_cluster + extra > DEFAULT_NETWORK_MACHINES_MAX;
            let network = if is_large { "    network: { podCidr: 10.64.0.0/10 }\n" } else { "" };
            write!(yaml, "  {name}:\n    distribution: k3s\n    version: \"1.34\"\n    ha: {{ vip: {vip} }}\n{network}    members:\n")
                .expect("a String takes everything");
            for member in 0..self.machines_per_cluster + extra {
                let (kind, node) = if member < CONTROL_PLANES { ("cp", "server") } else { ("w", "worker") };
                writeln!(yaml, "      {kind}{member}: {{ node: {node}, ip: {} }}", next())
                    .expect("a String takes everything");
            }
        }
        yaml
    }
}

/// The name of a cluster, by its number.
pub fn cluster_name(number: usize) -> String {
    format!("c{number:04}")
}

const TEMPLATES: &str = "\
nodes:
  base:
    install: { disk: /dev/disk/by-id/nvme-main }
    boot: { kernelParams: [console=ttyS0] }
  server: { extends: base, role: control-plane }
  worker:
    extends: base
    role: worker
    kubernetes: { labels: { tier: general } }
provisioning:
  nixos-anywhere: {}
clusters:
";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fleet_has_as_many_machines_as_it_says() {
        let fleet = Fleet { clusters: 3, machines_per_cluster: 5, extra: 1 };
        let yaml = fleet.to_yaml();
        assert_eq!(yaml.matches("ip: ").count(), fleet.machine_count() + fleet.clusters);
        assert_eq!(yaml.matches("node: server").count(), 9);
        assert!(yaml.contains("172.16.0.11"));
    }
}
