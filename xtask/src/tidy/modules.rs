//! Sibling modules import each other in one direction only, so that each can be read without the modules that use it.
//!
//! The rule holds at every depth, and a module counts together with its submodules. A module and its own submodules may
//! import each other.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use crate::repository::File;
use crate::repository::Repository;

/// The crates that are checked. The simulator and the lab are left out, because their modules are the parts of one world.
const CRATES: [&str; 4] =
    ["crates/nix8s-core/src/", "crates/nix8s-boot/src/", "crates/nix8s-engine/src/", "crates/nix8s/src/"];

/// The segments of a path, starting below the crate root.
type ModulePath<'a> = Vec<&'a str>;

/// The file of each module in a crate.
type Modules<'a> = BTreeMap<ModulePath<'a>, &'a File>;

/// The siblings that each module imports, each with one file that contains such an import.
type Imports<'a> = BTreeMap<String, BTreeMap<String, &'a str>>;

/// Complains about each module that imports itself through its siblings, and about each command that imports another command.
pub fn check(repository: &Repository) -> Vec<String> {
    let check_crate = |root| {
        let imports = collect_imports(&find_modules(repository, root));
        [describe_cycles(&imports), describe_imports_between_commands(&imports)].concat()
    };
    CRATES.into_iter().flat_map(check_crate).collect()
}

fn describe_imports_between_commands(imports: &Imports) -> Vec<String> {
    let is_command =
        |module: &str| module.strip_prefix("commands::").is_some_and(|name| !name.contains("::"));
    let imported = imports.iter().filter(|(from, _)| is_command(from)).flat_map(|(_, targets)| targets);
    imported.map(|(to, file)| format!("{file} imports {to}: move the shared code to operations/")).collect()
}

fn find_modules<'a>(repository: &'a Repository, root: &str) -> Modules<'a> {
    let mut modules = Modules::new();
    for file in &repository.files {
        let path = file.path.strip_prefix(root).and_then(|path| path.strip_suffix(".rs"));
        match path.filter(|path| !path.contains("tests")) {
            Some("lib" | "main") => modules.insert(Vec::new(), file),
            Some(path) => modules.insert(path.trim_end_matches("/mod").split('/').collect(), file),
            None => continue,
        };
    }
    modules
}

fn collect_imports<'a>(modules: &Modules<'a>) -> Imports<'a> {
    let mut imports = Imports::new();
    for (module, file) in modules {
        let words =
            code_lines(file).flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c)));
        for path in words.filter(|word| word.starts_with("crate::") || word.starts_with("super::")) {
            let target = follow_reexports(modules, module, resolve_path(module, path));
            let shared = count_shared_segments(module, &target);
            if let (Some(from), Some(to)) = (module.get(..=shared), target.get(..=shared)) {
                imports.entry(from.join("::")).or_default().entry(to.join("::")).or_insert(&file.path);
            }
        }
    }
    imports
}

/// The lines of a file, without comments and unit tests.
fn code_lines(file: &File) -> impl Iterator<Item = &str> {
    let code = file.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    code.lines().filter(|line| !line.trim_start().starts_with("//"))
}

/// Turns a path that is written in `module` into a path from the crate root.
fn resolve_path<'a>(module: &[&'a str], path: &'a str) -> ModulePath<'a> {
    let mut resolved = module.to_vec();
    for segment in path.split("::") {
        match segment {
            "crate" => resolved.clear(),
            "super" => drop(resolved.pop()),
            "self" => {}
            name => resolved.push(name),
        }
    }
    resolved
}

/// Finds the origin of an item that `module` takes from an ancestor. Otherwise `pub use` in a parent would hide cycles.
fn follow_reexports<'a>(modules: &Modules<'a>, module: &[&str], target: ModulePath<'a>) -> ModulePath<'a> {
    let shared = count_shared_segments(module, &target);
    let (ancestor, rest) = target.split_at(shared);
    let (Some(file), Some(name)) = (modules.get(ancestor), rest.first()) else { return target };
    if modules.contains_key(&target[..=shared]) {
        return target;
    }
    let origin = code_lines(file)
        .filter_map(|line| line.split_once("use ")?.1.strip_suffix(';'))
        .find(|import| import.rsplit([':', ' ']).next() == Some(name))
        .and_then(|import| import.split(' ').next())
        .map(|path| resolve_path(ancestor, path));
    match origin {
        // Only descending repeats the search, so it ends even on code that does not compile.
        Some(origin) if count_shared_segments(module, &origin) > shared => {
            follow_reexports(modules, module, origin)
        }
        Some(origin) => origin,
        None => target,
    }
}

fn count_shared_segments(left: &[&str], right: &[&str]) -> usize {
    left.iter().zip(right).take_while(|(left, right)| left == right).count()
}

