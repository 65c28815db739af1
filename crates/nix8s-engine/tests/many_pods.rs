//! The memory that reading the workloads of a large cluster takes, with a real API server.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

use std::process::Command;
use std::sync::Arc;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::Config;
use kube::api::PostParams;
use kube::config::KubeConfigOptions;
use kube::config::Kubeconfig;
use nix8s_engine::port::Kube;
use nix8s_engine::port::Store;
use nix8s_engine::real::Api;
use nix8s_engine::state::layout::KUBECONFIG;
use nix8s_engine::state::memory::Memory;
use nix8s_lab::Lab;
use serde_json::json;

const PODS: usize = 30_000;
const WORKLOADS: usize = 3_000;

#[test]
#[ignore = "creates 30,000 pods: make test-features"]
fn thirty_thousand_pods_take_less_than_100_mib() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(server) = lab.api_server_or_skip() else { return };
    // The controllers would delete pods whose nodes and owners do not exist.
    let stop = ["-STOP", "--full", "^kube-(controller-manager|scheduler) "];
    assert!(lab.operator(Command::new("pkill").args(stop)).status().unwrap().success());
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "in_the_lab", "--ignored", "--nocapture"]);
    command.env("KUBECONFIG_TEXT", std::fs::read_to_string(server.kubeconfig()).unwrap());
    assert!(lab.operator(&command).status().unwrap().success());
}

#[tokio::test]
#[ignore = "no test by itself: the other runs it as a program in the network namespace of a lab, where the API server is"]
async fn in_the_lab() {
    let kubeconfig = std::env::var("KUBECONFIG_TEXT").unwrap();
    let config = Config::from_custom_kubeconfig(
        Kubeconfig::from_yaml(&kubeconfig).unwrap(),
        &KubeConfigOptions::default(),
    )
    .await;
    let pods = &kube::Api::namespaced(Client::try_from(config.unwrap()).unwrap(), "default");
    let create =
        |number| async move { drop(pods.create(&PostParams::default(), &build_pod(number)).await.unwrap()) };
    futures_util::stream::iter(0..PODS).for_each_concurrent(4, create).await;

    let store = Arc::new(Memory::new());
    store.write(KUBECONFIG, kubeconfig.as_bytes()).unwrap();
    let before = read_memory_mib("VmRSS:");
    let seen = Api::new(store).read_workloads(None).await.unwrap();
    let added = read_memory_mib("VmHWM:") - before;
    println!("{PODS} pods in {WORKLOADS} workloads: {added} MiB");
    assert_eq!(seen.by_name.values().map(|it| it.bound_to.len()).sum::<usize>(), PODS);
    assert!(added <= 100);
}

/// A pod that is bound to its node takes an entry in its workload, as a ready pod does.
fn build_pod(number: usize) -> Pod {
    let (node, owner) = (format!("w{}", number % 997), format!("app-{}", number % WORKLOADS));
    let variables: Vec<_> =
        (0..10).map(|at| json!({ "name": format!("SETTING_{at}"), "value": "x".repeat(100) })).collect();
    let pod = json!({
        "metadata": { "name": format!("pod-{number}"), "labels": { "app": owner },
            "ownerReferences": [{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": owner, "uid": owner, "controller": true }] },
        "spec": { "nodeName": node, "nodeSelector": { "kubernetes.io/hostname": node }, "containers": [{ "name": "a", "image": "a", "env": variables }] },
    });
    serde_json::from_value(pod).unwrap()
}

fn read_memory_mib(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    line.trim_end_matches("kB").trim().parse::<u64>().unwrap() / 1024
}
