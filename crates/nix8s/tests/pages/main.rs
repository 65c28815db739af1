//! README and the pages of docs as tests: their commands are run in order, and must print the output on the page.
//!
//! `SNAPSHOTS=overwrite cargo test -p nix8s --test pages` updates the outputs; then read the diff. `NIX8S_PAGE=backup.md`
//! selects one page.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod page;
mod reader;

use page::Page;

/// Runs the pages of a directory that have commands.
fn check_pages(directory: &str) {
    let only = std::env::var("NIX8S_PAGE").unwrap_or_default();
    for entry in std::fs::read_dir(page::root().join(directory)).unwrap() {
        let path = format!("{directory}/{}", entry.unwrap().file_name().to_string_lossy());
        let has_commands =
            || std::fs::read_to_string(page::root().join(&path)).unwrap().contains("```console");
        if path.ends_with(".md") && path.contains(&only) && has_commands() {
            Page::read(&path).hold();
        }
    }
}

#[test]
fn the_readme_shows_real_output() {
    check_pages(".");
}

#[test]
fn the_guides_show_real_output() {
    check_pages("docs/guides");
}

#[test]
fn the_other_pages_show_real_output() {
    for directory in ["getting-started", "concepts", "reference"] {
        check_pages(&format!("docs/{directory}"));
    }
    check_pages("development");
}

#[test]
fn the_blocks_of_a_page_are_carried_out_in_order() {
    let page = Page::new(
        "page.md",
        "\
1. Some prose.

   ```yaml
   # a/list.txt
   one
   two
   ```

```console
$ cat a/list.txt
an old output
$ false
```

```diff
# a/list.txt
 one
-two
+three
```

```console
$ grep -c . a/list.txt
```

<!-- not run: it would -->
```console
$ rm -r /
```

```console
$ cat a/list.txt && false
...
```
",
    );
    let done = page.done();
    assert!(done.contains("   two\n   ```"), "{done}");
    assert!(done.contains("$ cat a/list.txt\n# a/list.txt\none\ntwo\n$ false\n[exit code 1]\n```"), "{done}");
    assert!(done.contains("$ grep -c . a/list.txt\n```"), "{done}");
    assert!(done.contains("$ rm -r /\n```"), "{done}");
    assert!(done.contains("one\nthree\n[exit code 1]\n```"), "{done}");
}

#[test]
#[should_panic(expected = "is not there once")]
fn a_change_to_missing_text_is_found() {
    drop(Page::new("page.md", "```yaml\n# a.txt\none\n```\n```diff\n# a.txt\n-two\n+three\n```\n").done());
}

#[test]
#[should_panic(expected = "exit code 1")]
fn an_unexpected_failure_of_a_command_is_found() {
    drop(Page::new("page.md", "```console\n$ false\n```\n").done());
}
