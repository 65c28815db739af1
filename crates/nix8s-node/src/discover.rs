//! Discovers this machine's hardware: reads the files below `/proc`, `/sys` and `/dev` that `nix8s-core` parses.

use std::fs;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::tool::on_node::discover::LINKS;
use nix8s_core::tool::on_node::discover::Tree;
use nix8s_core::tool::on_node::discover::WANTED;
use nix8s_core::tool::on_node::discover::parse_discovered;

use super::failed;
use super::machine::Machine;
use super::report::report_hardware;
use crate::error::NodeError;

/// The maximum size that is read from a file. All files are much shorter, except `/proc/cpuinfo` on a machine with many
/// processors.
const BYTES_MAX: u64 = 4 << 20;

/// Prints the hardware as JSON, and reports it to the boot server that started this machine, if there is one.
pub fn discover_hardware(machine: &Machine) -> Result<(), NodeError> {
    let root = machine.resolve_path("");
    let mut tree = Tree::new();
    for path in WANTED.iter().flat_map(|wanted| expand_pattern(&root, wanted)) {
        // An unreadable file counts as missing: an interface without a link has no speed.
        if let Some(text) = read_text(&root.join(&path)) {
            tree.insert(path, text);
        }
    }
    for path in LINKS.iter().flat_map(|wanted| expand_pattern(&root, wanted)) {
        if let Ok(target) = fs::read_link(root.join(&path)) {
            tree.insert(path, target.display().to_string());
        }
    }
    let found = parse_discovered(&tree, std::env::consts::ARCH).map_err(|error| failed(error.to_string()))?;
    println!("{}", serde_json::to_string_pretty(&found).expect("plain data"));
    report_hardware(machine, found)?;
    Ok(())
}

fn read_text(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    fs::File::open(path).ok()?.take(BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// The paths below `root` that match a pattern.
fn expand_pattern(root: &Path, wanted: &str) -> Vec<String> {
    let mut found = vec![PathBuf::new()];
    for part in wanted.split('/') {
        if part == "*" {
            found = found.iter().flat_map(|directory| list_entries(root, directory)).collect();
        } else {
            for path in &mut found {
                path.push(part);
            }
        }
    }
    found.into_iter().map(|path| path.display().to_string()).collect()
}

fn list_entries(root: &Path, directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(root.join(directory)) else { return Vec::new() };
    entries.flatten().map(|entry| directory.join(entry.file_name())).collect()
}
