//! nix8s's own Nix files, which the binary contains.

use std::path::Path;

use include_dir::Dir;
use include_dir::include_dir;

/// nix8s's own Nix files.
static NIX: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../../nix");

/// The directories of Nix files that are only needed to develop nix8s.
const ONLY_FOR_DEVELOPMENT: [&str; 1] = ["tests"];

/// nix8s's Nix files that users need, by path.
pub fn list_shipped_files() -> impl Iterator<Item = (&'static Path, &'static [u8])> {
    collect_shipped_files(&NIX).into_iter().map(|file| (file.path(), file.contents()))
}

fn collect_shipped_files<'d>(dir: &'d Dir<'d>) -> Vec<&'d include_dir::File<'d>> {
    let below =
        dir.dirs().filter(|dir| !ONLY_FOR_DEVELOPMENT.iter().any(|name| dir.path() == Path::new(name)));
    dir.files().chain(below.flat_map(collect_shipped_files)).collect()
}
