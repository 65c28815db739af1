//! The pages of docs/reference, generated from the lists that the program itself uses, and the tests that keep them up
//! to date.
//!
//! `SNAPSHOTS=overwrite cargo test -p nix8s reference` writes them again.

mod commands;
mod json;
mod keys;
mod messages;
mod written;

use std::path::PathBuf;

use clap::CommandFactory;
use snapbox::Assert;
use snapbox::Data;
use snapbox::assert::DEFAULT_ACTION_ENV;
use snapbox::data::DataFormat;

use crate::cli::arguments::Cli;

/// The text below the heading of each page.
const GENERATED_NOTICE: &str =
    "This page is generated from the code. `nix8s explain` shows the same information offline.";

fn locate_repository_root() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// Asserts that a page equals the committed file, or overwrites that file with `SNAPSHOTS=overwrite`.
fn assert_page_is_current(name: &str, page: &str) {
    let path = locate_repository_root().join("docs/reference").join(name);
    let there = Data::read_from(&path, Some(DataFormat::Text)).raw();
    Assert::new().action_env(DEFAULT_ACTION_ENV).eq(page, there);
}

#[test]
fn the_reference_of_keys_is_that_of_the_code() {
    assert_page_is_current("keys.md", &keys::render_page());
}

#[test]
fn the_reference_of_messages_is_that_of_the_code() {
    assert_page_is_current("messages.md", &messages::render_page());
}

#[test]
fn the_reference_of_commands_is_that_of_the_code() {
    assert_page_is_current("commands.md", &commands::render_page());
}

#[test]
fn the_reference_of_json_output_is_that_of_the_code() {
    let schema = json::build_schema();
    assert_page_is_current("output.schema.json", &format!("{schema:#}\n"));
    assert_page_is_current("json.md", &json::render_page(&schema));
}

/// nix/lib/schema.nix generates the NixOS options from this schema.
#[test]
fn the_schema_that_nix_reads_is_that_of_the_code() {
    let path = locate_repository_root().join("nix/options/schema.json");
    let there = Data::read_from(&path, Some(DataFormat::Text)).raw();
    let schema =
        serde_json::to_string_pretty(&nix8s_core::config::input::schema::json_schema::build_json_schema());
    Assert::new().action_env(DEFAULT_ACTION_ENV).eq(schema.expect("it is JSON") + "\n", there);
}

#[test]
fn nix_renames_the_same_keys() {
    let there =
        Data::read_from(&locate_repository_root().join("nix/options/renames.json"), Some(DataFormat::Text))
            .raw();
    let renames = nix8s_core::config::input::deprecated_keys::RENAMED_CLUSTER_KEYS
        .iter()
        .filter(|(_, to)| !to.is_empty());
    let lines =
        Vec::from_iter(renames.map(|(from, to)| serde_json::json!({ "from": from, "to": to }).to_string()));
    Assert::new().action_env(DEFAULT_ACTION_ENV).eq(format!("[\n  {}\n]\n", lines.join(",\n  ")), there);
}

/// Escapes text for a Markdown table cell: joins its lines, and escapes `|`.
fn escape_table_cell(text: &str) -> String {
    text.replace('\n', " ").replace('|', "\\|")
}

#[test]
fn every_command_in_the_documents_can_be_typed() {
    let mut wrong = Vec::new();
    let documents = written::read_documents(&locate_repository_root());
    let commands: Vec<_> = documents.iter().flat_map(written::extract_commands).collect();
    assert!(commands.len() > 30, "only {} commands were found", commands.len());
    for (place, words) in commands {
        if let Err(error) = Cli::command().try_get_matches_from(&words) {
            let is_answer = !error.use_stderr();
            if !is_answer {
                wrong.push(format!("{place}: {}: {error}", words.join(" ")));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
