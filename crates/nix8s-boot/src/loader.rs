//! Boot loaders. A loader is the first program that firmware loads, and is chosen by the client architecture (DHCP option 93, RFC
//! 4578 and the IANA registry).

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// File names of loaders, in order of preference: signed loaders work with and without Secure Boot, and loaders that use the
/// firmware's own driver work with any network card.
type Names = &'static [&'static str];

/// Loaders by the architecture numbers of firmware. The names are those of iPXE's `ipxeboot.tar.gz` and of distributions' packages.
const LOADERS: &[(&[u16], &str, Names)] = &[
    (&[0], "BIOS", &["x86_64/undionly.kpxe", "undionly.kpxe", "undionly.kkpxe", "ipxe.pxe"]),
    // 9 is EBC, which some 64-bit firmware sends.
    (
        &[7, 9, 16],
        "UEFI x86-64",
        &["x86_64-sb/snponly-shim.efi", "x86_64/snponly.efi", "snponly.efi", "x86_64/ipxe.efi", "ipxe.efi"],
    ),
    (
        &[11, 19],
        "UEFI arm64",
        &[
            "arm64-sb/snponly-shim.efi",
            "arm64/snponly.efi",
            "snponly-arm64.efi",
            "arm64/ipxe.efi",
            "ipxe-arm64.efi",
        ],
    ),
];

/// The directory with the firmware of a Raspberry Pi.
pub const RASPBERRY: &str = "raspberry";

/// The first script of iPXE.
pub const SCRIPT: &str = "autoexec.ipxe";

/// The size limit of all loaders together. iPXE with every driver has 1 MB, and the firmware of a Raspberry Pi has 30 MB.
const BYTES_MAX: u64 = 64 << 20;

/// The name of an architecture in messages.
pub fn describe_architecture(number: u16) -> String {
    let known = LOADERS.iter().find(|(numbers, ..)| numbers.contains(&number));
    known.map_or_else(|| format!("architecture {number}"), |(_, name, _)| (*name).to_owned())
}

/// The available loaders, in memory. A requested name is never opened as a path, so that no request can reach outside the
/// directory.
#[derive(Debug, Clone, Default)]
pub struct Loaders {
    files: BTreeMap<String, Arc<[u8]>>,
}

impl Loaders {
    /// Adds the loaders in a directory, for architectures that have no loader yet.
    ///
    /// # Errors
    /// When a loader exists and cannot be read, or the loaders are too large.
    pub fn add_directory(&mut self, directory: &Path) -> io::Result<()> {
        for (numbers, _, names) in LOADERS {
            let best = names.iter().find(|name| directory.join(name).is_file());
            if let Some(name) = best.filter(|_| self.find_for_architecture(numbers[0]).is_none()) {
                // A shim loads iPXE from its own directory.
                let shim = name.split_once('/').filter(|(_, file)| file.contains("shim"));
                self.add_path(directory, shim.map_or(name, |(folder, _)| folder))?;
            }
        }
        if !self.has_raspberry() && directory.join(RASPBERRY).is_dir() {
            self.add_path(directory, RASPBERRY)?;
        }
        Ok(())
    }

