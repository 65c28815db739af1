//! Checks the flags that are passed through to Kubernetes. A wrong flag would only show after the disks have been erased.

use std::collections::BTreeSet;

use super::context::CheckContext;
use super::passed_keys::check_kubeadm_keys;
use crate::config::input::fleet::member::Member;
use crate::config::input::fleet::passed_flags::KUBEADM_COMPONENTS;
use crate::config::input::fleet::passed_flags::PassedFlag;
use crate::config::input::fleet::passed_flags::find_key;
use crate::config::input::fleet::passed_flags::read_arguments;
use crate::config::input::fleet::passed_flags::read_configuration;
use crate::config::input::get;
use crate::config::input::schema::matching::find_nearest;
use crate::model::Distribution;
use crate::model::Role;
use crate::model::Version;
use crate::model::distribution::ROWS;
use crate::model::distribution::k0s::refused;
use crate::model::distribution::k3s::flags;
use crate::model::distribution::known_flags;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;

/// The flags whose value identifies one machine.
const MACHINE_IDENTITY_FLAGS: [&str; 5] =
    ["advertise-address", "hostname-override", "node-external-ip", "node-ip", "provider-id"];

/// The flags with which a member of etcd would leave its cluster, or start without its data.
const ETCD_MEMBERSHIP: [&str; 3] = ["data-dir", "force-new-cluster", "initial-cluster"];

/// Checks the flags of the cluster and of its machines.
pub fn check_flags(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let distribution = cx.distribution;
    let shared = read_configuration(cx.tree, distribution);
    let [of_control_planes, of_workers] = ["control-plane", "worker"]
        .map(|role| read_arguments(cx.tree, distribution, &format!("{distribution}.extraArgs.{role}")));
    for flag in shared.iter().chain(&of_control_planes).chain(&of_workers) {
        check_flag(cx, flag, cx.path, report);
    }
    warn_about_older_format(cx, report);
    let is_kubeadm = distribution == Distribution::Kubeadm;
    if is_kubeadm {
        check_kubeadm_keys(cx.tree, cx.path, report);
    }

    let (above, mut seen_flags) = (cx.path.key("members"), BTreeSet::new());
    for member in members.iter().filter(|member| member.machine.role != Role::None) {
        let (settings, path) = (&*member.settings.tree, above.key(&member.entry.key));
        let owner = member.find_owner(&path, &[distribution.row().name]);
        let mut own = read_configuration(settings, distribution);
        own.extend(read_arguments(settings, distribution, &format!("{distribution}.extraArgs")));
        for flag in &own {
            check_flag(cx, flag, &owner.as_path(), report);
            refuse_flag_of_machine(distribution, flag, &owner.as_path(), report);
        }
        if is_kubeadm {
            check_kubeadm_keys(settings, &owner.as_path(), report);
        }
        warn_about_other_distributions(distribution, member, &path, report);

        let is_control_plane = member.machine.role == Role::ControlPlane;
        let of_role = if is_control_plane { &of_control_planes } else { &of_workers };
        for name in
            MACHINE_IDENTITY_FLAGS.into_iter().filter(|name| is_control_plane || *name != "advertise-address")
        {
            // Only the first machine reads the InitConfiguration.
            let inherited = shared
                .iter()
                .filter(|flag| !flag.key.contains("InitConfiguration"))
                .chain(of_role)
                .map(|flag| (flag, *cx.path));
            let mut all = inherited.chain(own.iter().map(|flag| (flag, owner.as_path())));
            let Some((flag, path)) = all.rfind(|(flag, _)| flag.name == name) else { continue };
            // An unspecified address only selects the IP version.
            let is_unspecified = matches!(flag.value.as_deref(), Some("0.0.0.0" | "::"));
            if !is_unspecified && !seen_flags.insert((name, flag.value.clone())) {
                report_shared_address(distribution, flag, &path, report);
            }
        }
    }
}

fn report_flag(
    flag: &PassedFlag,
    above: &Path<'_>,
    code: &'static str,
    [message, help]: [String; 2],
    report: &mut Report,
) {
    let path = format!("{above}.{}", flag.key);
    let problem = Problem { code, span: flag.span, path: &Path::Printed(&path), message, help: Some(help) };
    match code {
        code::UNKNOWN_FLAG | code::SHARED_ADDRESS => report.add_warning(problem),
        _ => report.add_error(problem),
    }
}

