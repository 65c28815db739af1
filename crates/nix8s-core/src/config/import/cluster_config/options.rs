//! Imports the options of cozystack-bootstrap's provisioning modules, which a document may contain next to the other settings.

use serde_json::Value;

use super::super::note::Why;
use super::super::source::Part;
use super::Import;
use super::provisioner;
use super::script;
use super::take_duration;

/// Imports `provisioning` and `cozystack.provisioning`.
pub fn import_options(part: &mut Part<'_>, cx: &mut Import<'_>) {
    for at in [&["provisioning"][..], &["cozystack", "provisioning"]] {
        let mut own = part.below(at);
        if own.peek(&[]).is_some() {
            import_provisioning(&mut own, cx);
        }
    }
}

fn import_provisioning(part: &mut Part<'_>, cx: &mut Import<'_>) {
    if let Some(method) = part.take_value(&["method"]) {
        cx.set_in_cluster(&["provisioner"], method);
    }
    for kind in ["nixos-anywhere", "pxe", "nixos-rebuild", "manual"] {
        provisioner::import_settings(&mut part.below(&[kind]), kind, cx);
    }
    if let Some(enable) = part.take_bool(&["healthcheck", "enable"]) {
        cx.set_in_cluster(&["gates", "ready"], enable);
    }
    if let Some(timeout) = take_duration(part, &["healthcheck", "timeout"]) {
        cx.set_in_cluster(&["gates", "timeout"], timeout);
    }
    if let Some(retries) = part.take_value(&["healthcheck", "retries"]) {
        cx.set_in_cluster(&["gates", "retries"], retries);
    }
    import_concurrency(part, cx);
    for (key, when) in [("pre", "pre-provision"), ("post", "post-provision"), ("onError", "on-error")] {
        script::import_hook(part, &["hooks", key], when, &script::HookOwner::Cluster, cx);
    }
    for key in part.below(&["perNode"]).keys() {
        import_machine_options(&mut part.below(&["perNode", &key]), &key, cx);
    }
}

fn import_concurrency(part: &mut Part<'_>, cx: &mut Import<'_>) {
    const INSTALL: &[&str] = &["reconciler", "concurrency", "install"];
    let most = part.take_value(&["parallel", "maxConcurrent"]);
    match part.take_bool(&["parallel", "enable"]) {
        Some(true) => {
            if let Some(most) = most {
                cx.draft.put(INSTALL, most);
            }
        }
        off @ (Some(false) | None) => {
            if off.is_some() {
                cx.draft.put(INSTALL, 1);
            }
            if most.is_some() {
                let message = "has no effect: parallel.enable is not true";
                part.add_note(
                    Why::Left,
                    &["parallel", "maxConcurrent"],
                    message,
                    "set reconciler.concurrency.install",
                );
            }
        }
    }
}

fn import_machine_options(part: &mut Part<'_>, key: &str, cx: &mut Import<'_>) {
    let Some(name) = cx.machines.find_new_name(key).map(str::to_owned) else {
        for setting in part.keys() {
            part.discard_with_note(
                &[&setting],
                &format!("there is no machine {key}"),
                "remove the setting, or add the machine",
            );
        }
        return;
    };
    if let Some(method) = part.take_value(&["method"]) {
        cx.set_in_member(&name, &["provisioner"], method);
    }
    match part.take_bool(&["skip"]) {
        Some(true) => {
            cx.set_in_member(&name, &["skip"], true);
            let help = "remove `skip` from the member when you want nix8s to manage the machine";
            let message =
                "cozystack-bootstrap skipped only the installation, but nix8s skips the machine entirely";
            part.add_note(Why::Changed, &["skip"], message, help);
        }
        Some(false) => cx.set_in_member(&name, &["skip"], Value::Bool(false)),
        None => {}
    }
    for (key, when) in [("pre", "pre-provision"), ("post", "post-provision")] {
        script::import_hook(part, &["hooks", key], when, &script::HookOwner::Machine(&name), cx);
    }
}
