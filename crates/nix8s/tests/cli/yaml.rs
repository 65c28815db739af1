//! The same YAML means the same in a values file that Helm reads, in inline values, in a manifest and in inline content.

use std::process::Command;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

const WORDS: &str = "y Y yes Yes YES yEs n N no No NO on On ON off Off OFF oFF true True tRue null Null ~ 'no' \"0400\" inf nan 2001-12-14 \
    12:30 1.2.3 10Gi 100m 0400 0644 -010 0X1F 0b101 -0b11 0o17 1_000.5 1e3 1E-2 1.10 0x_1 1e 1_e1 .5e1";

const STRUCTURES: &str = "&a { z: no, w: 1 }, *a, &b off, *b, !!str no, { z: 3, <<: *a }, { <<: *a, z: 3 }, { <<: [*a, { z: 5, v: 6 }] }, \
    { '<<': *a }, { on: 1, 010: 2, 'off': 3 }";

#[test]
fn values_and_manifests_are_read_as_helm_reads_a_values_file() {
    if Command::new("helm").arg("version").output().is_err() {
        return nix8s_lab::report_skipped("helm is not installed");
    }
    let pairs = |first: String| "018_.+-ex".chars().map(move |next| format!("{first}{next}"));
    let numbers =
        "018.+-".chars().map(String::from).flat_map(pairs).flat_map(|two| pairs(two.clone()).chain([two]));
    let words: Vec<String> = numbers.chain(WORDS.split(' ').map(str::to_owned)).collect();
    let cases = format!("[{} , {STRUCTURES}]", words.join(" , "));
    let object = format!("{{ apiVersion: v1, kind: Cases, metadata: {{ name: a }}, cases: {cases} }}");
    let settings = format!(
        "    helm: {{ charts: {{ a: {{ chart: ./chart, valuesFile: ./object.yaml }}, b: {{ chart: ./chart, values: {object} }} }} }}\n    \
         manifests: {{ resources: {{ c: {{ file: ./object.yaml }}, d: {{ content: {object} }} }} }}\n    members:"
    );
    let project = Project::new(&SMALL.replace("    members:", &settings));
    project.write(
        "object.yaml",
        format!("# Helm takes a file that begins with a brace for JSON.\n{object}").as_bytes(),
    );
    project.write("chart/Chart.yaml", b"apiVersion: v2\nname: chart\nversion: 1.0.0\n");
    project.write("chart/templates/all.yaml", b"{{ toJson .Values }}");
    let ran = Ran::from(
        project
            .command(&["objects", "-o", "json"])
            .env("PATH", std::env::var("PATH").unwrap())
            .output()
            .unwrap(),
    );
    let sets = ran.json()["sets"].take();
    let read_cases = |index: usize| {
        sets[index]["objects"][0]["cases"].as_array().unwrap_or_else(|| panic!("{}", sets[index]))
    };
    for index in 1..4 {
        let compared = read_cases(0).iter().zip(read_cases(index)).enumerate();
        let different: Vec<_> = compared
            .filter(|(_, (helm, own))| helm != own)
            .map(|(at, values)| (words.get(at), values))
            .collect();
        assert!(
            different.is_empty() && read_cases(index).len() > words.len(),
            "{}: {different:?}",
            sets[index]["name"]
        );
    }
}
