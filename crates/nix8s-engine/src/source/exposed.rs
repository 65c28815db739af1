//! Private keys that would be copied to the Nix store, which every user of a computer can read.
//!
//! Before Nix evaluates a flake, it copies the files that Git knows if the flake is in a Git repository, and otherwise
//! the whole directory.

use crate::real::trace;

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::value::syntax::text::decode_lossy;

/// The names of configuration keys for files with keys and passwords.
const SECRET_FILE_KEYS: [&str; 2] = ["keyFile", "passwordFile"];

/// How many bytes of each file are searched for a key.
const SCAN_BYTES_MAX: u64 = 1 << 20;

/// Finds the private keys that Nix would copy from a flake outside a Git repository: files that look like a key, and files that
/// the flake's own source names as a key. In a repository, finds the tracked keys that the source names.
pub fn find_exposed_keys(flake: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    if is_copied_whole(flake) {
        search_below(flake, flake, &mut found);
    } else {
        // A repository may have harmless test keys, so only the keys that its Nix files use count.
        let tracked = list_tracked_files(flake);
        let read = |path: &PathBuf| decode_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        for file in tracked.iter().filter(|file| file.extension().is_some_and(|end| end == "nix")) {
            let text = read(file);
            let values = text
                .split("keyFile")
                .skip(1)
                .filter_map(|rest| rest.trim_start_matches([' ', '=', '"']).split([';', '"']).next());
            let paths = values
                .flat_map(|name| [file.with_file_name(name), flake.join(name)])
                .filter_map(|path| resolve_inside(flake, &path));
            found.extend(paths.filter(|path| tracked.contains(path) && contains_private_key(&read(path))));
        }
    }
    found.sort();
    found.dedup();
    found
}

/// The key files named in a configuration that are in the part of a flake's directory that Nix copies.
pub fn find_exposed_named_keys<'a>(flake: &Path, names: impl IntoIterator<Item = &'a str>) -> Vec<PathBuf> {
    let tracked = std::cell::LazyCell::new(|| list_tracked_files(flake));
    let paths = names.into_iter().filter_map(|name| resolve_inside(flake, &flake.join(name)));
    let mut found: Vec<PathBuf> =
        paths.filter(|path| is_copied_whole(flake) || tracked.contains(path)).collect();
    found.sort();
    found.dedup();
    found
}

/// The files that a document names as keys, anywhere in it.
pub fn list_key_files(document: &serde_json::Value) -> Vec<&str> {
    match document {
        serde_json::Value::Object(map) => {
            let own = SECRET_FILE_KEYS.iter().filter_map(|key| map.get(*key)?.as_str());
            own.chain(map.values().flat_map(list_key_files)).collect()
        }
        serde_json::Value::Array(list) => list.iter().flat_map(list_key_files).collect(),
        _ => Vec::new(),
    }
}

/// Whether a string holds a private key of OpenSSH, OpenSSL, PuTTY or age, or a kubeconfig with a client key.
pub fn contains_private_key(text: &str) -> bool {
    text.lines().map(str::trim).any(|line| {
        line.starts_with("-----BEGIN ") && line.ends_with("PRIVATE KEY-----")
            || line.starts_with("AGE-SECRET-KEY-1")
            || line.starts_with("PuTTY-User-Key-File-")
            // "-----BEGIN" in base64.
            || line.starts_with("client-key-data: LS0tLS1CRUdJTi")
    })
}

/// The files below a directory that Git tracks, except for the key that the operator adds to a NICO flake with a warning of its own.
fn list_tracked_files(directory: &Path) -> BTreeSet<PathBuf> {
    let listed = trace::collect_output(
        std::process::Command::new("git").args(["ls-files", "-z"]).current_dir(directory),
    );
    let names = listed.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    names
        .split_terminator('\0')
        .filter(|name| !name.starts_with("machine-ssh-"))
        .map(|name| directory.join(name))
        .collect()
}

fn is_copied_whole(flake: &Path) -> bool {
    !flake.ancestors().any(|directory| directory.join(".git").exists())
}

/// Resolves the links in a file's path; `None` if the file is missing or outside `directory`.
fn resolve_inside(directory: &Path, file: &Path) -> Option<PathBuf> {
    let file = file.canonicalize().ok().filter(|file| file.is_file())?;
    Some(directory.join(file.strip_prefix(directory.canonicalize().ok()?).ok()?))
}

