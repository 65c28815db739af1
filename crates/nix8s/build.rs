//! Identifies the build, and links `nix8s-node` statically.

use std::env;
use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;

/// Names the directory with `libc.a` if the C compiler does not find that file by itself, as in a Nix build.
const STATIC_LIBC: &str = "NIX8S_STATIC_LIBC";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={STATIC_LIBC}");
    println!("cargo::rustc-env=NIX8S_BUILD={}", identify_build());
    let is_glibc = variable("CARGO_CFG_TARGET_OS") == "linux" && variable("CARGO_CFG_TARGET_ENV") == "gnu";
    if is_glibc && !variable("CARGO_CFG_TARGET_FEATURE").contains("crt-static") {
        link_node_statically()?;
    }
    Ok(())
}

/// The commit of the sources, unless a packager sets `NIX8S_BUILD`.
fn identify_build() -> String {
    println!("cargo::rerun-if-env-changed=NIX8S_BUILD");
    if let Ok(build) = env::var("NIX8S_BUILD") {
        return build;
    }
    // Otherwise every commit would compile all tests again.
    if variable("PROFILE") != "release" {
        return "debug".to_owned();
    }
    // The sources of an archive may be inside another repository.
    let ask_git = |line: &str| {
        let output = Command::new("git")
            .current_dir("../..")
            .arg("--git-dir=.git")
            .args(line.split(' '))
            .output()
            .ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let log = ask_git("rev-parse --path-format=absolute --git-path logs/HEAD");
    for path in ["..", "../../nix", "../../templates"].into_iter().chain(log.as_deref()) {
        println!("cargo::rerun-if-changed={path}");
    }
    ask_git("describe --always --dirty --abbrev=10 --exclude=*").unwrap_or_else(|| "unknown".to_owned())
}

/// NixOS has no dynamic loader where programs of other distributions expect it, so machines need a static program.
///
/// `-C target-feature=+crt-static` cannot be set for one binary of a package, and a second build would compile every
/// dependency twice. Instead, the linker gets a directory that has only static versions of the libraries that Rust's
/// standard library asks for. The linker takes each library from the first directory that has it in either form.
fn link_node_statically() -> io::Result<()> {
    let [Some(libc), Some(unwinder), Some(libgcc)] = ["libc.a", "libgcc_eh.a", "libgcc.a"].map(find_library)
    else {
        println!(
            "cargo::warning=nix8s-node will not run on NixOS, because the static C library (libc.a) is missing. \
             Install it (Debian: libc6-dev, Fedora: glibc-static), and build again."
        );
        // Cargo runs this script again as long as a file that it watches is missing.
        println!("cargo::rerun-if-changed=libc.a");
        return Ok(());
    };
    let directory = PathBuf::from(variable("OUT_DIR"));
    let write_script = |name: &str, libraries: &[&PathBuf]| {
        let quoted: Vec<String> = libraries.iter().map(|path| format!("\"{}\"", path.display())).collect();
        fs::write(directory.join(name), format!("GROUP({})\n", quoted.join(" ")))
    };
    for name in ["libc.a", "libgcc_s.a"] {
        write_script(name, &[&libc, &unwinder, &libgcc])?;
    }
    for name in ["libdl.a", "libm.a", "libpthread.a", "librt.a", "libutil.a"] {
        if let Some(library) = find_library(name) {
            write_script(name, &[&library])?;
        }
    }
    println!("cargo::rustc-link-arg-bin=nix8s-node=-L{}", directory.display());
    println!("cargo::rustc-link-arg-bin=nix8s-node=-static-pie");
    Ok(())
}

fn find_library(name: &str) -> Option<PathBuf> {
    let named = env::var_os(STATIC_LIBC).map(|directory| Path::new(&directory).join(name));
    named.filter(|path| path.exists()).or_else(|| {
        let linker = env::var("RUSTC_LINKER").unwrap_or_else(|_| "cc".to_owned());
        let output = Command::new(linker).arg(format!("-print-file-name={name}")).output().ok()?;
        // The compiler prints the bare name of a file that it does not find.
        Some(PathBuf::from(String::from_utf8(output.stdout).ok()?.trim())).filter(|path| path.is_absolute())
    })
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}
