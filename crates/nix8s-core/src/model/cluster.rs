//! The model of a cluster: its machines and settings.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Deserializer;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::AnywhereSettings;
use super::Backup;
use super::Bootstrap;
use super::BuildOn;
use super::ClusterName;
use super::Concurrency;
use super::Distribution;
use super::ImageAccess;
use super::Machine;
use super::MachineName;
use super::Networks;
use super::ObjectSet;
use super::Policy;
use super::ReconcilerSettings;
use super::Role;
use super::RunsOn;
use super::ScriptBody;
use super::SecretSettings;
use super::Terraform;
use super::Version;
use crate::model::provision::FirstSystem;
use crate::value::maintenance::Maintenance;

/// The value of `defaults`. What the date selects never changes: `nix/lib/production.nix` has the table.
pub const DEFAULTS: &str = "2026-12";

/// The first minor release of Kubernetes with `matchLabelKeys` in pod affinities, which the production defaults use.
pub const DEFAULTS_MINOR_MIN: u32 = 31;

/// The branch of nixpkgs for configurations without the key `nixpkgs`. Do not change this value: a change would update the
/// machines of all such projects. New projects get a current release from their template.
pub const DEFAULT_NIXPKGS: &str = "nixos-26.05";

/// A resolved cluster.
#[derive(Debug, Clone, Serialize)]
pub struct Cluster {
    /// The key in `clusters`.
    pub name: ClusterName,
    /// The Kubernetes distribution of the cluster.
    pub distribution: Distribution,
    /// The wanted Kubernetes version.
    pub version: Version,
    /// The branch of nixpkgs that a generated flake builds its systems from, for example `nixos-26.11`.
    #[serde(skip)]
    pub nixpkgs: String,
    /// `networking.domain`: an additional name in certificates, and the suffix of host names.
    pub domain: Option<String>,
    /// The DNS domain of services (default: cluster.local).
    pub cluster_domain: String,
    /// Networks of pods and services.
    pub network: ClusterNetwork,
    /// How the API stays reachable if a control plane fails.
    pub ha: Ha,
    /// How changes are rolled out.
    pub upgrade: Upgrade,
    /// The health checks after installations and updates.
    pub gates: Gates,
    /// Where the cluster's secrets are stored.
    pub secrets: SecretSettings,
    /// How and when the cluster is backed up.
    pub backup: Backup,
    /// How the machines reach container registries.
    #[serde(skip_serializing_if = "ImageAccess::is_default")]
    pub images: ImageAccess,
    /// The distribution settings whose change needs more than an ordinary rollout. Only simulated systems report these values. For
    /// real systems, Nix computes the values.
    #[serde(skip)]
    pub watched: WatchedSettings,
    /// The Cozystack release to run, if any.
    pub platform: Option<Platform>,
    /// The cluster's other object sets: manifests, charts and address pools. Each set comes after the sets that it depends on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<ObjectSet>,
    /// Where the systems for updates are built.
    #[serde(skip_serializing_if = "BuildOn::is_auto")]
    pub build: BuildOn,
    /// How nixos-anywhere installs the machines.
    pub anywhere: AnywhereSettings,
    /// The flake that defines the cluster's systems, if it is not the project's flake.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flake: Option<String>,
    /// The output of the project's flake that has the systems, if the flake has no outputs for nix8s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub systems_from: Option<SystemsFrom>,
    /// The Terraform settings, if Terraform creates any of the machines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub terraform: Option<Terraform>,
    /// The user's scripts, phases and reconcilers.
    pub bootstrap: Bootstrap,
    /// Every member, by the name of its machine.
    pub machines: BTreeMap<MachineName, Arc<Machine>>,
    /// The fleet's loop settings, copied here for planning.
    pub reconciler: ReconcilerSettings,
    /// The maintenance windows.
    #[serde(skip)]
    pub maintenance: Option<Maintenance>,
    /// The URL that is notified about rollouts. It may refer to a secret.
    #[serde(skip)]
    pub webhook: Option<String>,
    /// The entries of `acknowledgedWarnings`.
    #[serde(skip)]
    pub acknowledged_warnings: Vec<String>,
    /// Whether the cluster has selected the production defaults of [`DEFAULTS`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_defaults: bool,
    /// The fleet's policy, copied here for planning.
    pub policy: Policy,
}

/// The settings of a distribution whose change needs more than an ordinary rollout, as a system reports them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WatchedSettings {
    /// The settings that cannot take effect on a running cluster, by key. `None` for systems built by an older version of nix8s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed: Option<BTreeMap<String, String>>,
    /// A digest of the settings that a worker fetches from a control plane when it starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_control_planes: Option<String>,
}

/// The values of `systemsFrom`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SystemsFrom {
    /// The user's systems, which run Kubernetes themselves.
    NixosConfigurations,
    /// The systems that nix8s's modules make from a `clusterConfig`.
    ClusterConfig,
}

