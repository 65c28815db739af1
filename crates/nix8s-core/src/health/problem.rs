//! A health problem: its kind, its cause, its symptoms and the next step.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::MachineName;
use crate::value::syntax::json::is_control;

/// Something that is wrong with a machine or with the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HealthProblem")]
pub struct Problem {
    /// What kind of problem it is.
    pub kind: ProblemKind,
    /// How urgent it is.
    pub severity: Severity,
    /// The machine; `None` if the problem concerns the cluster as a whole.
    pub machine: Option<MachineName>,
    /// What is wrong, as a sentence without a full stop.
    pub cause: String,
    /// The symptoms that follow from the cause, as such sentences.
    pub effects: Vec<String>,
    /// The next step, as complete sentences.
    pub advice: String,
}

/// How urgent a problem is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "HealthSeverity")]
pub enum Severity {
    /// A machine or a service of the cluster is down.
    Critical,
    /// The cluster works, but is at risk.
    Warning,
    /// The state is intended or needs no action yet, such as a reboot during a rollout. Notices cause no alerts.
    Notice,
}

/// The kinds of problems. Causes come before the problems that they may lead to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ProblemKind {
    /// `nix8s shutdown` has stopped the cluster.
    ShutDown,
    /// A restore, a recovery or a rotation is unfinished.
    ProcedureUnfinished,
    /// Neither a machine nor the API server answers.
    ClusterUnreachable,
    /// A machine does not answer.
    Unreachable,
    /// A machine refuses the login, or its answer is late or unusable.
    NoReport,
    /// A machine does not run its installed system.
    WrongSystem,
    /// A file system in /etc/fstab is not mounted.
    DiskNotMounted,
    /// A file system has become read-only.
    DiskReadOnly,
    /// A file system is nearly full.
    DiskFull,
    /// Certificates have expired, or expire soon.
    CertificatesExpire,
    /// The certificate authority has expired, or expires soon.
    AuthorityExpires,
    /// The container runtime is not running.
    RuntimeStopped,
    /// The kubelet, k3s or k0s is not running.
    KubeletStopped,
    /// An etcd member is not healthy.
    EtcdMemberUnhealthy,
    /// etcd has lost its quorum.
    QuorumLost,
    /// etcd has reached its size limit, and refuses writes.
    EtcdFull,
    /// The API server on one control plane is not ready.
    ApiServerUnready,
    /// No API server is ready.
    ApiDown,
    /// No machine holds the API address.
    AddressUnheld,
    /// Several machines hold the API address.
    AddressConflict,
    /// The API server works, but this computer cannot reach it.
    ApiBlocked,
    /// This computer has no kubeconfig that the API server accepts.
    KubeconfigInvalid,
    /// A Node is not Ready, or does not exist.
    NodeNotReady,
    /// A Node is short of disk space, memory or process ids.
    NodePressure,
    /// The pod of kube-proxy, of the CNI plugin or of another node-critical DaemonSet is not ready.
    NodeAgentDown,
    /// No DNS pod is ready.
    DnsDown,
    /// The rules of the firewall are not loaded.
    FirewallNotLoaded,
    /// A systemd unit has failed, or a unit that provides the API address is stopped.
    UnitFailed,
    /// Backups fail, or the newest backup is too old.
    BackupFailing,
    /// A Node takes no new pods.
    Cordoned,
    /// Configured machines are no members yet.
    NotJoined,
}

impl ProblemKind {
    fn default_severity(self) -> Severity {
        match self {
            Self::ShutDown | Self::Cordoned | Self::NotJoined => Severity::Notice,
            Self::ProcedureUnfinished
            | Self::ClusterUnreachable
            | Self::Unreachable
            | Self::WrongSystem
            | Self::DiskNotMounted
            | Self::DiskReadOnly
            | Self::RuntimeStopped
            | Self::KubeletStopped
            | Self::EtcdMemberUnhealthy
            | Self::QuorumLost
            | Self::EtcdFull
            | Self::ApiServerUnready
            | Self::ApiDown
            | Self::AddressUnheld
            | Self::AddressConflict
            | Self::NodeNotReady
            | Self::NodeAgentDown
            | Self::DnsDown
            | Self::FirewallNotLoaded => Severity::Critical,
            Self::NoReport
            | Self::DiskFull
            | Self::CertificatesExpire
            | Self::AuthorityExpires
            | Self::ApiBlocked
            | Self::KubeconfigInvalid
            | Self::NodePressure
            | Self::UnitFailed
            | Self::BackupFailing => Severity::Warning,
        }
    }
}

/// Writes the name that a variant has in JSON.
fn write_name(variant: impl Serialize, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
    f.pad(serde_json::to_value(variant).unwrap_or_default().as_str().unwrap_or_default())
}

impl std::fmt::Display for ProblemKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write_name(self, f)
    }
}

impl std::fmt::Display for Severity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write_name(self, f)
    }
}

impl Problem {
    pub(super) fn new(kind: ProblemKind, cause: impl Into<String>, advice: impl Into<String>) -> Self {
        let (cause, advice) = (cause.into(), advice.into());
        Self { kind, severity: kind.default_severity(), machine: None, cause, effects: Vec::new(), advice }
    }

    pub(super) fn with_machine(self, machine: &MachineName) -> Self {
        Self { machine: Some(machine.clone()), ..self }
    }

    pub(super) fn with_severity(self, severity: Severity) -> Self {
        Self { severity, ..self }
    }

    /// Makes the problem a notice if it is expected.
    pub(super) fn soften_if(self, is_expected: bool) -> Self {
        if is_expected { self.with_severity(Severity::Notice) } else { self }
    }

    /// The cause and its symptoms, as sentences.
    pub fn describe(&self) -> String {
        match self.effects.as_slice() {
            [] => format!("{}.", self.cause),
            effects => format!("{}. As a result, {}.", self.cause, effects.join("; ")),
        }
    }
}

/// Makes text from a machine or from the API server fit for a sentence of ours: one short line without control characters, and
/// without the backticks that mark a suggested command.
pub(super) fn quote_text(text: &str) -> String {
    const CHARS_MAX: usize = 300;
    let text = text.trim().trim_end_matches('.');
    let plain = text.chars().map(|c| match c {
        '`' => '\'',
        c if is_control(c) || c.is_whitespace() => ' ',
        c => c,
    });
    plain.take(CHARS_MAX).chain(text.chars().nth(CHARS_MAX).map(|_| '…')).collect()
}

/// A name from a machine as an argument of a suggested command. Any character that a shell might interpret becomes the wildcard
/// `?`, which both the shell and systemctl match against the real name.
pub(super) fn quote_argument(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/-_.:@".contains(c);
    match text.chars().all(is_plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.chars().map(|c| if is_plain(c) { c } else { '?' }).collect::<String>()),
    }
}
