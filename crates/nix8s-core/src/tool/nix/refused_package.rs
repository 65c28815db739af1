//! Explains why nixpkgs refuses a package. The message of nixpkgs is two screens long, and suggests environment variables
//! and files that have no effect on the systems of nix8s.

/// The beginnings of the names of packages that `version` of a cluster selects.
const KUBERNETES: [&str; 4] = ["k3s-", "k0s-", "kubernetes-", "kubeadm-"];

/// The beginnings of the names of kernel modules, which nixpkgs marks as broken for kernels that they do not support.
const KERNEL_MODULES: [&str; 3] = ["drbd-", "zfs-kernel-", "nvidia-"];

/// Rewrites an error of nixpkgs about an insecure, broken or unfree package, given on one line; `None` for other errors.
pub fn explain_refused_package(error: &str) -> Option<String> {
    let (name, rest) = split_at_name(error)?;
    let is_among = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let another = if is_among(&KUBERNETES) {
        "Set `version` of the cluster to a newer Kubernetes release"
    } else {
        "Update nixpkgs (`nix8s update`, or `nix flake update` in a flake)"
    };
    if rest.contains("is marked as insecure") {
        let issues = list_known_issues(rest).map(|issues| format!(" ({issues})")).unwrap_or_default();
        Some(format!(
            "nixpkgs refuses {name} as insecure{issues}. {another}. To accept the risk instead, add \"{name}\" to \
             `nixos.nixpkgs.config.permittedInsecurePackages` of the machines"
        ))
    } else if rest.contains("is marked as broken") || rest.contains("has problems: - broken") {
        Some(if is_among(&KERNEL_MODULES) {
            format!(
                "nixpkgs marks the kernel module {name} as broken with this Linux kernel. Select a kernel that the \
                 module supports: set `boot.kernelPackages` in a file under `nixosModules`"
            )
        } else {
            format!(
                "nixpkgs marks {name} as broken. {another}, or remove the setting that needs this package"
            )
        })
    } else if rest.contains("has an unfree license") {
        Some(format!(
            "nixpkgs refuses {name}, because its license is not free. To accept the license, set \
             `nixos.nixpkgs.config.allowUnfree: true` for the machines"
        ))
    } else {
        None
    }
}

/// The name and version of the package, and the text after them. nixpkgs has two wordings (`check-meta.nix`).
fn split_at_name(error: &str) -> Option<(&str, &str)> {
    let current = || error.strip_prefix("Refusing to evaluate package '")?.split_once('\'');
    let earlier = || error.strip_prefix("Package ‘")?.split_once('’');
    current().or_else(earlier)
}

/// The reasons that nixpkgs gives, which are usually the numbers of CVEs or an end of life.
fn list_known_issues(text: &str) -> Option<String> {
    let (issues, _) = text.split_once("Known issues: - ")?.1.split_once(" You can install it anyway")?;
    Some(issues.split(" - ").map(|issue| issue.trim_end_matches('.')).collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use super::super::extract_error;

    fn explained(message: &str) -> String {
        extract_error(&format!("error:\n … while evaluating the option `x':\n\n error: {message}"))
    }

    #[test]
    fn an_insecure_package_gets_the_reason_and_both_ways_out() {
        let issues =
            "\n\nKnown issues:\n - CVE-2026-1\n - End of life.\n\nYou can install it anyway by allowing";
        for message in [
            "Package ‘k3s-1.34.9+k3s1’ in /a.nix:4 is marked as insecure, refusing to evaluate.",
            "Refusing to evaluate package 'k3s-1.34.9+k3s1' in /a.nix:4 because it is marked as insecure",
        ] {
            assert_eq!(
                explained(&format!("{message}{issues}")),
                "nixpkgs refuses k3s-1.34.9+k3s1 as insecure (CVE-2026-1; End of life). Set `version` of the cluster to \
                 a newer Kubernetes release. To accept the risk instead, add \"k3s-1.34.9+k3s1\" to \
                 `nixos.nixpkgs.config.permittedInsecurePackages` of the machines"
            );
        }
        let other =
            explained("Package ‘etcd-3.4.1’ in /a.nix:4 is marked as insecure, refusing to evaluate.");
        assert!(other.starts_with("nixpkgs refuses etcd-3.4.1 as insecure. Update nixpkgs"), "{other}");
    }

    #[test]
    fn a_broken_kernel_module_asks_for_another_kernel() {
        for message in [
            "Package ‘drbd-9.2.16’ in /a.nix:4 is marked as broken, refusing to evaluate.",
            "Refusing to evaluate package 'zfs-kernel-2.4.0-7.1' in /a.nix:4 because it has problems:\n- broken: Yes.",
        ] {
            assert!(explained(message).contains("set `boot.kernelPackages`"), "{message}");
        }
        let other = explained("Package ‘haproxy-3.2’ in /a.nix:4 is marked as broken, refusing to evaluate.");
        assert!(other.starts_with("nixpkgs marks haproxy-3.2 as broken. Update nixpkgs"), "{other}");
    }

    #[test]
    fn an_unfree_package_names_the_setting() {
        let message =
            "Refusing to evaluate package 'vault-1.0' in /a.nix:4 because it has an unfree license (‘bsl11’)";
        assert!(explained(message).contains("`nixos.nixpkgs.config.allowUnfree: true`"));
    }

    #[test]
    fn other_errors_stay_as_they_are() {
        for message in ["Package ‘a-1’ in /a.nix:4 has an invalid meta attrset", "k3s is marked as insecure"]
        {
            assert_eq!(explained(message), message);
        }
    }
}
