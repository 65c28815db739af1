//! Manifests and charts: the objects that they produce, and how these are kept on a simulated cluster.

use std::process::Command;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

/// The small cluster with these additional keys.
fn with(keys: &str) -> Project {
    Project::new(&SMALL.replace("    members:\n", &format!("{keys}\n    members:\n")))
}

fn well(project: &Project, args: &[&str]) -> Ran {
    let ran = project.run(args);
    assert_eq!(ran.code, 0, "{args:?}: {}", ran.all());
    ran
}

const SHOP: &str = "
    manifests:
      resources:
        files: { dir: ./shop, namespace: shop }
        here: { content: { apiVersion: v1, kind: Secret, metadata: { name: key }, stringData: { token: hunter2 } } }";

#[test]
fn objects_of_manifests_are_printed_and_their_secrets_are_not() {
    let project = with(SHOP);
    project.write(
        "shop/a.yaml",
        b"apiVersion: v1\nkind: ConfigMap\nmetadata: { name: a }\ndata: { mode: '1' }\n",
    );
    project
        .write("shop/b.json", br#"{ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "b" } }"#);
    let ran = well(&project, &["objects"]);
    assert!(ran.stdout.contains("kind: ConfigMap") && ran.stdout.contains("kind: Service"), "{}", ran.all());
    assert!(!ran.all().contains("hunter2"), "{}", ran.all());
    let ran = well(&project, &["-o", "json", "objects", "prod", "--reveal"]);
    assert_eq!(ran.json()["sets"][1]["objects"][0]["stringData"]["token"], "hunter2");
}

#[test]
fn a_manifest_that_cannot_be_read_keeps_no_other_from_being_printed() {
    let project = with(SHOP);
    let ran = project.run(&["objects"]);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(
        ran.stderr.contains("manifests.files:") && ran.stderr.contains("shop could not be read"),
        "{}",
        ran.all()
    );
    assert!(ran.stdout.contains("kind: Secret"), "{}", ran.all());
}

#[test]
fn a_manifest_comes_changes_and_goes() {
    let manifest = |colour: &str| {
        let metadata = "metadata: { name: a, namespace: default }";
        let object =
            format!("{{ apiVersion: v1, kind: ConfigMap, {metadata}, data: {{ colour: {colour} }} }}");
        SMALL.replace(
            "    members:\n",
            &format!("    manifests: {{ resources: {{ a: {{ content: {object} }} }} }}\n    members:\n"),
        )
    };
    let project = Project::new(&manifest("blue"));
    let ran = well(&project, &["apply", "--simulate", "--yes"]);
    assert!(ran.all().contains("apply manifests.a"), "{}", ran.all());
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(ran.stdout.contains("nothing to do"), "{}", ran.all());

    project.write("nix8s.yaml", manifest("red").as_bytes());
    let ran = well(&project, &["plan", "--simulate"]);
    insta::assert_snapshot!(ran.stdout);
    well(&project, &["apply", "--simulate", "--yes"]);

    project.write("nix8s.yaml", SMALL.as_bytes());
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(ran.stdout.contains("deleted ConfigMap default/a"), "{}", ran.all());
    well(&project, &["apply", "--simulate", "--yes"]);
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(ran.stdout.contains("nothing to do"), "{}", ran.all());
}

/// The small cluster with these manifests, each with a ConfigMap `name` and more settings.
fn manifests(all: &[(&str, &str, &str)], more: &str) -> String {
    let manifest = |(set, name, settings): &(&str, &str, &str)| {
        let object = format!("{{ apiVersion: v1, kind: ConfigMap, metadata: {{ name: {name} }} }}");
        format!("{set}: {{ content: {object}{settings} }}")
    };
    let all: Vec<String> = all.iter().map(manifest).collect();
    let text = format!("    manifests: {{ resources: {{ {} }}{more} }}\n    members:\n", all.join(", "));
    SMALL.replace("    members:\n", &text)
}

#[test]
fn a_later_prune_false_keeps_what_a_manifest_had() {
    let project = Project::new(&manifests(&[("a", "a", "")], ""));
    well(&project, &["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", manifests(&[("a", "a", ", prune: false")], "").as_bytes());
    well(&project, &["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", SMALL.as_bytes());
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(!ran.stdout.contains("1 deleted"), "{}", ran.all());
}

#[test]
fn an_object_belongs_to_the_manifest_that_has_it_now() {
    let project = Project::new(&manifests(&[("a", "kept", ""), ("b", "b", "")], ""));
    well(&project, &["apply", "--simulate", "--yes"]);
    let moved = manifests(&[("a", "a", ""), ("b", "kept", ", prune: false")], "");
    project.write("nix8s.yaml", moved.as_bytes());
    well(&project, &["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", manifests(&[("a", "a", "")], "").as_bytes());
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(ran.stdout.contains("kept ConfigMap default/kept"), "{}", ran.all());
}

#[test]
fn what_came_last_is_deleted_first() {
    let both = [("operator", "one", ""), ("instance", "two", "")];
    let project = Project::new(&manifests(&both, ", order: [operator, instance]"));
    well(&project, &["apply", "--simulate", "--yes"]);
    project.write("nix8s.yaml", SMALL.as_bytes());
    let ran = well(&project, &["apply", "--simulate", "--yes"]);
    let at = |text: &str| {
        ran.stdout
            .rfind(text)
            .or_else(|| ran.stderr.rfind(text))
            .unwrap_or_else(|| panic!("{text}: {}", ran.all()))
    };
    assert!(at("manifests.instance") < at("manifests.operator"), "{}", ran.all());
}

#[test]
fn a_pod_network_is_installed_with_the_first_machine_and_stays() {
    for (distribution, cni) in [("k3s", "calico"), ("kubeadm", "cilium"), ("k0s", "kube-ovn")] {
        let keys = |cni: &str| format!("    distribution: {distribution}\n    network: {{ cni: {cni} }}");
        let document = |cni: &str| SMALL.replace("    members:\n", &format!("{}\n    members:\n", keys(cni)));
        let project = Project::new(&document(cni));
        let ran = well(&project, &["apply", "--simulate", "--yes"]);
        assert!(ran.all().contains(&format!("apply helm.{cni}")), "{}", ran.all());
        let ran = well(&project, &["plan", "--simulate"]);
        assert!(ran.stdout.contains("nothing to do"), "{distribution}: {}", ran.all());

        project.write("nix8s.yaml", document("none").as_bytes());
        let ran = well(&project, &["plan", "--simulate"]);
        let keeps = format!(
            "`network.cni` of prod is none in the configuration, but the cluster was created with {cni}"
        );
        assert!(ran.stdout.contains(&keeps) && !ran.stdout.contains("delete-objects"), "{}", ran.all());
    }
}

/// A chart with a password that is generated at each rendering, a CRD, hooks and a test.
fn chart(project: &Project) {
    let files = [
        ("Chart.yaml", "apiVersion: v2\nname: web\nversion: 1.2.3\n"),
        ("values.yaml", "colour: blue\ntoken: none\n"),
        (
            "crds/kind.yaml",
            "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: { name: shops.example.com }\n",
        ),
        (
            "templates/all.yaml",
            "apiVersion: v1\nkind: ConfigMap\nmetadata: { name: {{ .Release.Name }} }\ndata: { colour: {{ .Values.colour }} }\n\
             ---\napiVersion: v1\nkind: Secret\nmetadata: { name: {{ .Release.Name }} }\n\
             stringData: { password: {{ randAlphaNum 20 }}, token: {{ .Values.token }} }\n",
        ),
        (
            "templates/test.yaml",
            "apiVersion: v1\nkind: Pod\nmetadata: { name: test, annotations: { helm.sh/hook: test } }\n",
        ),
    ];
    for (name, text) in files {
        project.write(&format!("charts/web/{name}"), text.as_bytes());
    }
}

#[test]
fn a_chart_is_rendered_by_helm() {
    let is_there = Command::new("helm").arg("version").output().is_ok_and(|output| output.status.success());
    if !is_there {
        nix8s_lab::report_skipped("there is no helm on the PATH");
        return;
    }
    let project = with(
        "    helm: { charts: { web: { chart: ./charts/web, namespace: shop, createNamespace: true, valuesFile: ./values.yaml, values: { token: hunter2 } } } }",
    );
    chart(&project);
    project.write("values.yaml", b"colour: red\ntoken: overridden\n");
    let run = |args: &[&str]| {
        let path = std::env::var("PATH").unwrap();
        Ran::from(project.command(args).env("PATH", path).env("HOME", project.path()).output().unwrap())
    };
    let ran = run(&["-o", "json", "objects", "--reveal"]);
    let set = &ran.json()["sets"][0];
    let kinds: Vec<&str> =
        set["objects"].as_array().unwrap().iter().map(|object| object["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["Namespace", "CustomResourceDefinition", "Secret", "ConfigMap"]);
    assert_eq!(set["objects"][3]["data"]["colour"], "red");
    assert_eq!(set["objects"][2]["stringData"]["token"], "hunter2");
    assert_eq!(set["generated"]["2"][0], "/stringData/password");

    project.write("charts/web/templates/all.yaml", b"{{ fail \"no colour\" }}");
    let ran = run(&["objects"]);
    assert!(ran.stderr.contains("helm.web: helm:") && ran.stderr.contains("no colour"), "{}", ran.all());
}

#[test]
fn linstor_has_a_pool_on_each_machine_and_two_classes() {
    let keys = "
    linstor: { storage: { type: lvmthin, copies: 1 } }
    manifests: { resources: { piraeus: { content: { apiVersion: v1, kind: Namespace, metadata: { name: piraeus-datastore } } } } }";
    let project = with(keys);
    let disks = "extensions: { linstor: { disks: [/dev/disk/by-id/b, /dev/disk/by-id/c], partitionFromRoot: 100G } },";
    let text = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
    project.write("nix8s.yaml", text.replacen("w1: {", &format!("w1: {{ {disks}"), 1).as_bytes());
    let ran = well(&project, &["-o", "json", "objects"]);
    let json = ran.json();
    let set = json["sets"].as_array().unwrap().iter().find(|set| set["name"] == "linstor").unwrap();
    let objects = set["objects"].as_array().unwrap();
    let names: Vec<&str> =
        objects.iter().map(|object| object["metadata"]["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["linstorcluster", "prod-w1", "local", "replicated"], "{}", ran.all());
    let pool = serde_json::json!({ "name": "data", "lvmThinPool": {}, "source": { "hostDevices":
        ["/dev/disk/by-id/b", "/dev/disk/by-id/c", "/dev/disk/by-partlabel/nix8s-linstor"] } });
    assert_eq!(objects[1]["spec"]["storagePools"][0], pool);
    assert_eq!(objects[3]["parameters"]["linstor.csi.linbit.com/autoPlace"], "1");

    // Every distribution keeps the kubelet's files in /var/lib/kubelet, where the driver expects them.
    project
        .write("nix8s.yaml", text.replace("    linstor:", "    distribution: k0s\n    linstor:").as_bytes());
    let of_k0s = well(&project, &["-o", "json", "objects"]).all();
    assert!(of_k0s.contains("LinstorCluster") && !of_k0s.contains("/var/lib/k0s"), "{of_k0s}");

    // Cozystack brings the LinstorCluster, also when the user installs it.
    let project = with(
        "
    distribution: kubeadm
    cozystack: { enable: true, autoBootstrap: false }
    linstor: { enable: true }",
    );
    let ran = well(&project, &["objects"]);
    assert!(ran.stdout.contains("StorageClass") && !ran.stdout.contains("LinstorCluster"), "{}", ran.all());
}

#[test]
fn cozystack_comes_with_its_network_and_its_pools() {
    let keys = "
    distribution: kubeadm
    cozystack: { enable: true, host: example.org }
    metallb: { addresses: [10.0.0.200-10.0.0.220] }";
    let project = with(keys);
    let ran = well(&project, &["apply", "--simulate", "--yes"]);
    assert!(
        ran.all().contains("install cozystack 1.6.2") && ran.all().contains("apply cozystack"),
        "{}",
        ran.all()
    );
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(ran.stdout.contains("nothing to do"), "{}", ran.all());

    let ran = well(&project, &["-o", "json", "objects"]);
    let objects = |set: usize| ran.json()["sets"][set]["objects"][0].clone();
    assert_eq!(objects(0)["metadata"]["namespace"], "cozy-metallb");
    let values = &objects(1)["spec"]["components"]["platform"]["values"];
    assert_eq!(values["networking"]["podCIDR"], "10.42.0.0/16");
    assert_eq!(values["publishing"]["apiServerEndpoint"], "https://10.0.0.11:6443");

    // Without the platform's own object, everything that it installed would be deleted.
    let prepared = SMALL.replace(
        "    members:\n",
        &format!("{}\n    members:\n", keys.replace("enable: true,", "enable: true, autoBootstrap: false,")),
    );
    project.write("nix8s.yaml", prepared.as_bytes());
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(ran.stdout.contains("kept Package"), "{}", ran.all());
    assert!(!ran.stdout.contains("set-metadata"), "{}", ran.all());

    // The pod network stays the same for as long as the cluster exists.
    project.write(
        "nix8s.yaml",
        SMALL
            .replace(
                "    members:\n",
                "    distribution: kubeadm\n    clusterDomain: cozy.local\n    members:\n",
            )
            .as_bytes(),
    );
    let ran = well(&project, &["plan", "--simulate"]);
    assert!(ran.stdout.contains("the cluster was created with cozystack"), "{}", ran.all());
}

#[test]
fn files_of_sops_are_decrypted_and_not_printed() {
    let Some(sops) = std::env::var_os("NIX8S_SOPS").map(std::path::PathBuf::from) else {
        return nix8s_lab::report_skipped("NIX8S_SOPS names no sops");
    };
    let project =
        with("    manifests: { resources: { shop: { dir: ./shop }, whole: { file: ./shop/c.enc } } }");
    let identity = age::x25519::Identity::generate();
    project.write("identity", age::secrecy::ExposeSecret::expose_secret(&identity.to_string()).as_bytes());
    for name in ["a.json", "b.yaml", "c.enc"] {
        let map = r#"{ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" }, "data": { "url": "hunter2" } }"#;
        project.write(&format!("shop/{name}"), map.as_bytes());
        let mut encrypt = Command::new(&sops);
        encrypt.args(["encrypt", "--in-place", "--age", &identity.to_public().to_string(), name]);
        assert!(encrypt.current_dir(project.path().join("shop")).status().unwrap().success());
    }
    let path = format!("{}:{}", sops.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let run_with_key = |args: &[&str]| {
        let mut command = project.command(args);
        Ran::from(
            command
                .env("PATH", &path)
                .env("SOPS_AGE_KEY_FILE", project.path().join("identity"))
                .output()
                .unwrap(),
        )
        .all()
    };
    let (hidden, revealed) = (run_with_key(&["objects"]), run_with_key(&["objects", "--reveal"]));
    assert!(hidden.contains("kind: ConfigMap") && !hidden.contains("hunter2"), "{hidden}");
    assert_eq!(revealed.matches("url: hunter2").count(), 3, "{revealed}");
}

#[test]
fn a_chart_with_another_digest_is_refused() {
    let digest = "0".repeat(64);
    let project =
        with(&format!("    helm: {{ charts: {{ web: {{ chart: ./web.tgz, sha256: '{digest}' }} }} }}"));
    project.write("web.tgz", b"test");
    let ran = project.run(&["objects"]);
    assert!(ran.stderr.contains("web.tgz has the SHA-256 9f86d081884c7d65"), "{}", ran.all());
}

#[test]
fn control_planes_join_before_cozystack_and_are_announced_to_its_firewall() {
    let yaml = SMALL.replace("role: worker", "role: control-plane");
    let project =
        Project::new(&yaml.replace("    members:", "    cozystack: { enable: true }\n    members:"));
    let stdout = well(&project, &["apply", "--simulate", "--yes"]).stdout;
    assert!(
        stdout.rfind("join as control plane").unwrap() < stdout.rfind("apply cozystack").unwrap(),
        "{stdout}"
    );
    let world = project.path().join("state/prod.sim").join(nix8s_engine::state::layout::WORLD);
    assert!(std::fs::read_to_string(world).unwrap().contains("CiliumNode"));
}
