//! Checks this computer: the state directory, disk space, secrets.

use super::Check;
use super::Facts;
use super::Finding;
use super::SpaceRequirement;
use super::examine_free_space;
use super::format_bytes;
use super::join_with_commas;
use crate::model::Cluster;
use crate::model::SecretProvider;
use crate::secret::Secret;
use crate::secret::list_wanted;

/// The free disk space that /nix needs on this computer. All other paths use [`ELSEWHERE`], because the path of the state
/// directory varies.
const NIX_SPACE: SpaceRequirement = SpaceRequirement {
    path: "/nix",
    // One new system with another kernel and another Kubernetes.
    least: 1 << 30,
    // Several systems, and the files that are needed to build them.
    enough: 10 << 30,
    advice: "Building systems needs disk space on this computer: run `nix-collect-garbage -d`.",
};

const ELSEWHERE: SpaceRequirement = SpaceRequirement {
    path: "",
    // Nothing works without a writable state directory.
    least: 16 << 20,
    enough: 256 << 20,
    advice: "Free disk space, or choose another directory (`--state-dir`, `$TMPDIR`).",
};

/// Checks everything on this computer except programs.
pub fn check_this_computer(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let mut findings = vec![examine_state(facts)];
    findings.extend(examine_disk_space(facts));
    findings.extend(examine_secrets(cluster, facts));
    findings
}

fn examine_state(facts: &Facts) -> Finding {
    let state = &facts.state;
    let path = &state.path;
    match state {
        super::StateSeen { unreadable: Some(why), .. } => Finding::problem(
            Check::State,
            format!("the state cannot be read: {why}"),
            "nix8s cannot plan without the state. Repair the state as described, or move it aside with `nix8s reset`.",
        ),
        super::StateSeen { unwritable: Some(why), .. } => Finding::problem(
            Check::State,
            format!("the state directory {path} cannot be written: {why}"),
            "Make the directory writable, or choose another with `--state-dir`.",
        ),
        super::StateSeen { held_by: Some(holder), .. } => {
            Finding::ok(Check::State, format!("{path}: {holder}"))
        }
        super::StateSeen { .. } => {
            Finding::ok(Check::State, format!("{path} is writable, and no other nix8s uses it"))
        }
    }
}

fn examine_disk_space(facts: &Facts) -> Vec<Finding> {
    let wanted = |path: &str| if path == NIX_SPACE.path { &NIX_SPACE } else { &ELSEWHERE };
    let missing: Vec<Finding> =
        facts.space.iter().filter_map(|space| examine_free_space(space, wanted(&space.path))).collect();
    if !missing.is_empty() || facts.space.is_empty() {
        return missing;
    }
    let free: Vec<String> =
        facts.space.iter().map(|s| format!("{} in {}", format_bytes(s.free), s.path)).collect();
    vec![Finding::ok(
        Check::Space,
        format!("there is enough disk space on this computer: {}", join_with_commas(free)),
    )]
}

fn examine_secrets(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let wanted = list_wanted(cluster);
    let there = match &facts.secrets {
        Ok(there) => there,
        Err(why) => {
            let advice = match cluster.secrets.provider {
                SecretProvider::Age => {
                    "Your age identity is read from $SOPS_AGE_KEY_FILE, or else from nix8s/age/keys.txt in your configuration directory. \
                    Ask someone who can read the secrets to add you to `secrets.recipients`."
                }
                SecretProvider::Sops => {
                    "Check that `sops decrypt` can read the file. `.sops.yaml` lists the keys that can decrypt it."
                }
                SecretProvider::Env => "Run `nix8s secrets check` for details.",
            };
            return vec![Finding::problem(
                Check::Secrets,
                format!("the secrets cannot be read: {why}"),
                advice,
            )];
        }
    };
    let missing: Vec<&Secret> = wanted.iter().filter(|secret| !there.contains(*secret)).collect();
    if missing.is_empty() {
        let number = wanted.len();
        return vec![Finding::ok(Check::Secrets, format!("all {number} secrets exist and can be read"))];
    }
    /// How many missing secrets are listed by name; the rest are only counted.
    const NAMES_MAX: usize = 5;
    let mut names: Vec<String> = missing.iter().take(NAMES_MAX).map(ToString::to_string).collect();
    if missing.len() > NAMES_MAX {
        names.push(format!("{} more", missing.len() - NAMES_MAX));
    }
    let text = format!("missing secrets: {}", join_with_commas(names));
    // A token that is generated again differs from the one that the cluster uses.
    let lost =
        facts.has_cluster(cluster) && missing.iter().any(|s| matches!(s, Secret::Token | Secret::AgentToken));
    vec![if cluster.secrets.provider == SecretProvider::Env {
        Finding::problem(
            Check::Secrets,
            text,
            "Set their environment variables: `nix8s secrets show` lists them.",
        )
    } else if lost {
        let advice = "The cluster still uses these secrets, so new secrets would not work. Restore the file from a backup or from version control.";
        Finding::problem(Check::Secrets, text, advice)
    } else {
        Finding::warning(
            Check::Secrets,
            text,
            "`nix8s secrets generate` creates the missing secrets, and an age key if you have none.",
        )
    }]
}
