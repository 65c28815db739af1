//! `nix8s certs check` and `renew`, on simulated machines.

use crate::project::Project;
use crate::project::SMALL;

#[test]
fn certificates_of_every_distribution_are_shown_and_renewed_once_on_request() {
    for distribution in ["k3s", "kubeadm", "k0s"] {
        let yaml = SMALL.replace("    distribution: k3s\n", "");
        let project = Project::new(
            &yaml.replace("    members:", &format!("    distribution: {distribution}\n    members:")),
        );
        let run = |words: &[&str]| project.run(&[words, &["--simulate"]].concat());
        assert!(run(&["certs", "check"]).code != 0, "nothing is known yet");
        assert_eq!(run(&["apply", "--yes", "-q"]).code, 0);
        let checked = run(&["certs", "check"]);
        assert!(
            checked.code == 0 && checked.stdout.contains("prod-cp1"),
            "{distribution}: {}",
            checked.all()
        );
        let status = run(&["status"]).stdout;
        assert!(status.contains("certificates: the first expires on 20"), "{distribution}: {status}");
        assert_eq!(run(&["certs", "renew"]).code, 0);
        let renewed = run(&["apply", "--yes"]);
        assert!(
            renewed.code == 0 && renewed.all().contains("prod-cp1: renew the certificates"),
            "{distribution}: {}",
            renewed.all()
        );
        assert_eq!(run(&["plan", "--detailed-exitcode"]).code, 0, "{distribution}");
    }
}
