//! Which files form a configuration, and which are never ignored.

use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::config::input::DocumentPart;

use super::Search;
use super::find_configuration;
use super::locate_configuration;

fn put(dir: &Path, name: &str, text: &str) {
    let path = dir.join(name);
    fs::create_dir_all(path.parent().expect("it is below the directory")).expect("the directory can be made");
    fs::write(path, text).expect("the file can be written");
}

fn read_in(dir: &Path, config: Option<&str>) -> Result<Vec<(String, DocumentPart)>, String> {
    let search = Search { config: config.map(Path::new), from: dir };
    let found = find_configuration(&search, &mut &b"from: stdin"[..]).map_err(|error| error.to_string())?;
    let flake = found.flake.map(|flake| (flake.name, DocumentPart::Flake));
    Ok(flake.into_iter().chain(found.texts.into_iter().map(|text| (text.name, text.at))).collect())
}

fn document(name: &str) -> (String, DocumentPart) {
    (name.to_owned(), DocumentPart::Document)
}

fn link(to: &str, dir: &Path, name: &str) {
    let path = dir.join(name);
    fs::create_dir_all(path.parent().expect("it is below the directory")).expect("the directory can be made");
    std::os::unix::fs::symlink(to, path).expect("a link can be made");
}

#[test]
fn a_document_means_the_same_however_it_is_named() {
    let dir = tempfile::tempdir().expect("a directory");
    for name in
        ["nix8s.yaml", "nix8s.d/workers.yaml", "nix8s.d/MORE.YML", "clusters/prod.yaml", "policy.json"]
    {
        put(dir.path(), &format!("p/{name}"), "{}");
    }
    // Other projects have such directories too.
    put(
        dir.path(),
        "p/clusters/flux.yaml",
        "kind: Kustomization\napiVersion: kustomize.toolkit.fluxcd.io/v1\n",
    );
    let p = dir.path().join("p");
    let whole = read_in(&p, None).expect("it can be read");
    assert_eq!(whole.len(), 5);
    let absolute = p.join("nix8s.yaml").display().to_string();
    for config in
        [".", "./", "nix8s.yaml", "./nix8s.yaml", "../p/nix8s.yaml", "clusters/../nix8s.yaml", &absolute]
    {
        let files = |found: Vec<(String, DocumentPart)>| -> Vec<_> {
            found
                .into_iter()
                .map(|(name, at)| (p.join(name).canonicalize().expect("it is there"), at))
                .collect()
        };
        let named = read_in(&p, Some(config)).expect("it can be read");
        assert_eq!(files(named), files(whole.clone()), "{config}");
    }
    put(&p, "staging.yaml", "{}");
    assert_eq!(
        read_in(&p, Some("staging.yaml")),
        Ok(vec![document("staging.yaml")]),
        "the fragments are others'"
    );
    put(dir.path(), "q/prod.yaml", "{}");
    put(dir.path(), "q/nix8s.d/workers.yaml", "{}");
    let both = vec![document("q/prod.yaml"), document("q/nix8s.d/workers.yaml")];
    assert_eq!(read_in(dir.path(), Some("q/prod.yaml")), Ok(both));
    for (from, part, whole) in [
        ("p", "nix8s.d/workers.yaml", "."),
        ("p", "nix8s.d", "."),
        ("p/nix8s.d", "workers.yaml", ".."),
        ("", "p/nix8s.d/workers.yaml", "p"),
    ] {
        let refused = Err(format!("{part} is a part of the configuration in {whole}"));
        assert_eq!(read_in(&dir.path().join(from), Some(part)), refused);
    }
}

#[test]
fn what_cannot_be_read_is_an_error_and_never_passed_over() {
    let nowhere = "/not-mounted/x";
    for name in
        ["nix8s.d/w.yaml", "nix8s.d", "clusters/w.json", "clusters", "nodes/w.yml", "nodes", "users.yaml"]
    {
        let dir = tempfile::tempdir().expect("a directory");
        put(dir.path(), "nix8s.yaml", "{}");
        link(nowhere, dir.path(), name);
        for config in [None, Some("."), Some("nix8s.yaml")] {
            let search = Search { config: config.map(Path::new), from: dir.path() };
            let error = find_configuration(&search, &mut io::empty()).expect_err("it cannot be read");
            assert!(error.to_string().ends_with(name), "{error}");
            let why = std::error::Error::source(&error).expect("it says why").to_string();
            assert_eq!(why, format!("it is a broken link to {nowhere}"));
        }
    }
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "nix8s.yaml", "{}");
    link(nowhere, dir.path(), "below/nix8s.yaml");
    let below = read_in(&dir.path().join("below"), None);
    assert_eq!(below, Err("could not read nix8s.yaml".to_owned()), "not the one above it");
    put(dir.path(), "nix8s.d/folder.yaml/x", "");
    assert_eq!(read_in(dir.path(), None), Err("could not read nix8s.d/folder.yaml".to_owned()));
    put(dir.path(), "file/nix8s.yaml", "{}");
    put(dir.path(), "file/nix8s.d", "../nix8s.d");
    assert_eq!(read_in(dir.path(), Some("file")), Err("could not read file/nix8s.d".to_owned()));
}

