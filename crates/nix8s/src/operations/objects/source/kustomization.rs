//! Checks that the local files of a kustomization are not empty, because kustomize accepts a truncated file as a file without
//! objects.

use std::collections::BTreeSet;
use std::path::Path;

use nix8s_core::objects::read::parse_objects;
use nix8s_core::value::syntax::text::decode_lossy;
use nix8s_core::value::syntax::text::is_blank;
use serde_json::Value;

use super::explain_emptied_file;
use super::read_bounded;

/// Fails if the kustomization in this directory, or one of its bases, names an empty file. Other mistakes are left to kustomize.
pub fn refuse_emptied_files(directory: &Path) -> Result<(), String> {
    let (mut pending, mut visited) = (vec![directory.to_owned()], BTreeSet::new());
    while let Some(path) = pending.pop() {
        let Some(path) = path.canonicalize().ok().filter(|path| visited.insert(path.clone())) else {
            continue;
        };
        let is_directory = path.is_dir();
        let mut candidates =
            ["kustomization.yaml", "kustomization.yml", "Kustomization"].iter().map(|name| path.join(name));
        let Some(file) =
            (if is_directory { candidates.find(|file| file.is_file()) } else { Some(path.clone()) })
        else {
            continue;
        };
        let bytes = read_bounded(&file)?;
        let text = decode_lossy(&bytes);
        if is_blank(&text) {
            return Err(explain_emptied_file(&file));
        }
        if is_directory {
            pending.extend(
                parse_objects(&text).iter().flatten().flat_map(list_inputs).map(|name| path.join(name)),
            );
        }
    }
    Ok(())
}

fn list_inputs(kustomization: &Value) -> impl Iterator<Item = &str> {
    let list = |key: &str| kustomization[key].as_array().into_iter().flatten();
    let generators = list("secretGenerator").chain(list("configMapGenerator"));
    ["resources", "bases", "components", "patchesStrategicMerge"]
        .into_iter()
        .flat_map(list)
        .chain(list("patches").map(|patch| &patch["path"]))
        .chain(generators.filter_map(|generator| generator["envs"].as_array()).flatten())
        .chain(list("secretGenerator").filter_map(|generator| generator["files"].as_array()).flatten())
        .filter_map(|entry| entry.as_str()?.rsplit('=').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_emptied_file_in_a_base_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, bytes: &[u8]| std::fs::write(root.path().join(name), bytes).unwrap();
        std::fs::create_dir(root.path().join("base")).unwrap();
        write("kustomization.yaml", b"resources: [base, 'https://example.com/remote']");
        write("base/kustomization.yaml", b"resources: [.., app.yaml]");
        write("base/app.yaml", b"# Nothing yet.");
        refuse_emptied_files(root.path()).unwrap();
        write("base/app.yaml", b"\xff\xfe\n\0");
        assert!(refuse_emptied_files(root.path()).unwrap_err().contains("app.yaml is empty"));
    }
}
