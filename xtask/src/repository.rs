//! The checkout: its root, its files and their content.

use std::fs;
use std::path::Path;
use std::path::PathBuf;

/// A file of the repository.
#[derive(Debug)]
pub struct File {
    /// The path relative to the repository's root, with `/` as the separator.
    pub path: String,
    /// The text of the file.
    pub text: String,
}

/// All files that are, or could be, under version control.
#[derive(Debug)]
pub struct Repository {
    /// The repository's root directory.
    pub root: PathBuf,
    /// All text files, by path.
    pub files: Vec<File>,
}

/// Directories that are not part of the sources.
const NOT_SOURCES: &[&str] = &[".git", "target", "mutants.out"];

impl Repository {
    /// Reads the checkout that this program was built from.
    pub fn read() -> Self {
        let root =
            Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is in the workspace").to_owned();
        let mut files = Vec::new();
        walk(&root, &root, &mut files);
        files.sort_by(|a, b| a.path.cmp(&b.path));
        Self { root, files }
    }

    /// Files with this suffix.
    pub fn files_with_suffix<'a>(&'a self, suffix: &'a str) -> impl Iterator<Item = &'a File> {
        self.files.iter().filter(move |file| file.path.ends_with(suffix))
    }

    /// A file by its path.
    pub fn file(&self, path: &str) -> Option<&File> {
        self.files.iter().find(|file| file.path == path)
    }
}

fn walk(root: &Path, directory: &Path, files: &mut Vec<File>) {
    let entries =
        fs::read_dir(directory).unwrap_or_else(|e| panic!("could not list {}: {e}", directory.display()));
    for entry in entries.flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let kind = entry.file_type().expect("a file that was just listed has a type");
        if kind.is_dir() {
            if !NOT_SOURCES.contains(&name.as_str()) && !name.ends_with(".sim") {
                walk(root, &path, files);
            }
        } else if kind.is_file() {
            // Files that are not UTF-8 are malicious test inputs or images, which none of these checks is
            // about.
            if let Ok(text) = fs::read_to_string(&path) {
                let path = path.strip_prefix(root).expect("found below the root");
                files.push(File { path: path.to_string_lossy().replace('\\', "/"), text });
            }
        }
    }
}