#[test]
fn an_emptied_file_is_refused_and_one_of_comments_is_no_configuration() {
    for emptied in ["", "\n", " \r\n\t", "\u{feff}", "\0\0\0\0", "null\n"] {
        let dir = tempfile::tempdir().expect("a directory");
        put(dir.path(), "nix8s.yaml", "{}");
        put(dir.path(), "nix8s.d/w.yaml", emptied);
        assert_eq!(read_in(dir.path(), None), Err("nix8s.d/w.yaml is empty".to_owned()));
        put(dir.path(), "other.yaml", emptied);
        assert_eq!(read_in(dir.path(), Some("other.yaml")), Err("other.yaml is empty".to_owned()));
    }
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "nix8s.yaml", "---\n# clusters:\n");
    put(dir.path(), "nix8s.d/w.yaml", "# nothing yet\n");
    assert_eq!(read_in(dir.path(), None), Err("nix8s.yaml is empty".to_owned()));
    put(dir.path(), "nix8s.d/w.yaml", "# as old computers end lines\rnodes: {}\r");
    assert!(read_in(dir.path(), None).is_ok());
}

#[test]
fn the_nearest_file_above_is_found_with_its_fragments() {
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "nix8s.yaml", "nodes: {}");
    put(dir.path(), "nix8s.d/b.yaml", "{}");
    put(dir.path(), "nix8s.d/.hidden.yaml", "{}");
    put(dir.path(), "nix8s.d/notes.txt", "");
    put(dir.path(), "a/b/c.txt", "");
    assert_eq!(read_in(dir.path(), None), Ok(vec![document("nix8s.yaml"), document("nix8s.d/b.yaml")]));
    let names = read_in(&dir.path().join("a/b"), None).expect("it is found above");
    assert_eq!(names[0], document(&dir.path().join("nix8s.yaml").display().to_string()));
}

#[test]
fn a_named_file_and_standard_input_are_read_alone() {
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "other.json", "{}");
    assert_eq!(read_in(dir.path(), Some("other.json")), Ok(vec![document("other.json")]));
    assert_eq!(read_in(dir.path(), Some("-")), Ok(vec![document("<stdin>")]));
}

#[test]
fn a_directory_has_a_source_per_file() {
    let dir = tempfile::tempdir().expect("a directory");
    for name in
        ["nodes/w.yaml", "nodes/cp.yml", "clusters/prod.json", "policy.yaml", "users.yaml", "nix8s.d/x.yaml"]
    {
        put(dir.path(), &format!("conf/{name}"), "{}");
    }
    let sources = read_in(dir.path(), Some("conf")).expect("the directory can be read");
    assert_eq!(
        sources,
        [
            ("conf/nodes/cp.yml".to_owned(), DocumentPart::Node("cp".to_owned())),
            ("conf/nodes/w.yaml".to_owned(), DocumentPart::Node("w".to_owned())),
            ("conf/clusters/prod.json".to_owned(), DocumentPart::Cluster("prod".to_owned())),
            ("conf/policy.yaml".to_owned(), DocumentPart::Key("policy".to_owned())),
            ("conf/users.yaml".to_owned(), DocumentPart::Key("users".to_owned())),
            document("conf/nix8s.d/x.yaml"),
        ]
    );
}

#[test]
fn a_missing_configuration_is_reported_with_what_was_searched_for() {
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "empty/readme.md", "");
    put(dir.path(), "two/nix8s.yaml", "{}");
    put(dir.path(), "two/nix8s.json", "{}");
    let here = dir.path().display();
    let fails = |config: &str| read_in(dir.path(), Some(config)).expect_err("there is nothing to read");
    assert_eq!(fails("none.yaml"), "could not read none.yaml");
    assert_eq!(
        fails("empty"),
        format!(
            "no configuration in {here}/empty: looked for nix8s.yaml, nix8s.yml, nix8s.json, and for nodes/, \
             clusters/, nix8s.d/, provisioning.yaml, reconciler.yaml, policy.yaml, bootstrap.yaml, users.yaml and flake.nix"
        )
    );
    assert_eq!(
        fails("two"),
        format!(
            "{here}/two contains several configurations: nix8s.yaml, nix8s.json; keep only one, or choose one with --config"
        )
    );
}

