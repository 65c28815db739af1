//! terraform: Terraform or OpenTofu creates the machine, and nixos-anywhere installs it.

use super::COMMON_SETTINGS;
use super::FirstSystem;
use super::Provisioner;
use super::ProvisionerRow;
use super::SystemDisk;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::Scope;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

pub(super) const ROW: ProvisionerRow = ProvisionerRow {
    provisioner: Provisioner::Terraform,
    name: "terraform",
    about: "Machines that Terraform or OpenTofu creates.",
    settings: &[COMMON_SETTINGS, SETTINGS],
    first_system: FirstSystem::Installed,
    disk: SystemDisk::Usual("/dev/sda"),
    needs_mac: false,
    learns_address: true,
    creates: true,
    expects: "Terraform will create and start the machine",
};

const SETTINGS: &[Key] = &[
    key("dir", Kind::Text(&form::FILE), "A directory with your own Terraform files, instead of `provider`.").with_file(FileKind::Terraform),
    key("provider", Kind::Text(&form::PLAIN), "The cloud provider that nix8s writes Terraform files for: `hcloud`."),
    key("backend", Kind::AnyMap, "The Terraform state backend: `type` and the backend's settings. By default, the state is stored \
     in the nix8s state directory.").with_scope(Scope::Nix8s),
    key("defaults", Kind::AnyMap, "Terraform settings for all machines. Put the settings of a single machine under that machine's `terraform` key.").with_scope(Scope::Nix8s),
    key_with_default("binary", Kind::Words(&["terraform", "tofu"], &[]), "terraform", "The program to run."),
];

/// The environment variable for a credential of a backend. Terraform copies every other source of a credential into its working
/// directory and its plan files (developer.hashicorp.com/terraform/language/backend, "Credentials and Sensitive Data").
pub fn find_backend_variable(backend: &str, key: &str) -> Option<&'static str> {
    Some(match (backend, key) {
        ("s3", "access_key") => "AWS_ACCESS_KEY_ID",
        ("s3", "secret_key") => "AWS_SECRET_ACCESS_KEY",
        ("s3", "token") => "AWS_SESSION_TOKEN",
        ("s3", "sse_customer_key") => "AWS_SSE_CUSTOMER_KEY",
        ("http", "username") => "TF_HTTP_USERNAME",
        ("http", "password") => "TF_HTTP_PASSWORD",
        ("pg", "conn_str") => "PG_CONN_STR",
        ("consul", "access_token") => "CONSUL_HTTP_TOKEN",
        ("azurerm", "access_key") => "ARM_ACCESS_KEY",
        ("azurerm", "sas_token") => "ARM_SAS_TOKEN",
        ("azurerm", "client_secret") => "ARM_CLIENT_SECRET",
        ("gcs", "credentials") => "GOOGLE_BACKEND_CREDENTIALS",
        ("gcs", "encryption_key") => "GOOGLE_ENCRYPTION_KEY",
        ("kubernetes", "token") => "KUBE_TOKEN",
        _ => return None,
    })
}
