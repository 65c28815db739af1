//! The programs that a configuration needs on this computer, and whether they are new enough.

use std::collections::BTreeSet;

use super::Check;
use super::Facts;
use super::Finding;
use super::ProgramSeen;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::ObjectSource;
use crate::model::Provisioner;
use crate::model::RunsOn;
use crate::model::ScriptBody;
use crate::model::SecretProvider;
use crate::model::TerraformProgram;
use crate::tool::nix;
use crate::tool::version::ProgramVersion;

/// A program that nix8s runs on this computer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Program {
    /// Evaluates, builds and copies systems.
    Nix,
    /// Needed by nix for a flake in a Git repository.
    Git,
    /// Connects to machines.
    Ssh,
    /// Installs NixOS on machines.
    NixosAnywhere,
    /// Encrypts and decrypts the secrets file.
    Sops,
    /// Runs users' scripts.
    Bash,
    /// Renders Helm charts to objects.
    Helm,
    /// Renders kustomizations to objects.
    Kubectl,
    /// Creates virtual machines in clouds.
    Terraform,
    /// Creates virtual machines in clouds, in place of Terraform.
    Tofu,
    /// Creates virtual machines on this computer.
    Lima,
}

/// What `doctor` knows about a program.
struct ProgramRow {
    name: &'static str,
    /// The command that prints the program's version. For a program without such a command, any command that shows that the
    /// program is installed.
    argv: &'static [&'static str],
    /// The oldest version that has every feature that nix8s uses, and the feature that requires this version.
    least: Option<(&'static [u32], &'static str)>,
    /// What nix8s needs the program for.
    purpose: &'static str,
    /// How to install the program.
    advice: &'static str,
}

impl Program {
    fn row(self) -> ProgramRow {
        match self {
            Self::Nix => ProgramRow {
                name: "nix",
                argv: &["nix", "--version"],
                least: Some((
                    nix::OLDEST_SUPPORTED,
                    "`nix flake update --flake`, which updates the flake inputs",
                )),
                purpose: "evaluates, builds and copies systems",
                advice: nix::INSTALL_ADVICE,
            },
            Self::Git => ProgramRow {
                name: "git",
                argv: &["git", "--version"],
                least: None,
                purpose: "lets Nix read a flake in a Git repository",
                advice: "Install Git (Debian: git; `nix --extra-experimental-features 'nix-command flakes' profile install nixpkgs#git`).",
            },
            Self::Ssh => ProgramRow {
                name: "ssh",
                argv: &["ssh", "-V"],
                least: Some((
                    &[7, 6],
                    "`RemoteCommand=none`, which stops your SSH configuration from overriding commands",
                )),
                purpose: "connects to machines",
                advice: "Install OpenSSH's client (Debian: openssh-client).",
            },
            Self::NixosAnywhere => ProgramRow {
                name: "nixos-anywhere",
                argv: &["nixos-anywhere", "--help"],
                least: None,
                purpose: "installs machines",
                advice: "`nix --extra-experimental-features 'nix-command flakes' profile install nixpkgs#nixos-anywhere`, 1.13 or newer.",
            },
            Self::Sops => ProgramRow {
                name: "sops",
                // Disables sops's check for a new version. Newer versions also have a flag for that, but older versions reject the
                // flag.
                argv: &["env", "SOPS_DISABLE_VERSION_CHECK=true", "sops", "--version"],
                least: Some((&[3, 10], "`sops encrypt` of standard input, and of dates")),
                purpose: "reads and writes the secrets",
                advice: "`nix --extra-experimental-features 'nix-command flakes' profile install nixpkgs#sops`, or set `secrets.provider: age`, which needs no program.",
            },
            Self::Bash => ProgramRow {
                name: "bash",
                argv: &["bash", "--version"],
                least: None,
                purpose: "runs your scripts",
                advice: "Install bash (Debian: bash).",
            },
            Self::Helm => ProgramRow {
                name: "helm",
                argv: &["helm", "version", "--short"],
                least: Some((crate::tool::helm::release::OLDEST, "`--take-ownership`")),
                purpose: "installs charts",
                advice: "`nix --extra-experimental-features 'nix-command flakes' profile install nixpkgs#kubernetes-helm`.",
            },
            Self::Kubectl => ProgramRow {
                name: "kubectl",
                argv: &["kubectl", "version", "--client"],
                least: None,
                purpose: "builds kustomizations",
                advice: "`nix --extra-experimental-features 'nix-command flakes' profile install nixpkgs#kubectl`.",
            },
            Self::Terraform => ProgramRow {
                name: "terraform",
                argv: &["terraform", "version"],
                least: Some((&[1, 3], "optional attributes of the objects that describe machines")),
                purpose: "creates machines",
                advice: "Install Terraform (https://developer.hashicorp.com/terraform/install); or OpenTofu, and set `provisioning.terraform.binary: tofu`.",
            },
            Self::Tofu => ProgramRow {
                name: "tofu",
                argv: &["tofu", "version"],
                least: Some((&[1, 6], "its first release")),
                purpose: "creates machines",
                advice: "Install OpenTofu: https://opentofu.org/docs/intro/install.",
            },
            Self::Lima => ProgramRow {
                name: "limactl",
                argv: &["limactl", "--version"],
                least: Some((&[2, 0], "port forwarding to a virtual machine without Lima's guest agent")),
                purpose: "creates virtual machines on this computer",
                advice: "Install Lima: https://lima-vm.io/docs/installation.",
            },
        }
    }

