//! README and the pages of docs as tests: their commands are run in order, and must print the output on the page.
//!
//! `SNAPSHOTS=overwrite cargo test -p nix8s --test pages` updates the outputs; then read the diff.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod page;

use page::Page;

macro_rules! pages {
    ($($test:ident $path:literal)*) => {
        const PAGES: &[&str] = &[$($path),*];
        $(
            #[test]
            fn $test() {
                Page::read($path).hold();
            }
        )*
    };
}

pages! {
    readme "README.md"
    adopt "docs/adopt.md"
    air_gap "docs/air-gap.md"
    registries "docs/registries.md"
    sign_on "docs/sign-on.md"
    migrate "docs/migrate.md"
    own_flake "docs/own-flake.md"
    backup "docs/backup.md"
    certificates "docs/certificates.md"
    configuration "docs/configuration.md"
    fire_drill "docs/fire-drill.md"
    hardware "docs/hardware.md"
    install "docs/install.md"
    lab "docs/lab.md"
    machines "docs/machines.md"
    network_boot "docs/network-boot.md"
    operator "docs/operator.md"
    provisioning "docs/provisioning.md"
    reboot "docs/reboot.md"
    rollback "docs/rollback.md"
    encryption "docs/encryption.md"
    power "docs/power.md"
    maintenance_windows "docs/maintenance-windows.md"
    git "docs/git.md"
    remove_cluster "docs/remove-cluster.md"
    restore "docs/restore.md"
    run "docs/run.md"
    saved_plans "docs/saved-plans.md"
    secrets "docs/secrets.md"
    ssh "docs/ssh.md"
    team "docs/team.md"
    troubleshooting "docs/troubleshooting.md"
    tutorial "docs/tutorial.md"
    update "docs/update.md"
}

#[test]
fn every_page_with_commands_is_run() {
    let docs = std::fs::read_dir(page::root().join("docs")).unwrap();
    let paths = docs.map(|entry| format!("docs/{}", entry.unwrap().file_name().to_string_lossy()));
    let forgotten: Vec<String> = paths
        .filter(|path| path.ends_with(".md") && !PAGES.contains(&path.as_str()))
        .filter(|path| std::fs::read_to_string(page::root().join(path)).unwrap().contains("```console"))
        .collect();
    assert_eq!(forgotten, Vec::<String>::new());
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