    /// Adds a file, or all files of a directory.
    fn add_path(&mut self, directory: &Path, name: &str) -> io::Result<()> {
        let path = directory.join(name);
        let about = std::fs::metadata(&path)?;
        if about.is_dir() {
            return std::fs::read_dir(path)?.try_for_each(|entry| {
                self.add_path(directory, &format!("{name}/{}", entry?.file_name().to_string_lossy()))
            });
        }
        if about.len() + self.files.values().map(|file| file.len() as u64).sum::<u64>() > BYTES_MAX {
            let message = format!("adding {name} makes the boot loaders larger than {} MiB", BYTES_MAX >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        self.files.insert(name.to_owned(), std::fs::read(path)?.into());
        Ok(())
    }

    /// Adds a generated file.
    pub fn with_file(mut self, name: &str, bytes: &[u8]) -> Self {
        self.files.insert(name.to_owned(), bytes.into());
        self
    }

    /// The file that a client requests. Some clients send additional slashes, or backslashes.
    pub fn get(&self, name: &str) -> Option<&Arc<[u8]>> {
        let parts: Vec<&str> = name.split(['/', '\\']).filter(|part| !part.is_empty()).collect();
        let is_serial = |part: &str| part.len() == 8 && part.bytes().all(|byte| byte.is_ascii_hexdigit());
        let plain = match parts.as_slice() {
            // iPXE looks in the directory that it was loaded from.
            [.., SCRIPT] => SCRIPT.to_owned(),
            // A Raspberry Pi looks in a directory with its serial number.
            [serial, rest @ ..] if is_serial(serial) => rest.join("/"),
            _ => parts.join("/"),
        };
        self.files.get(&plain).or_else(|| self.files.get(&format!("{RASPBERRY}/{plain}")))
    }

    /// Whether there is firmware for a Raspberry Pi.
    pub fn has_raspberry(&self) -> bool {
        self.files.contains_key(&format!("{RASPBERRY}/config.txt"))
    }

    /// The name of the best loader for an architecture, if there is one.
    pub fn find_for_architecture(&self, architecture: u16) -> Option<&'static str> {
        let (_, _, names) = LOADERS.iter().find(|(numbers, ..)| numbers.contains(&architecture))?;
        names.iter().find(|name| self.files.contains_key(**name)).copied()
    }

    /// The supported kinds of firmware, and the loader for each.
    pub fn list_supported_firmware(&self) -> Vec<(&'static str, &'static str)> {
        let kinds = LOADERS.iter();
        kinds
            .filter_map(|(numbers, name, _)| Some((*name, self.find_for_architecture(*numbers.first()?)?)))
            .chain(self.has_raspberry().then_some(("Raspberry Pi", RASPBERRY)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loaders() -> Loaders {
        ["undionly.kpxe", "snponly.efi", "ipxe.efi", "arm64/ipxe.efi"]
            .iter()
            .fold(Loaders::default(), |all, name| all.with_file(name, name.as_bytes()))
    }

    /// BIOS clients cannot run ipxe.efi, and arm64 and HTTP boot need loaders too.
    #[test]
    fn each_architecture_gets_its_own_loader() {
        for (number, name) in [
            (0, Some("undionly.kpxe")),
            (7, Some("snponly.efi")),
            (9, Some("snponly.efi")),
            (16, Some("snponly.efi")),
            (11, Some("arm64/ipxe.efi")),
            (19, Some("arm64/ipxe.efi")),
            (6, None),
            (27, None),
        ] {
            assert_eq!(loaders().find_for_architecture(number), name, "{number}");
        }
    }

    #[test]
    fn only_loaders_are_found_by_name() {
        let loaders = loaders();
        assert!(loaders.get("/undionly.kpxe").is_some());
        assert!(loaders.get("\\arm64\\ipxe.efi").is_some());
        for name in ["", "/", "../undionly.kpxe", "arm64/../ipxe.efi", "/etc/passwd", "arm64"] {
            assert!(loaders.get(name).is_none(), "{name}");
        }
    }

    #[test]
    fn each_architecture_gets_its_loader_from_the_first_directory_that_has_one() {
        let directory = tempfile::tempdir().unwrap();
        let own = "x86_64-sb/snponly-shim.efi x86_64-sb/snponly.efi ipxe.pxe raspberry/config.txt raspberry/overlays/a.dtbo secret";
        let mut loaders = Loaders::default().with_file(SCRIPT, b"");
        for (folder, names) in [("own", own), ("packaged", "undionly.kpxe snponly.efi ipxe-arm64.efi")] {
            for path in names.split(' ').map(|name| directory.path().join(folder).join(name)) {
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, "x").unwrap();
            }
            loaders.add_directory(&directory.path().join(folder)).unwrap();
        }
        let served: Vec<&str> = loaders.list_supported_firmware().into_iter().map(|(_, file)| file).collect();
        assert_eq!(served, ["ipxe.pxe", "x86_64-sb/snponly-shim.efi", "ipxe-arm64.efi", "raspberry"]);
        for name in
            ["x86_64-sb//snponly.efi", "x86_64-sb/autoexec.ipxe", "config.txt", "1a2b3c4d/overlays/a.dtbo"]
        {
            assert!(loaders.get(name).is_some(), "{name}");
        }
        assert!(loaders.get("secret").is_none());
    }
}
