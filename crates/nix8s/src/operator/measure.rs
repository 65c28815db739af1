//! All metrics, with the names that the NICO and NIO operators gave them.

use std::collections::BTreeMap;

use nix8s_core::operator::condition::Truth;
use nix8s_core::operator::kubernetes_cluster::Phase;
use nix8s_core::operator::status::HEALTHY;
use nix8s_core::operator::status::PROCEDURE_UNFINISHED;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;

use crate::operator::counts;
use crate::operator::counts::Counts;
use crate::operator::counts::Labels;
use crate::operator::known::ResourceCache;

type Gauges = Family<Labels, Gauge>;

/// Renders all metrics in the OpenMetrics text format.
pub fn render_metrics(known: &BTreeMap<String, ResourceCache>, counts: &Counts) -> String {
    let mut all = Registry::default();
    for name in ["nico_operator", "nio_operator"] {
        let version = Info::new(vec![("version", env!("CARGO_PKG_VERSION"))]);
        all.register(name, "The version of nix8s", version);
    }
    register_clusters(&mut all, known);
    register_machines(&mut all, known);
    counts.register(&mut all);
    let mut text = String::new();
    encode(&mut text, &all).expect("writing into a string does not fail");
    text
}

fn register_clusters(all: &mut Registry, known: &BTreeMap<String, ResourceCache>) {
    let [total, phases, control, workers, selected, unfinished, unhealthy] =
        [(); 7].map(|()| Gauges::default());
    for (namespace, known) in known {
        let place = ("namespace", namespace.as_str());
        set_gauge(&total, [place], known.clusters.all.len());
        for phase in Phase::ALL {
            let is_in = known.clusters.all.values().filter(|cluster| cluster.status.phase == Some(phase));
            set_gauge(&phases, [place, ("phase", phase.as_str())], is_in.count());
        }
        for (name, cluster) in &known.clusters.all {
            let (status, cluster) = (&cluster.status, ("cluster", name.as_str()));
            for (family, machines) in [(&control, &status.control_plane), (&workers, &status.data_plane)] {
                let machines = machines.clone().unwrap_or_default();
                for (word, count) in [("ready", machines.ready), ("total", machines.total)] {
                    set_gauge(family, [place, cluster, ("status", word)], count as usize);
                }
            }
            let is_unfinished = status
                .conditions
                .iter()
                .any(|condition| condition.kind == PROCEDURE_UNFINISHED && condition.status == Truth::True);
            set_gauge(&unfinished, [place, cluster], usize::from(is_unfinished));
            for condition in
                status.conditions.iter().filter(|it| it.kind == HEALTHY && it.status == Truth::False)
            {
                set_gauge(&unhealthy, [place, cluster, ("reason", &condition.reason)], 1);
            }
            let roles = [
                ("control-plane", &status.selected_control_plane_machines),
                ("worker", &status.selected_data_plane_machines),
            ];
            for (role, machines) in roles {
                set_gauge(&selected, [place, cluster, ("role", role)], machines.len());
            }
        }
    }
    all.register(
        "nix8s_procedure_unfinished",
        "1 while a procedure, such as a restore, is unfinished",
        unfinished,
    );
    all.register("nix8s_cluster_unhealthy", "1 while the condition Healthy is false", unhealthy);
    all.register("nico_clusters_total", "Clusters", total);
    all.register("nico_clusters_by_phase", "Clusters by phase", phases);
    all.register("nico_cluster_control_plane_nodes", "Control planes of a cluster", control);
    all.register("nico_cluster_worker_nodes", "Workers of a cluster", workers);
    all.register("nico_machines_selected", "Machines assigned to a cluster", selected);
}

fn register_machines(all: &mut Registry, known: &BTreeMap<String, ResourceCache>) {
    let families = [(); 4].map(|()| Gauges::default());
    let [total, discoverable, configured, configurations] = &families;
    for (namespace, known) in known {
        let place = [("namespace", namespace.as_str())];
        let machines = || known.machines.all.values().map(|machine| &machine.status);
        set_gauge(total, place, machines().count());
        set_gauge(discoverable, place, machines().filter(|status| status.discoverable).count());
        set_gauge(configured, place, machines().filter(|status| status.has_configuration).count());
        set_gauge(configurations, place, known.configurations.all.len());
    }
    let names = [
        ("nio_machines_total", "Machines"),
        ("nio_machines_discoverable", "Machines that respond"),
        ("nio_machines_with_configuration", "Machines that the operator has installed or configured"),
        ("nio_configurations_total", "NixosConfigurations"),
    ];
    for ((name, help), family) in names.into_iter().zip(families) {
        all.register(name, help, family);
    }
}

fn set_gauge<const N: usize>(family: &Gauges, labels: [(&'static str, &str); N], count: usize) {
    family.get_or_create(&counts::to_labels(labels)).set(i64::try_from(count).unwrap_or(i64::MAX));
}

#[cfg(test)]
mod tests {
    use nix8s_engine::operator::requests::RequestCounts;
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_are_current_however_often_they_are_scraped() {
        let mut known = BTreeMap::<String, ResourceCache>::new();
        let cluster = json!({ "metadata": { "name": "prod" }, "spec": {}, "status": { "phase": "Ready" } });
        let clusters = &mut known.entry("default".to_owned()).or_default().clusters;
        clusters.all.insert("prod".to_owned(), serde_json::from_value(cluster).unwrap());
        let counts = Counts::new(RequestCounts::default());
        for _ in 0..2 {
            let text = render_metrics(&known, &counts);
            assert!(
                text.contains("nico_clusters_by_phase{namespace=\"default\",phase=\"Ready\"} 1\n"),
                "{text}"
            );
            assert!(text.contains("nico_clusters_total{namespace=\"default\"} 1\n"), "{text}");
        }
    }

    #[test]
    fn an_unfinished_procedure_is_reported_for_its_cluster() {
        let mut known = ResourceCache::default();
        for (name, truth) in [("prod", "True"), ("test", "False")] {
            let cluster =
                json!({ "status": { "conditions": [{ "type": "ProcedureUnfinished", "status": truth }] } });
            known.clusters.all.insert(name.to_owned(), serde_json::from_value(cluster).unwrap());
        }
        let text = render_metrics(&[("a".to_owned(), known)].into(), &Counts::new(RequestCounts::default()));
        assert!(text.contains(r#"nix8s_procedure_unfinished{namespace="a",cluster="prod"} 1"#), "{text}");
        assert!(text.contains(r#"nix8s_procedure_unfinished{namespace="a",cluster="test"} 0"#), "{text}");
    }

    #[test]
    fn the_manual_lists_every_number() {
        let mut known = BTreeMap::<String, ResourceCache>::new();
        let clusters = &mut known.entry("default".to_owned()).or_default().clusters;
        clusters.all.insert("prod".to_owned(), Default::default());
        let text = render_metrics(&known, &Counts::new(RequestCounts::default()));
        let page = include_str!("../../../../docs/guides/operator.md");
        let names: Vec<&str> =
            text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" gauge")).collect();
        assert_eq!(names.len(), 10, "{text}");
        for name in names {
            assert!(page.contains(&format!("`{name}`")), "{name} is not in docs/guides/operator.md");
        }
    }
}
