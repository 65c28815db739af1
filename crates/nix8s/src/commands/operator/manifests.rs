//! `nix8s operator manifests`: prints the manifests that install the operator.

use nix8s_core::config::export::yaml;
use nix8s_core::model::setting::form;
use nix8s_core::operator::manifests;
use nix8s_core::operator::manifests::Settings;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operator::names::choose_default_image;
use crate::operator::names::parse_resource_name;
use crate::operator::names::warn_about_local_image;
use crate::output::Format;

const EXAMPLES: &str = "\
Examples:
  nix8s operator manifests --image IMAGE | kubectl apply -f -
  nix8s operator manifests --watch edge --watch lab > operator.yaml";

/// Print the manifests of the operator: CRDs, service accounts, and the deployment
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ManifestsArgs {
    /// The namespace of the operator
    #[arg(long, value_name = "NAME", default_value = "nix8s-system", value_parser = parse_resource_name)]
    namespace: String,
    /// A namespace for the operator to manage; may be repeated. The operator has no access to other namespaces
    #[arg(long, value_name = "NAMESPACE", default_value = "default", value_parser = parse_resource_name)]
    watch: Vec<String>,
    /// The image of the operator [default: the image that `make dist` builds]
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// Number of instances: one is active, the others are on standby
    #[arg(long, value_name = "N", default_value_t = 2)]
    replicas: u8,
    /// The Git repository for clusters that do not set a repository
    #[arg(long, value_name = "URL")]
    default_git_repo: Option<String>,
    /// Start the operator with --unattended: see `nix8s operator run --help`
    #[arg(long)]
    unattended: bool,
}

/// Prints the manifests.
pub fn run(cx: &Cx<'_>, args: &ManifestsArgs) -> Result<Exit, CliError> {
    let ManifestsArgs { namespace, watch, image, replicas, default_git_repo, unattended } = args;
    if image.as_ref().is_some_and(|image| (form::WORD.check)(image).is_err()) {
        return Err(CliError::new(ErrorKind::Usage, "the name of an image cannot contain spaces"));
    }
    if image.is_none() && *replicas > 0 {
        warn_about_local_image(cx, "--image");
    }
    let all = manifests::build_objects(&Settings {
        namespace: namespace.clone(),
        image: image.clone().unwrap_or_else(choose_default_image),
        watched: watch.clone(),
        replicas: (*replicas).into(),
        unattended: *unattended,
        git_repo: default_git_repo.clone(),
    });
    match cx.out.format {
        Format::Json => cx.out.print_external_json(&manifests::wrap_in_list(&all)),
        Format::Text => {
            let all: Vec<String> = all.iter().map(yaml::render).collect();
            cx.out.print_data(&all.join("---\n"));
        }
    }
    Ok(Exit::Done)
}