/// Checks every file below a directory. Links and unreadable files are skipped: Nix does not follow links, and cannot copy
/// unreadable files.
fn search_below(flake: &Path, directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
        if kind.is_dir() {
            search_below(flake, &path, found);
        }
        let mut bytes = Vec::new();
        let read =
            |bytes| fs::File::open(&path).and_then(|file| file.take(SCAN_BYTES_MAX).read_to_end(bytes));
        if !kind.is_file() || read(&mut bytes).is_err() {
            continue;
        }
        let text = decode_lossy(&bytes);
        if path.extension().is_some_and(|end| end == "nix") {
            // `keyFile = "./keys/disk";`
            let after = |line| SECRET_FILE_KEYS.iter().find_map(|key| Some(str::split_once(line, key)?.1));
            let names = text.lines().filter_map(|line| after(line)?.split('"').nth(1));
            found.extend(names.filter_map(|name| resolve_inside(flake, &flake.join(name))));
        }
        if contains_private_key(&text) {
            found.push(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory() -> tempfile::TempDir {
        let directory = tempfile::tempdir().expect("a directory");
        fs::create_dir(directory.path().join("keys")).expect("it can be made");
        for (name, text) in [
            ("flake.nix", "{ install.encryption.keyFile = \"./keys/disk\"; ssh.keyFile = \"/etc/passwd\"; }"),
            ("keys/disk", "\u{1}anything"),
            ("keys/id", "-----BEGIN OPENSSH PRIVATE KEY-----\nb3Bl\n"),
            ("keys/id.ppk", "PuTTY-User-Key-File-3: ssh-ed25519\r\nEncryption: none\r\n"),
            ("keys/id.pub", "ssh-ed25519 AAAA me\n"),
            ("keys/marked", "\u{feff}-----BEGIN OPENSSH PRIVATE KEY-----\r\nb3Bl"),
            ("keys/age", "# created: today\nAGE-SECRET-KEY-1QQQ\n"),
            ("keys/admin", "users:\n- user:\n    client-key-data: LS0tLS1CRUdJTiBFQyBQ\n"),
            ("secrets.yaml", "-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n"),
            ("README.md", "A file that begins with `-----BEGIN PRIVATE KEY-----` is private.\n"),
        ] {
            fs::write(directory.path().join(name), text).expect("it can be written");
        }
        // PowerShell writes the output of other programs like this.
        let units = "\u{feff}AGE-SECRET-KEY-1QQQ\r\n".encode_utf16();
        let bytes: Vec<u8> = units.flat_map(u16::to_le_bytes).collect();
        fs::write(directory.path().join("keys/wide"), bytes).expect("it can be written");
        directory
    }

    fn names(directory: &Path, found: &[PathBuf]) -> Vec<String> {
        let below = found.iter().map(|path| path.strip_prefix(directory).expect("it is there"));
        below.map(|path| path.display().to_string()).collect()
    }

    #[test]
    fn private_keys_are_found_in_a_flake_without_git() {
        let directory = directory();
        let all =
            ["keys/admin", "keys/age", "keys/disk", "keys/id", "keys/id.ppk", "keys/marked", "keys/wide"];
        assert_eq!(names(directory.path(), &find_exposed_keys(directory.path())), all);
        fs::create_dir(directory.path().join(".git")).expect("it can be made");
        assert_eq!(find_exposed_keys(directory.path()), Vec::<PathBuf>::new(), "Nix copies what Git knows");
        assert_eq!(find_exposed_keys(&directory.path().join("keys")), Vec::<PathBuf>::new());
    }

    #[test]
    fn files_that_a_document_names_as_keys_count_whatever_they_contain() {
        let directory = directory();
        let document = serde_json::json!({
            "nodes": { "a": { "install": { "encryption": { "keyFile": "keys/../keys/disk" } } } },
            "clusters": [{ "ssh": { "keyFile": "~/.ssh/id", "passwordFile": "./keys/admin" } }, { "keyFile": "/etc/passwd" }],
        });
        let files = list_key_files(&document);
        assert_eq!(files.len(), 4);
        assert_eq!(
            names(directory.path(), &find_exposed_named_keys(directory.path(), files)),
            ["keys/admin", "keys/disk"]
        );
    }

    #[test]
    fn a_key_that_git_tracks_is_found_if_the_flake_uses_it() {
        let directory = directory();
        let git = |words: &[&str]| {
            assert!(
                std::process::Command::new("git")
                    .args(words)
                    .current_dir(&directory)
                    .status()
                    .unwrap()
                    .success()
            );
        };
        fs::write(directory.path().join("flake.nix"), "{ ssh.keyFile = ./keys/id; }").unwrap();
        git(&["init", "--quiet"]);
        git(&["add", "flake.nix", "keys/age"]);
        let find = || {
            [find_exposed_keys(directory.path()), find_exposed_named_keys(directory.path(), ["keys/disk"])]
                .concat()
        };
        assert_eq!(find(), Vec::<PathBuf>::new());
        git(&["add", "keys"]);
        assert_eq!(names(directory.path(), &find()), ["keys/id", "keys/disk"]);
    }
}
