//! The operator's manifests as a Helm chart.

use nix8s_core::config::export::yaml;
use nix8s_core::operator::manifests;
use nix8s_core::operator::manifests::Settings;
use serde_json::Value;

use crate::operator::names::choose_default_image;

/// The placeholder for each of the watched namespaces.
const WATCHED_NAMESPACE: &str = "{{ . }}";

/// The files of the chart, by path.
pub fn render_chart_files() -> [(&'static str, String); 3] {
    let version = env!("CARGO_PKG_VERSION");
    let chart = format!(
        "apiVersion: v2\nname: nix8s-operator\ndescription: Kubernetes on NixOS machines, as resources\ntype: application\n\
         version: {version}\nappVersion: \"{version}\"\n"
    );
    let values = format!(
        "# The image of the operator.\nimage: {}\n# Namespaces whose resources it manages. It has no access \
         to others.\nwatch: [default]\n# One instance is active, and the others are on standby.\nreplicas: \
         2\n# Whether the chart installs the CRDs; false if they already exist.\ncrds: true\n\
         # Trust first host keys, and change machines without approval, as NICO did.\nunattended: false\n",
        choose_default_image()
    );
    [("Chart.yaml", chart), ("values.yaml", values), ("templates/operator.yaml", render_template())]
}

fn render_template() -> String {
    let all = manifests::build_objects(&Settings {
        namespace: "{{ $.Release.Namespace }}".to_owned(),
        image: "{{ $.Values.image }}".to_owned(),
        watched: vec![WATCHED_NAMESPACE.to_owned()],
        replicas: "{{ $.Values.replicas }}".into(),
        unattended: true,
        git_repo: None,
    });
    // Helm creates the namespace.
    let all = all.into_iter().filter(|object| object["kind"] != "Namespace");
    all.map(render_object).collect()
}

fn render_object(mut object: Value) -> String {
    if object["kind"] == "CustomResourceDefinition" {
        // Otherwise an uninstallation would delete every cluster.
        object["metadata"]["annotations"]["helm.sh/resource-policy"] = "keep".into();
    }
    let is_for_each = object["metadata"]["namespace"] == WATCHED_NAMESPACE;
    let mut text = String::new();
    for line in yaml::render(&object).lines() {
        let indent = &line[..line.len() - line.trim_start().len()];
        let line = line.replace("\"{{ $.Values.replicas }}\"", "{{ $.Values.replicas }}");
        match line.contains("--watch=") {
            true => text.push_str(&format!(
                "{indent}{{{{- range $.Values.watch }}}}\n{line}\n{indent}{{{{- end }}}}\n"
            )),
            false if line.contains("--unattended") => text.push_str(&format!(
                "{indent}{{{{- if $.Values.unattended }}}}\n{line}\n{indent}{{{{- end }}}}\n"
            )),
            false => text.push_str(&format!("{line}\n")),
        }
    }
    if object["kind"] == "CustomResourceDefinition" {
        return format!("{{{{- if $.Values.crds }}}}\n---\n{text}{{{{- end }}}}\n");
    }
    match is_for_each {
        true => format!("{{{{- range $.Values.watch }}}}\n---\n{text}{{{{- end }}}}\n"),
        false => format!("---\n{text}"),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn every_value_is_a_setting_of_the_chart() {
        let template = render_template();
        for expected in [
            "replicas: {{ $.Values.replicas }}\n",
            "{{ $.Values.image }}",
            "--watch={{ . }}",
            "resource-policy",
        ] {
            assert!(template.contains(expected), "{expected}\n{template}");
        }
        assert_eq!(template.matches("range $.Values.watch").count(), 3, "a role, a binding and an argument");
    }

    #[test]
    fn helm_makes_of_the_chart_what_the_manifests_are() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("templates")).unwrap();
        render_chart_files()
            .into_iter()
            .for_each(|(name, text)| fs::write(directory.path().join(name), text).unwrap());
        let mut helm = std::process::Command::new("helm");
        helm.args(["template", "nix8s", "--namespace", "nix8s-system"]).arg(directory.path());
        let Ok(output) = helm.output() else {
            nix8s_lab::report_skipped("there is no helm on the PATH");
            return;
        };
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout).unwrap();
        let made = text.split("\n---\n").filter_map(|one| serde_saphyr::from_str::<Value>(one).ok());
        let mut made: Vec<Value> = made.filter(Value::is_object).collect();
        let settings = Settings {
            namespace: "nix8s-system".to_owned(),
            image: choose_default_image(),
            watched: vec!["default".to_owned()],
            replicas: 2.into(),
            git_repo: None,
            unattended: false,
        };
        let mut wanted = manifests::build_objects(&settings);
        wanted.retain(|object| object["kind"] != "Namespace");
        for object in &mut made {
            object["metadata"].as_object_mut().unwrap().remove("annotations");
        }
        let key = |object: &Value| {
            format!("{} {} {}", object["kind"], object["metadata"]["name"], object["metadata"]["namespace"])
        };
        made.sort_by_key(key);
        wanted.sort_by_key(key);
        assert_eq!(made, wanted);
    }
}