fn check_flag(cx: &CheckContext<'_>, flag: &PassedFlag, path: &Path<'_>, report: &mut Report) {
    let (name, program) = (flag.name.as_str(), flag.program.name);
    let sets_oidc = flag.program == known_flags::API_SERVER
        && name == "authentication-config"
        && cx.tree.get("oidc").is_some();
    let (code, texts) = if name.is_empty() {
        (
            code::BAD_FLAG,
            [
                format!("{program} would get an argument that is not a flag"),
                "write each flag as one string, such as --name=value".to_owned(),
            ],
        )
    } else if let Some((name, _)) = name.split_once(char::is_whitespace) {
        // The value is left out, because it may be a credential.
        (
            code::BAD_FLAG,
            [
                format!("{name} and its value are one argument, so {program} would not start"),
                format!("join them with =, as in --{name}=VALUE"),
            ],
        )
    } else if name.starts_with('-') || name.contains('=') {
        let plain = name.trim_start_matches('-').split('=').next().unwrap_or_default();
        let example = if cx.distribution == Distribution::Kubeadm {
            format!("{{ name: {plain}, value: VALUE }}")
        } else {
            format!("{plain}: VALUE")
        };
        (
            code::BAD_FLAG,
            [
                format!("{plain} is written as a command-line flag, so {program} would not start"),
                format!("write {example}"),
            ],
        )
    } else if flag.program == known_flags::ETCD && ETCD_MEMBERSHIP.contains(&name) {
        (
            code::FLAG,
            [
                format!("{name} cannot be set: etcd could lose its data or its members"),
                "remove it".to_owned(),
            ],
        )
    } else if sets_oidc {
        (
            code::UNFIT,
            [
                "the API server does not accept authentication-config together with oidc".to_owned(),
                "remove either authentication-config or oidc".to_owned(),
            ],
        )
    } else if flag.program.list_flags().any(|known| known == name) {
        return;
    } else {
        let message = format!("{program} has no flag {name}");
        // A name that differs from a known flag by one edit is probably a typo, and not a flag of another release.
        let is_misspelt = |known: &&str| name.len() > 5 && strsim::damerau_levenshtein(name, known) == 1;
        match (flag.program.list_flags().find(is_misspelt), find_nearest(name, flag.program.list_flags())) {
            (Some(known), _) => (code::BAD_FLAG, [message, format!("did you mean {known}?")]),
            (None, Some(known)) if name.len() > 5 => {
                (code::UNKNOWN_FLAG, [message, format!("did you mean {known}?")])
            }
            (None, _) => (
                code::UNKNOWN_FLAG,
                [
                    message,
                    format!(
                        "check `{program} --help` of your release: {program} does not start with an unknown flag"
                    ),
                ],
            ),
        }
    };
    report_flag(flag, path, code, texts, report);
}

fn refuse_flag_of_machine(
    distribution: Distribution,
    flag: &PassedFlag,
    path: &Path<'_>,
    report: &mut Report,
) {
    let name = &flag.name;
    let managed = match flag.program {
        known_flags::K3S => flags::find_refusal(name),
        known_flags::K0S => refused::find_flag_refusal(&format!("--{name}")),
        _ => None,
    };
    if let Some(why) = managed {
        report_flag(
            flag,
            path,
            code::FLAG,
            [format!("{name} cannot be set: {why}"), "remove it".to_owned()],
            report,
        );
    } else if flag.program == known_flags::K3S && flags::is_cluster_wide(name) {
        let texts = [
            format!("{name} must be the same in the whole cluster"),
            format!("move it to the cluster's {distribution}.config"),
        ];
        report_flag(flag, path, code::UNFIT, texts, report);
    }
}

fn report_shared_address(
    distribution: Distribution,
    flag: &PassedFlag,
    path: &Path<'_>,
    report: &mut Report,
) {
    let name = &flag.name;
    let (code, help) = match name.as_str() {
        "node-external-ip" => (
            code::SHARED_ADDRESS,
            format!(
                "set it on each member under {distribution}, or set network.publicIp for a machine behind NAT"
            ),
        ),
        "node-ip" => (code::BAD_FLAG, "remove it: nix8s passes each machine's ip".to_owned()),
        _ => (code::BAD_FLAG, format!("set it on each member, under {distribution}")),
    };
    report_flag(
        flag,
        path,
        code,
        [format!("{name} identifies one machine, and several machines would get the same value"), help],
        report,
    );
}

fn warn_about_older_format(cx: &CheckContext<'_>, report: &mut Report) {
    let takes_maps = get::parsed::<Version>(cx.tree, &["version"]).is_some_and(|version| version.minor < 31);
    for (key, _) in
        KUBEADM_COMPONENTS.iter().filter(|_| cx.distribution == Distribution::Kubeadm && !takes_maps)
    {
        let key = format!("kubeadm.config.{key}");
        let Some(first) = find_key(cx.tree, &key).and_then(|tree| tree.entries().first()) else { continue };
        let message =
            "is a map, which kubeadm accepted only up to Kubernetes 1.30; nix8s converts the map to a list"
                .to_owned();
        let help = Some(format!("write a list: [{{ name: {}, value: VALUE }}]", first.key));
        let path = format!("{}.{key}", cx.path);
        report.add_warning(Problem {
            code: code::OLDER_FORMAT,
            span: first.key_span,
            path: &Path::Printed(&path),
            message,
            help,
        });
    }
}

fn warn_about_other_distributions(
    distribution: Distribution,
    member: &Member<'_>,
    path: &Path<'_>,
    report: &mut Report,
) {
    // A template may serve clusters of several distributions.
    let others = ROWS.iter().filter(|row| row.distribution != distribution);
    for entry in others.filter_map(|row| member.entry.tree.entry(row.name)) {
        let message = format!("has no effect, because the distribution is {distribution}");
        report.add_warning(Problem {
            code: code::NO_EFFECT,
            span: entry.key_span,
            path: &path.key(&entry.key),
            message,
            help: None,
        });
    }
}
