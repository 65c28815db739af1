//! The flags that the programs of Kubernetes accept. The lists in `known_flags/` have the flags of Kubernetes 1.34 and 1.35,
//! and a test compares them with the help texts of the lab's programs.

/// A program to which users pass flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Program {
    /// Its name.
    pub name: &'static str,
    flags: &'static str,
}

macro_rules! programs {
    ($($constant:ident $name:literal)*) => {
        $(#[doc = concat!("`", $name, "`.")]
        pub const $constant: Program = Program { name: $name, flags: include_str!(concat!("known_flags/", $name, ".txt")) };)*
    };
}

programs! {
    K3S "k3s"
    K0S "k0s"
    API_SERVER "kube-apiserver"
    CONTROLLER_MANAGER "kube-controller-manager"
    SCHEDULER "kube-scheduler"
    PROXY "kube-proxy"
    KUBELET "kubelet"
    ETCD "etcd"
}

impl Program {
    /// The names of its flags, without dashes.
    pub fn list_flags(self) -> impl Iterator<Item = &'static str> + Clone {
        self.flags.split_whitespace()
    }
}

/// The valid keys of the maps that nix8s passes through to Kubernetes, by the map's path. Kubernetes ignores an unknown key, and
/// at most logs a line. The lists come from the Go types of Kubernetes 1.35.
pub const KEYS: [(&str, &str); 7] = [
    ("KubeletConfiguration", include_str!("known_flags/KubeletConfiguration.txt")),
    ("KubeProxyConfiguration", include_str!("known_flags/KubeProxyConfiguration.txt")),
    ("apiServer", "certSANs extraArgs extraEnvs extraVolumes timeoutForControlPlane"),
    ("controllerManager", "extraArgs extraEnvs extraVolumes"),
    ("scheduler", "extraArgs extraEnvs extraVolumes"),
    ("etcd", "external local"),
    ("etcd.local", "dataDir extraArgs extraEnvs imageRepository imageTag peerCertSANs serverCertSANs"),
];

/// The keys of a rule of an audit policy.
pub const AUDIT_RULE_KEYS: &str =
    "level namespaces nonResourceURLs omitManagedFields omitStages resources userGroups users verbs";