impl Cluster {
    /// Whether the user's flake configures and starts Kubernetes.
    pub fn has_own_kubernetes(&self) -> bool {
        self.systems_from == Some(SystemsFrom::NixosConfigurations)
    }
    /// The control planes, ordered by name, including those with `skip`.
    pub fn control_planes(&self) -> impl Iterator<Item = &Arc<Machine>> {
        self.machines.values().filter(|m| m.role == Role::ControlPlane)
    }

    /// The control planes, ordered by name, except those with `skip`.
    pub fn managed_control_planes(&self) -> impl Iterator<Item = &Machine> {
        self.control_planes().map(AsRef::as_ref).filter(|machine| !machine.skip)
    }

    /// Whether a machine keeps its existing SSH host key instead of getting a generated key. This is the case if nix8s does not
    /// install the machine, if the user's flake runs Kubernetes itself, if the key is in the configuration, or if nixos-anywhere
    /// copies the key.
    pub fn keeps_host_key(&self, machine: &Machine) -> bool {
        let by_provisioner = match machine.provisioner.row().first_system {
            FirstSystem::Installed => self.anywhere.copy_host_keys,
            FirstSystem::TakenOver => true,
        };
        // The user's own systems may decrypt their secrets with the host key.
        by_provisioner || self.has_own_kubernetes() || machine.ssh.host_key.is_some()
    }

    /// How many steps of each lane may run at once.
    pub fn concurrency(&self) -> Concurrency {
        self.reconciler.concurrency
    }
}

/// `network` of a cluster.
#[derive(Debug, Clone, Serialize)]
pub struct ClusterNetwork {
    /// Addresses of pods (default: 10.42.0.0/16).
    pub pod_cidr: Networks,
    /// Addresses of services (default: 10.43.0.0/16).
    pub service_cidr: Networks,
    /// The address of the DNS service (default: the tenth address of `service_cidr`).
    pub cluster_dns: IpAddr,
    /// Encryption of traffic between machines.
    pub mesh: Mesh,
    /// Whether these networks, or the domain, come from the distribution's own settings instead of `network`.
    #[serde(rename = "is_told_otherwise")]
    pub is_configured_otherwise: bool,
    /// Whether the distribution includes a pod network. If not, the pod network is installed after the first machine has joined.
    pub connects_pods: bool,
    /// The name of the pod network; `none` if the user installs one.
    pub cni: String,
    /// The object set that installs the pod network, if nix8s applies it: `helm.cilium`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cni_set: Option<String>,
}

/// The names of the charts that install a pod network, as releases of Helm.
pub const NETWORK_CHARTS: &[&str] = &["flannel", "cilium", "calico", "kube-ovn"];

/// Encryption of traffic between machines: `network.mesh`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mesh {
    /// Traffic is not encrypted by nix8s.
    None,
    /// WireGuard between all machines.
    Wireguard,
}

/// High availability of the API: `ha`.
#[derive(Debug, Clone, Serialize)]
pub struct Ha {
    /// How the virtual IP is provided.
    pub mode: HaMode,
    /// The virtual IP of the API.
    pub vip: Option<IpAddr>,
    /// The address that a NAT router forwards to the virtual IP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_ip: Option<IpAddr>,
    /// The API endpoint in kubeadm's own settings (`controlPlaneEndpoint`), which replaces the virtual IP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The network interface for the virtual IP.
    pub interface: Option<String>,
    /// The port of the API for clients (default: 6443, or 8443 with HAProxy on the control planes).
    pub port: u16,
    /// The VRRP router id, 1 to 255 (RFC 5798); by default derived from the cluster's name.
    pub vrrp_id: u8,
    /// The control plane that initialises the cluster, unless a first server has already been elected.
    pub first_server: MachineName,
}

/// How the virtual IP is provided: `ha.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum HaMode {
    /// VRRP by keepalived on the control planes.
    Keepalived,
    /// kube-vip as a static pod.
    KubeVip,
    /// HAProxy on the control planes, behind the virtual IP.
    Haproxy,
    /// The user's own load balancer provides the virtual IP.
    External,
    /// There is no virtual IP.
    None,
}

/// `upgrade`: how changes are rolled out.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// Whether workers are updated a few at a time or all at once.
    pub strategy: Strategy,
    /// How many workers may be down at once, including those that are down already.
    pub max_unavailable: u32,
    /// Whether control planes are changed before workers if the Kubernetes version stays the same.
    pub control_planes_first: bool,
    /// How long a drain may take.
    #[serde(with = "crate::value::size::duration")]
    pub drain_timeout: Duration,
    /// The pause between one machine and the next.
    #[serde(with = "crate::value::size::duration")]
    pub pause: Duration,
    /// When a switch reboots the machine.
    pub reboot: Reboot,
    /// Whether a machine that fails its health checks rolls back to the previous system.
    pub rollback: bool,
    /// How many machines may fail their health checks before the rollout stops.
    pub failure_budget: u32,
}

impl Upgrade {
    /// The effective limit on unavailable workers, which depends on the strategy (rule 5).
    pub fn max_unavailable_workers(&self) -> u32 {
        match self.strategy {
            Strategy::Rolling => self.max_unavailable,
            Strategy::Parallel => u32::MAX,
        }
    }
}

