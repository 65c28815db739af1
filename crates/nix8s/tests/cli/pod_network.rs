//! New clusters whose pod network nix8s installs.

use crate::project::Project;
use crate::project::SMALL;
use crate::recover::run_checked;

fn configure(setting: &str) -> Project {
    Project::new(&SMALL.replace("    members:", &format!("    {setting}\n    members:")))
}

#[test]
fn the_first_machine_can_be_installed_alone() {
    for setting in ["cozystack: { enable: true }", "network: { cni: cilium }"] {
        let project = configure(setting);
        run_checked(&project, "apply --simulate --yes --node cp1");
        run_checked(&project, "apply --simulate --yes");
    }
}
