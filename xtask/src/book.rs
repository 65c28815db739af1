//! Builds a book from docs with mdBook, if that is installed.
//!
//! Pages may link to files outside docs, which are not in the book: such links are changed to lead to the
//! checkout that the book was built in.

use std::fs;
use std::io;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::process::ExitCode;

use crate::repository::Repository;
use crate::tidy::links;

/// The URL of files that are not in the book. mdBook leaves only absolute URLs alone.
const CHECKOUT_URL: &str = concat!("file://", env!("CARGO_MANIFEST_DIR"), "/../");

/// Writes the pages for the book, and builds it.
pub fn run() -> ExitCode {
    let repository = Repository::read();
    let target = repository.root.join("target/book");
    if let Err(why) = write_pages(&repository, &target) {
        eprintln!("error: could not write the pages below {}: {why}", target.display());
        return ExitCode::FAILURE;
    }
    // This adds Mermaid's scripts to the copy of the pages, so that the repository does not have to contain them.
    match Command::new("mdbook-mermaid").arg("install").arg(target.join("src")).output() {
        Ok(output) if output.status.success() => {}
        Ok(output) => {
            eprintln!("error: mdbook-mermaid failed: {}", String::from_utf8_lossy(&output.stderr));
            return ExitCode::FAILURE;
        }
        Err(why) => println!("SKIPPED diagrams: {why} (cargo install --locked mdbook-mermaid)"),
    }
    let mut mdbook = Command::new("mdbook");
    mdbook.arg("build").arg(target.join("src")).arg("--dest-dir").arg(target.join("html"));
    match mdbook.status() {
        Ok(status) if status.success() => {
            println!("book: {}", target.join("html/index.html").display());
            ExitCode::SUCCESS
        }
        Ok(_) => ExitCode::FAILURE,
        Err(why) if why.kind() == ErrorKind::NotFound => {
            println!("SKIPPED mdbook: it is not installed (cargo install --locked mdbook, some minutes)");
            ExitCode::SUCCESS
        }
        Err(why) => {
            eprintln!("error: could not run mdbook: {why}");
            ExitCode::FAILURE
        }
    }
}

/// Writes the pages below `src`. The result of an earlier build is deleted first, because pages may have been
/// renamed.
fn write_pages(repository: &Repository, target: &Path) -> io::Result<()> {
    match fs::remove_dir_all(target) {
        Err(why) if why.kind() != ErrorKind::NotFound => return Err(why),
        Ok(()) | Err(_) => {}
    }
    for file in repository.files.iter().filter(|file| file.path.starts_with("docs/")) {
        let path = target.join("src").join(file.path.trim_start_matches("docs/"));
        fs::create_dir_all(path.parent().expect("it is below src"))?;
        fs::write(path, rewrite_links(&file.path, &file.text))?;
    }
    for entry in fs::read_dir(repository.root.join("docs"))? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|extension| extension == "png") {
            fs::copy(entry.path(), target.join("src").join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// Rewrites a page's links so that they stay in the book or lead to the repository. SUMMARY.md is left unchanged, because it must
/// name files.
fn rewrite_links(path: &str, text: &str) -> String {
    let mut out = text.to_owned();
    if path.ends_with("SUMMARY.md") {
        return out;
    }
    for (line, _) in links::prose_lines(text) {
        for target in links::find_link_targets(line).filter(|target| !target.contains("://")) {
            let (written, heading) = target.split_once('#').map_or((target, ""), |(file, at)| (file, at));
            let file = links::resolve_link(path, written).to_string_lossy().into_owned();
            let led = match file.strip_prefix("docs/") {
                _ if written.is_empty() => continue,
                // mdBook turns each README into an index page.
                Some(inside) if inside.ends_with("README.md") => written.replace("README.md", "index.md"),
                Some(_) => continue,
                None => format!("{CHECKOUT_URL}{file}"),
            };
            let heading = if heading.is_empty() { String::new() } else { format!("#{heading}") };
            out = out.replace(&format!("]({target})"), &format!("]({led}{heading})"));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_out_of_the_book_lead_to_the_repository() {
        let text = "[a](b.md#c) [d](#e) [f](../../README.md#g) [i](../j/README.md)\n";
        let expected = format!("[a](b.md#c) [d](#e) [f]({CHECKOUT_URL}README.md#g) [i](../j/index.md)\n");
        assert_eq!(rewrite_links("docs/guide/a.md", text), expected);
    }
}
