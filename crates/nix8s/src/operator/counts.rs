//! The operator's Prometheus counters and histograms. Their names and labels match the NICO and NIO operators.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use nix8s_core::operator::Kind;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::status::format_configuration_name;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_engine::operator::requests::RequestCounts;
use nix8s_engine::progress::Progress;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

/// Names and values of labels.
pub type Labels = Vec<(&'static str, String)>;
type Counters = Family<Labels, Counter<u64, AtomicU64>>;
type Histograms = Family<Labels, Histogram, fn() -> Histogram>;

/// The kinds of steps that build systems or deploy them to machines.
const SYSTEM_STEP_KINDS: [EffectKind; 3] = [EffectKind::Build, EffectKind::Install, EffectKind::Switch];

/// The operator's counters and histograms. Clones share the same values.
#[derive(Clone)]
pub struct Counts {
    reconciled: Counters,
    not_reconciled: Counters,
    reconciling: Histograms,
    created: Counters,
    deleted: Counters,
    published: Counters,
    not_published: Counters,
    applied: Counters,
    not_applied: Counters,
    applying: Histograms,
    failures: Counters,
    systems: Counters,
    systems_took: Histograms,
    asked: Counters,
    fetched: Counters,
    fetching: Histograms,
    /// Requests to the API server.
    requests: RequestCounts,
}

/// Converts pairs of names and values into the labels of a metric.
pub fn to_labels<const N: usize>(all: [(&'static str, &str); N]) -> Labels {
    all.map(|(name, value)| (name, value.to_owned())).to_vec()
}

fn describe_result(is_well: bool) -> &'static str {
    if is_well { "success" } else { "failure" }
}

fn create_histograms(buckets: fn() -> Histogram) -> Histograms {
    Family::new_with_constructor(buckets)
}

impl Counts {
    /// Creates empty metrics around the existing counter of API requests.
    pub fn new(requests: RequestCounts) -> Self {
        let hours = || Histogram::new([10.0, 60.0, 120.0, 300.0, 600.0, 1200.0, 1800.0, 3600.0, 7200.0]);
        Self {
            reconciled: Family::default(),
            not_reconciled: Family::default(),
            reconciling: create_histograms(|| Histogram::new([0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0])),
            created: Family::default(),
            deleted: Family::default(),
            published: Family::default(),
            not_published: Family::default(),
            applied: Family::default(),
            not_applied: Family::default(),
            applying: create_histograms(hours),
            failures: Family::default(),
            systems: Family::default(),
            systems_took: create_histograms(hours),
            asked: Family::default(),
            fetched: Family::default(),
            fetching: create_histograms(|| Histogram::new([1.0, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0])),
            requests,
        }
    }

    /// Counts a reconciliation of a cluster's resources, and records its duration.
    pub fn count_reconciliation(&self, namespace: &str, cluster: &str, is_well: bool, took: Duration) {
        let own = [("namespace", namespace), ("cluster", cluster)];
        match is_well {
            true => self.reconciled.get_or_create(&to_labels(own)).inc(),
            // The operator retries after every error, so all errors are temporary.
            false => self
                .not_reconciled
                .get_or_create(&to_labels([own[0], own[1], ("error_type", "temporary")]))
                .inc(),
        };
        self.reconciling.get_or_create(&to_labels(own)).observe(took.as_secs_f64());
    }

    /// Counts a NixosConfiguration that was written for a cluster's machine.
    pub fn count_created_child(&self, namespace: &str, cluster: &str, role: &str) {
        let labels = to_labels([("namespace", namespace), ("cluster", cluster), ("role", role)]);
        self.created.get_or_create(&labels).inc();
    }

    /// Counts a NixosConfiguration that was deleted because its machine left the cluster.
    pub fn count_deleted_child(&self, namespace: &str, cluster: &str) {
        self.deleted.get_or_create(&to_labels([("namespace", namespace), ("cluster", cluster)])).inc();
    }

    /// Counts an attempt to write the Secret with a cluster's kubeconfig.
    pub fn count_kubeconfig(&self, namespace: &str, cluster: &str, is_well: bool) {
        let family = if is_well { &self.published } else { &self.not_published };
        family.get_or_create(&to_labels([("namespace", namespace), ("cluster", cluster)])).inc();
    }

    /// Counts an SSH probe of a machine.
    pub fn count_probe(&self, namespace: &str, machine: &str, answered: bool) {
        let labels = to_labels([
            ("namespace", namespace),
            ("machine", machine),
            ("result", describe_result(answered)),
        ]);
        self.asked.get_or_create(&labels).inc();
    }

    /// Counts an attempt to fetch a Git commit, and records its duration if it succeeded.
    pub fn count_fetch(&self, namespace: &str, repository: &str, is_well: bool, took: Duration) {
        let own = [("namespace", namespace), ("repository", repository)];
        self.fetched.get_or_create(&to_labels([own[0], own[1], ("result", describe_result(is_well))])).inc();
        if is_well {
            self.fetching.get_or_create(&to_labels(own)).observe(took.as_secs_f64());
        }
    }

    /// Counts the builds, installations and switches that an object's control loop reports as progress.
    pub fn count_progress(&self, (kind, owner): &(Kind, Metadata), progress: &Progress) {
        let (step, failure, took) = match progress {
            Progress::StepDone { step, took_ms, .. } => (step, None, Duration::from_millis(*took_ms)),
            Progress::StepFailed { step, failure, .. } => (step, Some(failure), Duration::ZERO),
            _ => return,
        };
        let kind_of_step = step.effect.kind();
        let Some(machine) = step.effect.machine().filter(|_| SYSTEM_STEP_KINDS.contains(&kind_of_step))
        else {
            return;
        };
        let machine = machine.to_string();
        let configuration = match kind {
            Kind::KubernetesCluster => format_configuration_name(&owner.name, &machine),
            Kind::NixosConfiguration | Kind::Machine => owner.name.clone(),
        };
        let place = ("namespace", owner.namespace.as_str());
        let (machine, configuration) = (("machine", machine.as_str()), ("configuration", &*configuration));
        let built = [place, machine, ("build_type", kind_of_step.as_str())];
        let outcome = ("result", describe_result(failure.is_none()));
        self.systems.get_or_create(&to_labels([built[0], built[1], built[2], outcome])).inc();
        if failure.is_none() {
            self.systems_took.get_or_create(&to_labels(built)).observe(took.as_secs_f64());
        }
        if let Some(failure) = failure {
            let class = match failure.class {
                FailureClass::Transient => "temporary",
                FailureClass::Permanent => "permanent",
            };
            self.not_applied.get_or_create(&to_labels([place, machine, ("reason", class)])).inc();
            self.failures.get_or_create(&to_labels([place, configuration, ("error_type", class)])).inc();
        } else if kind_of_step != EffectKind::Build {
            self.applied.get_or_create(&to_labels([place, machine])).inc();
            self.applying.get_or_create(&to_labels([place, configuration])).observe(took.as_secs_f64());
        }
    }

    /// Adds all metrics to a Prometheus registry.
    pub fn register(&self, all: &mut Registry) {
        let requests = Counters::default();
        for (method, count) in self.requests.by_method() {
            requests.get_or_create(&vec![("method", method)]).inc_by(count);
        }
        all.register("rest_client_requests", "Requests to the API server", requests);
        self.counters().into_iter().for_each(|(name, help, family)| all.register(name, help, family.clone()));
        self.histograms()
            .into_iter()
            .for_each(|(name, help, family)| all.register(name, help, family.clone()));
    }

    /// Lists each counter with its name, which lacks the suffix `_total`, and its help text.
    fn counters(&self) -> [(&'static str, &'static str, &Counters); 12] {
        [
            ("nico_cluster_reconcile_success", "Clusters that were reconciled", &self.reconciled),
            ("nico_cluster_reconcile_errors", "Clusters that could not be reconciled", &self.not_reconciled),
            ("nico_nixos_configs_created", "NixosConfigurations written for clusters", &self.created),
            (
                "nico_nixos_configs_deleted",
                "NixosConfigurations of clusters that were deleted",
                &self.deleted,
            ),
            ("nico_kubeconfig_generation_success", "Kubeconfigs written", &self.published),
            (
                "nico_kubeconfig_generation_errors",
                "Kubeconfigs that could not be written",
                &self.not_published,
            ),
            ("nio_configurations_applied", "Systems deployed to machines", &self.applied),
            ("nio_configurations_failed", "Systems that could not be deployed", &self.not_applied),
            (
                "nio_reconcile_errors",
                "Systems that could not be deployed, by NixosConfiguration",
                &self.failures,
            ),
            ("nio_nixos_builds", "Systems that were built, installed or switched to", &self.systems),
            ("nio_ssh_connections", "SSH checks of machines, by result", &self.asked),
            ("nio_git_clones", "Git commits fetched", &self.fetched),
        ]
    }

    fn histograms(&self) -> [(&'static str, &'static str, &Histograms); 4] {
        [
            ("nico_cluster_reconcile_duration_seconds", "Duration of reconciling", &self.reconciling),
            ("nio_reconcile_duration_seconds", "Duration of deploying a system to a machine", &self.applying),
            (
                "nio_nixos_build_duration_seconds",
                "Duration of building, installing or switching to a system",
                &self.systems_took,
            ),
            ("nio_git_clone_duration_seconds", "Duration of fetching a Git commit", &self.fetching),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use jiff::Timestamp;
    use nix8s_core::model::StorePath;
    use nix8s_core::model::approval::Risk;
    use nix8s_core::state::effect::Effect;
    use nix8s_core::state::event::Failure;
    use prometheus_client::encoding::text::encode;

    use super::*;
    use crate::report::sample;

    #[test]
    fn the_systems_of_a_clusters_machines_are_counted() {
        let counts = Counts::new(RequestCounts::default());
        let owner =
            Metadata { name: "prod".to_owned(), namespace: "default".to_owned(), ..Metadata::default() };
        let owner = (Kind::KubernetesCluster, owner);
        let effect = Effect::Build {
            remote: false,
            machine: "w1".parse().unwrap(),
            system: StorePath::new("/nix/store/a"),
            version: "1.34.1".parse().unwrap(),
        };
        let (at, step) = (
            Timestamp::UNIX_EPOCH,
            Arc::new(sample::build_step(
                effect,
                Risk::None,
                nix8s_core::planner::plan::Purpose::HealthChecks,
            )),
        );
        let failure = Failure {
            class: FailureClass::Permanent,
            message: String::new(),
            hint: None,
            bad_system: None,
            needs_reboot: false,
        };
        counts.count_progress(&owner, &Progress::StepFailed { at, step: Arc::clone(&step), failure });
        counts.count_progress(&owner, &Progress::StepDone { at, step, took_ms: 20_000, note: None });
        let (mut all, mut text) = (Registry::default(), String::new());
        counts.register(&mut all);
        encode(&mut text, &all).unwrap();
        for line in [
            r#"nio_nixos_builds_total{namespace="default",machine="w1",build_type="build",result="failure"} 1"#,
            r#"nio_nixos_builds_total{namespace="default",machine="w1",build_type="build",result="success"} 1"#,
            r#"nio_configurations_failed_total{namespace="default",machine="w1",reason="permanent"} 1"#,
            r#"nio_reconcile_errors_total{namespace="default",configuration="prod-w1",error_type="permanent"} 1"#,
            r#"nio_nixos_build_duration_seconds_sum{namespace="default",machine="w1",build_type="build"} 20.0"#,
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
        assert!(
            !text.contains("nio_configurations_applied_total{"),
            "a system that was built is on no machine"
        );
    }

    #[test]
    fn the_manual_lists_everything_that_is_counted() {
        let (counts, page) =
            (Counts::new(RequestCounts::default()), include_str!("../../../../docs/guides/operator.md"));
        let counters = counts.counters().map(|(name, _, _)| format!("`{name}_total`"));
        let times = counts.histograms().map(|(name, _, _)| format!("`{name}`"));
        for name in counters.iter().chain(&times) {
            assert!(page.contains(name), "{name} is not in docs/guides/operator.md");
        }
    }
}
