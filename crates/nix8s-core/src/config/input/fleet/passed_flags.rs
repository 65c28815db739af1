//! Collects the flags that a configuration passes through to k3s, k0s and the components of Kubernetes.

use crate::config::input::get;
use crate::model::Distribution;
use crate::model::distribution::k3s::flags;
use crate::model::distribution::known_flags;
use crate::model::distribution::known_flags::Program;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// A flag for a program.
#[derive(Debug, Clone)]
pub struct PassedFlag {
    /// The program that gets the flag.
    pub program: Program,
    /// Its name, without dashes.
    pub name: String,
    /// Its value.
    pub value: Option<String>,
    /// The flag's position in the document.
    pub span: Span,
    /// The key that holds the flag, relative to the cluster or the machine.
    pub key: String,
}

/// The flags of k3s whose values are flags of another program.
const K3S_COMPONENTS: [(&str, Program); 6] = [
    ("kube-apiserver-arg", known_flags::API_SERVER),
    ("kube-controller-manager-arg", known_flags::CONTROLLER_MANAGER),
    ("kube-scheduler-arg", known_flags::SCHEDULER),
    ("kube-proxy-arg", known_flags::PROXY),
    ("kubelet-arg", known_flags::KUBELET),
    ("etcd-arg", known_flags::ETCD),
];

/// The keys of `kubeadm.config` that hold flags.
pub const KUBEADM_COMPONENTS: [(&str, Program); 10] = [
    ("apiServer.extraArgs", known_flags::API_SERVER),
    ("controllerManager.extraArgs", known_flags::CONTROLLER_MANAGER),
    ("scheduler.extraArgs", known_flags::SCHEDULER),
    ("etcd.local.extraArgs", known_flags::ETCD),
    ("ClusterConfiguration.apiServer.extraArgs", known_flags::API_SERVER),
    ("ClusterConfiguration.controllerManager.extraArgs", known_flags::CONTROLLER_MANAGER),
    ("ClusterConfiguration.scheduler.extraArgs", known_flags::SCHEDULER),
    ("ClusterConfiguration.etcd.local.extraArgs", known_flags::ETCD),
    ("InitConfiguration.nodeRegistration.kubeletExtraArgs", known_flags::KUBELET),
    ("JoinConfiguration.nodeRegistration.kubeletExtraArgs", known_flags::KUBELET),
];

/// The keys of `k0s.config` that hold flags.
const K0S_COMPONENTS: [(&str, Program); 5] = [
    ("spec.api.extraArgs", known_flags::API_SERVER),
    ("spec.controllerManager.extraArgs", known_flags::CONTROLLER_MANAGER),
    ("spec.scheduler.extraArgs", known_flags::SCHEDULER),
    ("spec.network.kubeProxy.extraArgs", known_flags::PROXY),
    ("spec.storage.etcd.extraArgs", known_flags::ETCD),
];

/// The value at a dotted path, such as `k3s.config`.
pub fn find_key<'t>(tree: &'t Tree, key: &str) -> Option<&'t Tree> {
    key.split('.').try_fold(tree, Tree::get)
}

/// The flags in the list of arguments under `key`. A value follows `=`, or is the next argument.
pub fn read_arguments(settings: &Tree, distribution: Distribution, key: &str) -> Vec<PassedFlag> {
    let program = match distribution {
        Distribution::K3s => known_flags::K3S,
        Distribution::Kubeadm => known_flags::KUBELET,
        Distribution::K0s => known_flags::K0S,
    };
    let mut passed: Vec<PassedFlag> = Vec::new();
    for item in find_key(settings, key).map(Tree::items).unwrap_or_default() {
        let text = item.text().unwrap_or_default();
        match passed.last_mut() {
            _ if text.starts_with('-') => passed.push(split_flag(program, &text, item.span, key)),
            Some(last) if last.value.is_none() => last.value = Some(text.into_owned()),
            // The name of this flag lacks its dashes, which the checks report.
            _ => passed.push(PassedFlag {
                program,
                name: String::new(),
                value: Some(text.into_owned()),
                span: item.span,
                key: key.to_owned(),
            }),
        }
    }
    add_component_flags(passed)
}

/// The flags in the `config` of a distribution.
pub fn read_configuration(settings: &Tree, distribution: Distribution) -> Vec<PassedFlag> {
    let components: &[(&str, Program)] = match distribution {
        Distribution::K3s => return add_component_flags(read_map(settings, "k3s.config", known_flags::K3S)),
        Distribution::Kubeadm => &KUBEADM_COMPONENTS,
        Distribution::K0s => &K0S_COMPONENTS,
    };
    components
        .iter()
        .flat_map(|(key, program)| read_map(settings, &format!("{distribution}.config.{key}"), *program))
        .collect()
}

/// Reads a map from names to values, or kubeadm's list of names and values.
fn read_map(settings: &Tree, key: &str, program: Program) -> Vec<PassedFlag> {
    let Some(tree) = find_key(settings, key) else { return Vec::new() };
    let describe = |name: &str, value: Option<&Tree>, span| {
        let value = value.and_then(Tree::text).map(std::borrow::Cow::into_owned);
        PassedFlag { program, name: name.to_owned(), value, span, key: key.to_owned() }
    };
    let mut passed = Vec::new();
    for entry in tree.entries() {
        match &entry.tree.value {
            Value::List(items) => {
                passed.extend(items.iter().map(|item| describe(&entry.key, Some(item), item.span)));
            }
            Value::Null => {}
            _ => passed.push(describe(&entry.key, Some(&entry.tree), entry.key_span)),
        }
    }
    for item in tree.items() {
        let name = get::text(item, &["name"]).or_else(|| get::text(item, &[])).unwrap_or_default();
        passed.push(describe(&name, item.get("value"), item.span));
    }
    passed
}

fn split_flag(program: Program, text: &str, span: Span, key: &str) -> PassedFlag {
    let text = text.trim_start_matches('-');
    let (name, value) =
        text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value.to_owned())));
    PassedFlag { program, name: name.to_owned(), value, span, key: key.to_owned() }
}

fn add_component_flags(mut passed: Vec<PassedFlag>) -> Vec<PassedFlag> {
    let mut inner = Vec::new();
    for flag in passed.iter_mut().filter(|flag| flag.program == known_flags::K3S) {
        flag.name = flags::expand_short_name(&flag.name).to_owned();
        let component = K3S_COMPONENTS.iter().find(|(name, _)| *name == flag.name);
        if let Some((_, program)) = component {
            // A map has no text, which the checks report as a flag without a name.
            let passed =
                split_flag(*program, flag.value.as_deref().unwrap_or_default(), flag.span, &flag.key);
            // With `+=` and `-=`, k3s adds the user's value to the value that k3s sets itself.
            inner.push(PassedFlag { name: passed.name.trim_end_matches(['+', '-']).to_owned(), ..passed });
        }
    }
    passed.extend(inner);
    passed
}
