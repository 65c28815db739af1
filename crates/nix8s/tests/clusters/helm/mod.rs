//! Charts on a real k3s, with the real Helm. The scenarios share one cluster, and each scenario has a namespace.

mod claims;
mod controllers;
mod differential;
mod ownership;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::real::edit;
use crate::real::install;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;
use crate::real::write;

#[test]
fn charts_behave_as_they_do_with_helm() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    if !lab.provide_program_or_skip("helm") {
        return;
    }
    lab.write_k3s_cluster(&[]);
    install(&lab, Distribution::K3s);
    edit(&lab, |text| text + "policy: { remove: true }\n");
    controllers::keep_what_is_written_during_hooks(&lab);
    differential::compare_life_of_charts(&lab);
    ownership::keep_values_of_an_earlier_nix8s(&lab);
    ownership::share_a_release_with_others(&lab);
    ownership::order_charts_by_their_kinds(&lab);
    ownership::roll_back_an_upgrade_that_is_not_ready(&lab);
    ownership::roll_back_around_a_grown_claim(&lab);
    claims::keep_claims_of_a_stateful_set(&lab);
}

/// Writes a chart with one template into the project.
fn write_chart(lab: &Lab, name: &str, version: u32, template: &str) {
    write(
        lab,
        &format!("{name}/Chart.yaml"),
        &format!("apiVersion: v2\nname: {name}\nversion: {version}.0.0\n"),
    );
    write(lab, &format!("{name}/templates/all.yaml"), template);
}

fn render_crd(kind: &str) -> String {
    let plural = format!("{}s", kind.to_lowercase());
    format!(
        "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {{ name: {plural}.example.com }}\n\
         spec: {{ group: example.com, scope: Namespaced, names: {{ kind: {kind}, plural: {plural} }}, \
         versions: [{{ name: v1, served: true, storage: true, schema: {{ openAPIV3Schema: {{ type: object }} }} }}] }}\n"
    )
}

/// Configures exactly these charts, all with the same settings.
fn configure_charts(lab: &Lab, names: &[&str], settings: &str) {
    let charts: Vec<_> = names
        .iter()
        .map(|name| format!("{name}: {{ chart: ./{name}, createNamespace: true, {settings} }}"))
        .collect();
    set(lab, "helm", &format!("{{ charts: {{ {} }} }}", charts.join(", ")));
}

#[track_caller]
fn apply_with_code(lab: &Lab, code: i32) -> String {
    nix8s(lab, &["apply", "--yes"], code)
}

#[track_caller]
fn list_statuses(lab: &Lab, namespace: &str, release: &str) -> String {
    sh(lab, &format!("helm history {release} -n {namespace} -o json | jq -r 'map(.status) | join(\" \")'"))
}
