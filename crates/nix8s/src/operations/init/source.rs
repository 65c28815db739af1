//! Finds the flake of nix8s that a new flake project takes as an input.
//!
//! nix8s has no published repository, so a project refers to the source that this binary was built from. A packager sets
//! `NIX8S_FLAKE` during the build to name another flake.

use std::path::Path;

/// The placeholder for the flake URL in the templates. `nix flake init` cannot fill in the real URL.
pub const PLACEHOLDER: &str = "git+file:///path/to/nix8s";

/// The flake URL of this binary's source, unless that source is gone.
pub fn find_flake_url() -> Option<String> {
    match option_env!("NIX8S_FLAKE") {
        Some(url) => Some(url.to_owned()),
        None => format_flake_url(Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2)?),
    }
}

fn format_flake_url(root: &Path) -> Option<String> {
    let encode = |byte: &u8| match byte {
        b'/' | b'-' | b'_' | b'.' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' => char::from(*byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    let path: String = root.as_os_str().as_encoded_bytes().iter().map(encode).collect();
    // With `path:`, Nix would copy the build directory into its store too. Nix refuses a shallow clone unless the URL says so.
    let url = match (root.join(".git").exists(), root.join(".git/shallow").exists()) {
        (true, true) => format!("git+file://{path}?shallow=1"),
        (true, false) => format!("git+file://{path}"),
        (false, _) => format!("path:{path}"),
    };
    root.join("flake.nix").exists().then_some(url)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_url_fits_the_kind_of_source_directory() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("my ${clone}");
        let path = format!("{}/my%20%24%7Bclone%7D", temporary.path().display());
        assert_eq!(format_flake_url(&root), None);
        fs::create_dir(&root).unwrap();
        fs::write(root.join("flake.nix"), "").unwrap();
        assert_eq!(format_flake_url(&root), Some(format!("path:{path}")));
        fs::create_dir(root.join(".git")).unwrap();
        assert_eq!(format_flake_url(&root), Some(format!("git+file://{path}")));
        fs::write(root.join(".git/shallow"), "").unwrap();
        assert_eq!(format_flake_url(&root), Some(format!("git+file://{path}?shallow=1")));
    }
}
