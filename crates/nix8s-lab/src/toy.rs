//! The toy flake: systems that look like NixOS from outside, for installation in the lab.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use crate::error::LabError;
use crate::error::with_io_context;
use crate::programs::VERSIONS;

/// The files that are the same in every lab.
const FILES: &[(&str, &str)] = &[
    ("flake.nix", include_str!("toy/flake.nix")),
    ("system.nix", include_str!("toy/system.nix")),
    ("build.sh", include_str!("toy/build.sh")),
    ("activate.sh", include_str!("toy/activate.sh")),
    ("init.sh", include_str!("toy/init.sh")),
    ("switch-to-configuration.sh", include_str!("toy/switch-to-configuration.sh")),
    ("kubernetes.nix", include_str!("toy/kubernetes.nix")),
    ("k0s.txt", include_str!("toy/k0s.txt")),
    ("k3s.txt", include_str!("toy/k3s.txt")),
    ("kubeadm.txt", include_str!("toy/kubeadm.txt")),
    ("nix8s-switch.service", include_str!("toy/nix8s-switch.service")),
];

/// Writes the flake.
pub fn write_flake(directory: &Path, clusters: &str) -> Result<(), LabError> {
    let programs = directory.join("programs");
    with_io_context(|| format!("make {}", programs.display()), fs::create_dir_all(&programs))?;
    let system = format!("{}-linux", std::env::consts::ARCH);
    let fleet = format!("{{ \"system\": \"{system}\", \"clusters\": {clusters} }}\n");
    for (name, text) in FILES.iter().copied().chain([("fleet.json", fleet.as_str())]) {
        let path = directory.join(name);
        with_io_context(|| format!("write {}", path.display()), fs::write(&path, text))?;
    }
    Ok(())
}

/// The Kubernetes distribution of a cluster in the lab.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Distribution {
    /// One program with its own containerd and flannel.
    K3s,
    /// Static pods, and any pod network that is installed.
    Kubeadm,
    /// One program that starts all others, and any pod network that is installed.
    K0s,
}

impl Distribution {
    fn name(self) -> &'static str {
        match self {
            Self::K3s => "k3s",
            Self::Kubeadm => "kubeadm",
            Self::K0s => "k0s",
        }
    }

    /// A release in the notation of the configuration and of nixpkgs.
    pub fn version(self, release: &str) -> String {
        match self {
            Self::K3s => format!("v{release}+k3s1"),
            Self::Kubeadm => format!("v{release}"),
            Self::K0s => format!("v{release}+k0s.0"),
        }
    }

    /// The version that the distribution's Nodes report.
    pub fn node_version(self, release: &str) -> String {
        match self {
            // The same for every build of a release.
            Self::K0s => format!("v{release}+k0s"),
            Self::K3s | Self::Kubeadm => self.version(release),
        }
    }
}

/// Settings, by distribution, for clusters whose machines are containers of systemd-nspawn.
pub const SETTINGS: &str = include_str!("toy/settings.json");

/// The role of a host, by its name.
fn role(host: &str) -> &'static str {
    if host.starts_with("cp") { "control-plane" } else { "worker" }
}

/// Systems for a cluster of these hosts, in the JSON format of the toy flake.
pub fn render_fleet(distribution: Distribution, hosts: &[(&str, &str)], settings: &[(&str, &str)]) -> String {
    let machine = |(host, address): &(&str, &str)| {
        let more: String =
            settings.iter().filter(|(of, _)| of == host).map(|(_, setting)| format!(", {setting}")).collect();
        let (distribution, role) = (distribution.name(), role(host));
        format!(
            r#""prod-{host}": {{ "kubernetes": {{ "distribution": "{distribution}", "role": "{role}", "address": "{address}" }}{more} }}"#
        )
    };
    let machines: Vec<String> = hosts.iter().map(machine).collect();
    let versions: Vec<String> =
        VERSIONS.iter().map(|release| format!("{:?}", distribution.version(release))).collect();
    format!(
        r#"{{ "prod": {{ "versions": [{}], "machines": {{ {} }} }} }}"#,
        versions.join(", "),
        machines.join(", ")
    )
}

/// The configuration of a cluster of these hosts, starting with this release.
pub fn render_configuration(distribution: Distribution, release: &str, hosts: &[(&str, &str)]) -> String {
    let settings: serde_json::Value = serde_json::from_str(SETTINGS).expect("it is JSON");
    let settings = settings[distribution.name()].as_object().expect("a map for each distribution");
    let mut text = format!(
        "# Hosts of the lab. Their systems are those of flake.nix next to it; fleet.json says what is in them.\n\
         nodes:\n  metal:\n    install: {{ disk: /dev/sda }}\n    kubernetes: {{ labels: {{ example.com/lab: 'yes' }} }}\nprovisioning:\n  nixos-anywhere: {{}}\n\
         clusters:\n  prod:\n    version: {}\n    distribution: {}\n    provisioner: nixos-anywhere\n    \
         gates: {{ soak: 2s }}\n    upgrade: {{ pause: 0s }}\n",
        distribution.version(release),
        distribution.name(),
    );
    // JSON is YAML.
    for (key, value) in settings {
        let _ = writeln!(text, "    {key}: {value}");
    }
    text.push_str("    members:\n");
    for (host, address) in hosts {
        let _ = writeln!(text, "      {host}: {{ node: metal, role: {}, ip: {address} }}", role(host));
    }
    text
}
