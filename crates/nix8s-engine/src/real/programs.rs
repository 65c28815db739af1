//! Finds the `nix8s-node` binary that a machine gets.
//!
//! The binary for this computer's architecture is installed next to nix8s. Binaries for other architectures are in
//! `../libexec/nix8s/nix8s-ARCHITECTURE-linux`, where the architecture is what `uname -m` prints. nix8s has the same verbs
//! as `nix8s-node`, so a Linux nix8s that was copied somewhere without these files sends itself.

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs::File;
use std::io;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::doctor::node_program;
use nix8s_core::doctor::node_program::NodePrograms;
use nix8s_core::value::digest;

/// The binaries for machines.
#[derive(Debug)]
pub struct Programs {
    /// The file name on machines, which differs for every build. Installed systems look for `nix8s-*`.
    pub name: String,
    by_architecture: BTreeMap<String, Program>,
    /// The directory that nix8s is installed in, such as `/usr/local`.
    prefix: PathBuf,
}

/// A binary for one architecture.
#[derive(Debug)]
pub struct Program {
    /// The binary's path on this computer.
    pub path: PathBuf,
    /// The binary's SHA-256.
    pub digest: String,
    /// Whether the binary needs no dynamic loader. NixOS has no loader where other distributions keep theirs.
    pub is_static: bool,
}

impl Programs {
    /// Finds the binaries that belong to the running nix8s.
    ///
    /// # Errors
    /// If a binary or its directory cannot be read.
    pub fn find() -> io::Result<Self> {
        // On macOS, the path may be a symbolic link in another directory.
        let installed = std::env::current_exe()?;
        Self::find_for(find_own_binary()?, &installed.canonicalize().unwrap_or(installed))
    }

    /// `running` is the readable path of a nix8s that is installed at `installed`.
    fn find_for(running: PathBuf, installed: &Path) -> io::Result<Self> {
        let prefix = installed.parent().and_then(Path::parent).unwrap_or(Path::new("/")).to_owned();
        let mut files = list_libexec(&prefix.join("libexec/nix8s"))?;
        if cfg!(target_os = "linux") {
            // An outdated file in libexec must not win over the binary that was built together with nix8s.
            let sibling = installed.with_file_name("nix8s-node");
            if sibling.is_file() {
                files.insert(ARCH.to_owned(), sibling);
            }
            files.entry(ARCH.to_owned()).or_insert(running);
        }
        let read = |(architecture, path): (String, PathBuf)| {
            let mut headers = Vec::new();
            File::open(&path)?.take(ELF_HEADERS_MAX).read_to_end(&mut headers)?;
            let digest = digest::sha256_from_reader(File::open(&path)?)?;
            Ok((architecture, Program { path, digest, is_static: is_static_elf(&headers) }))
        };
        let by_architecture = files.into_iter().map(read).collect::<io::Result<BTreeMap<_, _>>>()?;
        let digests: String = by_architecture.values().map(|program| program.digest.as_str()).collect();
        let digest = digest::sha256(digests.as_bytes());
        let name = format!("nix8s-{}-{}", env!("CARGO_PKG_VERSION"), &digest[..16]);
        Ok(Self { name, by_architecture, prefix })
    }

    /// The binaries that run on NixOS, by architecture.
    pub fn for_machines(&self) -> impl Iterator<Item = (&str, &Program)> {
        let all = self.by_architecture.iter().map(|(name, program)| (name.as_str(), program));
        all.filter(|(_, program)| program.is_static)
    }

    /// Describes the binaries for `doctor`.
    pub fn describe(&self) -> NodePrograms {
        let architectures = self.for_machines().map(|(architecture, _)| architecture.to_owned()).collect();
        NodePrograms { architectures, prefix: self.prefix.display().to_string() }
    }

    /// The binary for an architecture, as `uname -m` prints it.
    ///
    /// # Errors
    /// If there is no such binary, with a message for the user.
    pub fn find_for_architecture(&self, architecture: &str) -> Result<&Program, String> {
        self.by_architecture.get(architecture).ok_or_else(|| {
            let advice = node_program::format_install_hint(architecture, &self.prefix.display().to_string());
            format!("{}. {advice}", node_program::describe_missing(architecture))
        })
    }
}

/// Linkers put the program headers directly after the file header, where they take less than 1 KiB.
const ELF_HEADERS_MAX: u64 = 4096;

/// Whether these are the first bytes of a 64-bit little-endian ELF file that names no dynamic loader (elf(5)).
fn is_static_elf(bytes: &[u8]) -> bool {
    const PT_INTERP: usize = 3;
    let number = |at: usize, length: usize| {
        let field = bytes.get(at..at.checked_add(length)?)?;
        Some(field.iter().rev().fold(0_usize, |number, byte| number << 8 | usize::from(*byte)))
    };
    let (Some(first), Some(size), Some(count)) = (number(32, 8), number(54, 2), number(56, 2)) else {
        return false;
    };
    let mut kinds = (0..count).map(|index| number(first.checked_add(index * size)?, 4));
    bytes.starts_with(b"\x7fELF\x02\x01") && kinds.all(|kind| kind.is_some_and(|kind| kind != PT_INTERP))
}

fn list_libexec(directory: &Path) -> io::Result<BTreeMap<String, PathBuf>> {
    let entries = match std::fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        Err(error) => return Err(error),
    };
    let mut found = BTreeMap::new();
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        if let Some(architecture) = name.and_then(|name| name.strip_prefix("nix8s-")?.strip_suffix("-linux"))
        {
            found.insert(architecture.to_owned(), path);
        }
    }
    Ok(found)
}

/// The binary of this process, even if another version has replaced the file since it started.
pub(super) fn find_own_binary() -> io::Result<PathBuf> {
    // By process id: a program that opens `/proc/self` would find itself.
    let running = PathBuf::from(format!("/proc/{}/exe", std::process::id()));
    let is_this = std::fs::read_link(&running).ok() == std::fs::read_link("/proc/self/exe").ok();
    if is_this && running.exists() { Ok(running) } else { std::env::current_exe() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_gets_the_binary_for_its_architecture() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str| {
            let path = directory.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, name).unwrap();
            path
        };
        let own = write("bin/nix8s");
        let find = || Programs::find_for(own.clone(), &own).unwrap();
        let alone = find();
        assert_eq!(alone.find_for_architecture(ARCH).unwrap().path, own);
        let why = alone.find_for_architecture("riscv64").unwrap_err();
        assert!(why.contains(&format!("MACHINES=riscv64 PREFIX={}`", directory.path().display())), "{why}");
        let other = write("libexec/nix8s/nix8s-riscv64-linux");
        assert_eq!(find().find_for_architecture("riscv64").unwrap().path, other);
        assert_ne!(find().name, alone.name);
        let in_libexec = write(&format!("libexec/nix8s/nix8s-{ARCH}-linux"));
        assert_eq!(find().find_for_architecture(ARCH).unwrap().path, in_libexec);
        let sibling = write("bin/nix8s-node");
        assert_eq!(find().find_for_architecture(ARCH).unwrap().path, sibling);
        write("libexec/nix8s/README");
        assert_eq!(find().by_architecture.len(), 2);
    }

    #[test]
    fn a_dynamically_linked_or_truncated_binary_does_not_run_on_nixos() {
        let shell = std::fs::read("/bin/sh").unwrap();
        for length in 0..1024 {
            assert!(!is_static_elf(&shell[..length]), "{length}");
        }
    }
}