    /// The command that prints the program's version.
    pub fn version_command(self) -> &'static [&'static str] {
        self.row().argv
    }

    /// The name of the program.
    pub fn name(self) -> &'static str {
        self.row().name
    }
}

/// The programs that this configuration needs. `in_git` says whether the project is in a Git repository.
pub fn list_needed_programs(cluster: &Cluster, in_git: bool) -> BTreeSet<Program> {
    let mut all = BTreeSet::new();
    let worked_on: Vec<&Machine> =
        cluster.machines.values().map(AsRef::as_ref).filter(|m: &&Machine| !m.skip).collect();
    if !worked_on.is_empty() {
        all.extend([Program::Nix, Program::Ssh]);
        all.extend(in_git.then_some(Program::Git));
    }
    if worked_on.iter().any(|machine| machine.provisioner.uses_nixos_anywhere()) {
        all.insert(Program::NixosAnywhere);
    }
    if let Some(terraform) = &cluster.terraform {
        all.insert(match terraform.program {
            TerraformProgram::Terraform => Program::Terraform,
            TerraformProgram::Tofu => Program::Tofu,
        });
    }
    if worked_on.iter().any(|machine| machine.provisioner == Provisioner::Lima) {
        all.insert(Program::Lima);
    }
    if cluster.secrets.provider == SecretProvider::Sops {
        all.insert(Program::Sops);
    }
    let is_text = |body: &ScriptBody| matches!(body, ScriptBody::Text(_));
    let mut here = cluster.bootstrap.scripts.iter().filter(|script| script.place == RunsOn::Local);
    if here.any(|script| is_text(&script.body) || script.condition.as_ref().is_some_and(is_text)) {
        all.insert(Program::Bash);
    }
    all.extend(cluster.objects.iter().filter_map(|set| match &set.source {
        ObjectSource::Chart(_) => Some(Program::Helm),
        ObjectSource::Kustomization(_) => Some(Program::Kubectl),
        _ => None,
    }));
    all
}

/// The findings about all programs that were checked.
pub fn check_programs(facts: &Facts) -> Vec<Finding> {
    facts.programs.iter().map(|(program, seen)| examine_program(&program.row(), seen)).collect()
}

fn examine_program(row: &ProgramRow, seen: &ProgramSeen) -> Finding {
    let ProgramRow { name, argv, least, purpose, advice } = row;
    match (seen, least) {
        (ProgramSeen::Missing, _) => {
            Finding::problem(Check::Program, format!("{name} is not installed: it {purpose}"), *advice)
        }
        (ProgramSeen::Failed(why), _) => Finding::problem(
            Check::Program,
            format!("{name} is installed, but does not work: {why}"),
            format!("Run `{}` to see the error.", argv.join(" ")),
        ),
        (ProgramSeen::There(Some(there)), Some((least, why))) if *there < ProgramVersion(least.to_vec()) => {
            let least = ProgramVersion(least.to_vec());
            let text = format!("{name} is {there}, but {least} or newer is needed: {why}");
            Finding::problem(Check::Program, text, *advice)
        }
        (ProgramSeen::There(Some(there)), _) => Finding::ok(Check::Program, format!("{name} {there}")),
        (ProgramSeen::There(None), Some((least, _))) => Finding::warning(
            Check::Program,
            format!("{name} is installed, but does not print its version"),
            format!("`{}` should print {} or newer.", argv.join(" "), ProgramVersion(least.to_vec())),
        ),
        (ProgramSeen::There(None), None) => Finding::ok(Check::Program, format!("{name} is installed")),
    }
}