/// How a change is rolled out to machines: `upgrade.strategy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Strategy {
    /// At most `max_unavailable` workers at once.
    Rolling,
    /// All workers at once; control planes still one by one.
    Parallel,
}

/// When a switch reboots the machine: `upgrade.reboot`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Reboot {
    /// If kernel, initrd or systemd have changed.
    Auto,
    /// Never; the plan reports when a reboot is due.
    Never,
    /// After every switch.
    Always,
}

/// `gates`: the health checks after installations and updates.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Gates {
    /// Whether the Kubernetes node must be Ready.
    pub ready: bool,
    /// systemd units that must be active.
    #[serde(default)]
    pub units: Vec<String>,
    /// Patterns of the systemd units whose failure neither fails a switch nor counts as a health problem.
    #[serde(default, rename = "ignoreUnits", skip_serializing_if = "Vec::is_empty")]
    pub ignore_units: Vec<String>,
    /// URLs that must answer as expected.
    #[serde(default, deserialize_with = "complete", skip_serializing_if = "Vec::is_empty")]
    pub http: Vec<HttpGate>,
    /// Commands that must succeed.
    #[serde(default, deserialize_with = "complete", skip_serializing)]
    pub script: Vec<ScriptGate>,
    /// Prometheus queries whose result must be within limits.
    #[serde(default, deserialize_with = "complete", skip_serializing)]
    pub promql: Vec<PromqlGate>,
    /// How long to wait after all health checks have passed, before the checks must pass again.
    #[serde(with = "crate::value::size::duration")]
    pub soak: Duration,
    /// The number of attempts before a health check counts as failed.
    pub retries: u32,
    /// The time limit for each attempt.
    #[serde(with = "crate::value::size::duration")]
    pub timeout: Duration,
    /// What a rollout waits for between two machines. Machines do not get this part.
    #[serde(default, skip_serializing)]
    pub workloads: WorkloadGates,
}

/// `gates.workloads`: what a rollout waits for between two machines.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadGates {
    /// Patterns of the workloads that a rollout does not wait for.
    #[serde(default)]
    pub accept_outage: Vec<String>,
    /// Commands that must succeed.
    #[serde(default, deserialize_with = "complete")]
    pub script: Vec<ScriptGate>,
    /// Prometheus queries whose result must be within limits.
    #[serde(default, deserialize_with = "complete")]
    pub promql: Vec<PromqlGate>,
    /// How long a run waits while nothing changes.
    #[serde(with = "crate::value::size::duration")]
    pub timeout: Duration,
}

impl WorkloadGates {
    /// Whether the user accepts that a rollout interrupts this workload.
    pub fn accepts_outage(&self, workload: &str) -> bool {
        self.accept_outage.iter().any(|pattern| super::unit::matches_pattern(pattern, workload))
    }

    /// Whether a drain may override this workload's budget. A pattern is not enough, because it may also match a storage system.
    pub fn overrides_budget(&self, workload: &str) -> bool {
        self.accept_outage.iter().any(|name| name == workload)
    }

    /// Whether the user has added checks.
    pub fn has_checks(&self) -> bool {
        !self.script.is_empty() || !self.promql.is_empty()
    }
}

/// Keeps only complete entries: missing keys have been reported already.
fn complete<'de, D: Deserializer<'de>, T: DeserializeOwned>(from: D) -> Result<Vec<T>, D::Error> {
    let all = Vec::<serde_json::Value>::deserialize(from)?;
    Ok(all.into_iter().filter_map(|gate| serde_json::from_value(gate).ok()).collect())
}

/// An entry of `gates.http`.
#[derive(Debug, Clone, Serialize, Deserialize, PartialEq, Eq)]
pub struct HttpGate {
    /// The URL, `http://` or `https://`.
    pub url: String,
    /// The expected status code.
    pub expect: u16,
}

/// An entry of `gates.script`.
#[derive(Debug, Clone, Deserialize, PartialEq, Eq)]
pub struct ScriptGate {
    /// The command.
    pub run: ScriptBody,
    /// Where the command runs.
    #[serde(rename = "where", default = "run_locally")]
    pub place: RunsOn,
}

fn run_locally() -> RunsOn {
    RunsOn::Local
}

/// An entry of `gates.promql`. Exactly one limit is set.
#[derive(Debug, Clone, Deserialize, PartialEq)]
pub struct PromqlGate {
    /// The URL of Prometheus.
    pub url: String,
    /// The query.
    pub query: String,
    /// The result must be below this number.
    pub below: Option<f64>,
    /// The result must be above this number.
    pub above: Option<f64>,
}

/// The desired release of a platform on top of Kubernetes. Plans compare it with the running release.
#[derive(Debug, Clone, Serialize)]
pub struct Platform {
    /// The platform's name: `cozystack`.
    pub name: String,
    /// The wanted release, for example `1.6.2`.
    pub version: String,
    /// The oldest minor release of Kubernetes that this release runs on.
    #[serde(skip)]
    pub kubernetes: u32,
    /// The objects of the operator that installs the platform.
    #[serde(skip)]
    pub objects: Vec<Value>,
}
