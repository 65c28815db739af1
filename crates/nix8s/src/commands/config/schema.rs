//! `nix8s config schema`: prints the JSON Schema of the configuration.

use nix8s_core::config::input::schema::json_schema::build_json_schema;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;

const EXAMPLES: &str = "\
Example:
  nix8s config schema > nix8s.schema.json

Editors that support JSON Schema use the schema to complete keys and mark errors. Refer to the schema in the first line of the configuration:
  # yaml-language-server: $schema=./nix8s.schema.json";

/// Print the JSON Schema of the configuration, for editors
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SchemaArgs {}

/// Prints the schema, which is the same JSON document in both output formats.
pub fn run(cx: &Cx<'_>, args: &SchemaArgs) -> Result<Exit, CliError> {
    let SchemaArgs {} = args;
    cx.out.print_external_json(&build_json_schema());
    Ok(Exit::Done)
}