fn describe_cycles(imports: &Imports) -> Vec<String> {
    let mut complaints = Vec::new();
    let mut checked = BTreeSet::new();
    for module in imports.keys() {
        if let Some(cycle) = find_cycle(imports, module, &checked) {
            let steps: Vec<String> = cycle
                .iter()
                .zip(cycle.iter().cycle().skip(1))
                .map(|(from, to)| format!("{from} imports {to} ({})", imports[*from][*to]))
                .collect();
            complaints.push(format!("modules import each other: {}", steps.join(", ")));
            checked.extend(cycle);
        }
        checked.insert(module);
    }
    complaints
}

/// Finds the shortest chain of imports from a module back to itself that avoids the modules checked before.
fn find_cycle<'a>(imports: &'a Imports, start: &'a str, checked: &BTreeSet<&str>) -> Option<Vec<&'a str>> {
    let mut chains = vec![vec![start]];
    let mut seen = BTreeSet::new();
    while !chains.is_empty() {
        let mut longer = Vec::new();
        for chain in chains {
            for next in chain.last().and_then(|last| imports.get(*last)).into_iter().flat_map(BTreeMap::keys)
            {
                if next == start {
                    return Some(chain);
                }
                if !checked.contains(next.as_str()) && seen.insert(next) {
                    longer.push([chain.as_slice(), &[next.as_str()]].concat());
                }
            }
        }
        chains = longer;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::super::tests::with;
    use super::*;

    /// Checks a crate with these files, and returns the complaints without their common parts.
    fn check_files(files: &[(&str, &str)]) -> Vec<String> {
        let root = CRATES[0];
        let mut repository = with(files);
        repository.files.iter_mut().for_each(|file| file.path.insert_str(0, root));
        let shorten =
            |complaint: &String| complaint.replace(root, "").replace("modules import each other: ", "");
        check(&repository).iter().map(shorten).collect()
    }

    #[test]
    fn modules_that_import_each_other_are_found_once() {
        let files = [
            ("a/mod.rs", "use crate::b::B;"),
            ("b.rs", "use crate::c::C;"),
            ("c.rs", "fn f() { crate::a::g() }"),
        ];
        assert!(check_files(&files[..2]).is_empty());
        assert_eq!(check_files(&files), ["a imports b (a/mod.rs), b imports c (b.rs), c imports a (c.rs)"]);
    }

    #[test]
    fn cycles_inside_a_module_are_found_however_the_path_is_written() {
        for (file, import) in [
            ("m/b.rs", "use super::a::A;"),
            ("m/b.rs", "use crate::m::a;"),
            ("m/b/mod.rs", "use super::a::{A, Other};"),
            ("m/b/deep.rs", "fn f(a: &super::super::a::A) {}"),
            ("m/b.rs", "#[cfg(test)]\nmod tests;\nuse super::a::A;"),
        ] {
            let complaints = check_files(&[("m/a.rs", "use super::b::B;"), (file, import)]);
            assert_eq!(complaints, [format!("m::a imports m::b (m/a.rs), m::b imports m::a ({file})")]);
        }
    }

    #[test]
    fn a_reexport_does_not_hide_a_cycle() {
        let parent = ("m.rs", "pub use a::A;\npub use self::b::Inner as B;");
        let files =
            [("lib.rs", "pub use m::A;"), parent, ("m/a.rs", "use super::B;"), ("m/b.rs", "use crate::A;")];
        assert_eq!(check_files(&files), ["m::a imports m::b (m/a.rs), m::b imports m::a (m/b.rs)"]);
    }

    #[test]
    fn a_module_and_its_submodules_may_import_each_other() {
        let files = [("m.rs", "use crate::m::a::A;\npub struct Shared;"), ("m/a.rs", "use super::Shared;")];
        assert!(check_files(&files).is_empty());
    }

    #[test]
    fn modules_with_the_same_name_and_different_parents_are_not_confused() {
        assert!(check_files(&[("m/a.rs", "use super::b::B;"), ("n/b.rs", "use super::a::A;")]).is_empty());
    }

    #[test]
    fn tests_and_comments_may_name_any_module() {
        for file in [
            ("b.rs", "#[cfg(test)]\nmod tests {\n    use crate::a::A;\n}"),
            ("b/tests.rs", "use crate::a::A;"),
            ("b.rs", "/// See [`crate::a::A`]."),
        ] {
            assert!(check_files(&[("a.rs", "use crate::b::B;"), file]).is_empty(), "{file:?}");
        }
    }

    #[test]
    fn a_command_may_import_its_own_verbs_but_no_other_command() {
        assert!(check_files(&[("commands/node/add.rs", "use super::show::Row;")]).is_empty());
        assert_eq!(
            check_files(&[("commands/node/add.rs", "use crate::commands::plan::Row;")]),
            ["commands/node/add.rs imports commands::plan: move the shared code to operations/"]
        );
    }
}