#[test]
fn a_flake_is_found_with_its_fragments_where_there_is_no_yaml() {
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "p/flake.nix", "{}");
    put(dir.path(), "p/nix8s.d/found.yaml", "{}");
    put(dir.path(), "p/nodes/worker.nix", "{}");
    put(dir.path(), "p/clusters/prod.nix", "{}");
    let both = |shown: &str| {
        vec![
            (format!("{shown}flake.nix"), DocumentPart::Flake),
            document(&format!("{shown}nix8s.d/found.yaml")),
        ]
    };
    assert_eq!(read_in(dir.path(), Some("p")), Ok(both("p/")));
    assert_eq!(read_in(dir.path(), Some("p/flake.nix")), Ok(both("p/")));
    assert_eq!(read_in(&dir.path().join("p"), None), Ok(both("")));
    let above = format!("{}/", dir.path().join("p").display());
    assert_eq!(read_in(&dir.path().join("p/nodes"), None), Ok(both(&above)));
}

/// The located directory contains every file of the configuration that is read.
#[test]
fn the_directory_is_that_of_the_configuration() {
    let dir = tempfile::tempdir().expect("a directory");
    let manifest = "apiVersion: v1\nkind: Namespace\n";
    for (name, text) in [
        ("flake/flake.nix", "{}"),
        ("flake/below/x", ""),
        ("flake/nix8s.d/a.yaml", "{}"),
        ("flake/gitops/nodes/a.yaml", manifest),
        ("flake/gitops/clusters/a.yaml", manifest),
        ("yaml/nix8s.json", "{}"),
        ("yaml/below/nix8s.d/notes.txt", ""),
        ("yaml/own/nix8s.d/a.yaml", "{}"),
        ("both/flake.nix", "{}"),
        ("both/nodes/a.yaml", "{}"),
        ("both/clusters/a.yaml", manifest),
    ] {
        put(dir.path(), name, text);
    }
    link("/not-mounted/x", dir.path(), "broken/nix8s.yaml");
    for (from, config, is_in, own) in [
        ("flake", None, "flake", None),
        ("flake/below", None, "flake", None),
        ("flake/gitops", None, "flake", None),
        ("flake/gitops", Some("../flake.nix"), "flake", None),
        ("flake", Some("."), "flake", None),
        ("yaml/below", None, "yaml", None),
        ("yaml/own", None, "yaml/own", None),
        ("yaml", Some("nix8s.json"), "yaml", None),
        ("yaml", Some("own"), "yaml/own", None),
        ("both", None, "both", None),
        ("both", Some("flake.nix"), "both", Some("flake.nix")),
        ("both", Some("nodes/a.yaml"), "both/nodes", Some("a.yaml")),
        ("broken", None, "broken", None),
    ] {
        let from = dir.path().join(from);
        let search = Search { config: config.map(Path::new), from: &from };
        let place = locate_configuration(&search).expect("there is one").expect("it has a place");
        let real = |path: &Path| path.canonicalize().expect("it is there");
        assert_eq!(real(&place.dir), real(&dir.path().join(is_in)), "{} {config:?}", from.display());
        assert_eq!(place.own_file(), own.map(Path::new), "{} {config:?}", from.display());
        for text in find_configuration(&search, &mut io::empty()).map(|found| found.texts).unwrap_or_default()
        {
            assert!(real(&from.join(&text.name)).starts_with(real(&place.dir)), "{}", text.name);
        }
    }
}

#[test]
fn manifests_are_noted_and_what_only_looks_like_one_is_read() {
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "nix8s.yaml", "{}");
    put(dir.path(), "clusters/flux.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {}\n");
    put(dir.path(), "clusters/dev.yaml", "apiVersion: v1\nmembers: {}\n");
    put(dir.path(), "policy.yaml", "apiVersion: nix8s/v1\nkind: Policy\ninterrupt: false\n");
    let found = find_configuration(&Search { config: None, from: dir.path() }, &mut io::empty())
        .expect("it can be read");
    assert_eq!(found.manifests, ["clusters/flux.yaml"]);
    let names: Vec<String> = found.texts.into_iter().map(|text| text.name).collect();
    assert_eq!(names, ["nix8s.yaml", "clusters/dev.yaml", "policy.yaml"]);
}

#[test]
fn yaml_wins_over_a_flake_next_to_it_unless_that_is_named() {
    let dir = tempfile::tempdir().expect("a directory");
    put(dir.path(), "nix8s.yaml", "{}");
    put(dir.path(), "flake.nix", "{}");
    assert_eq!(read_in(dir.path(), None), Ok(vec![document("nix8s.yaml")]));
    assert_eq!(read_in(dir.path(), Some(".")), Ok(vec![document("./nix8s.yaml")]));
    assert_eq!(
        read_in(dir.path(), Some("flake.nix")),
        Ok(vec![("flake.nix".to_owned(), DocumentPart::Flake)])
    );
    let search = Search { config: None, from: dir.path() };
    let found = find_configuration(&search, &mut io::empty()).expect("it can be read");
    assert_eq!(found.passed_over, Some(PathBuf::from("flake.nix")));
}

#[test]
fn endless_input_is_cut_off() {
    let search = Search { config: Some(Path::new("-")), from: Path::new("/") };
    let error = find_configuration(&search, &mut io::repeat(b'a')).expect_err("it never ends");
    assert_eq!(error.to_string(), "<stdin> is larger than the limit of 64 MiB");
}
