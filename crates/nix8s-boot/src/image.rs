//! Boot images. An image is a kernel, an initrd and kernel arguments, in a directory that is named after the machine.
//! Subdirectories hold the images for other CPU architectures.

use std::fs::File;
use std::io;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::model::MachineName;
use nix8s_core::value::syntax::text;

use crate::kernel::Cpu;
use crate::kernel::Header;

/// The name of the image for unknown machines, and for machines without an image of their own.
pub const GENERIC_IMAGE: &str = "installer";

/// The maximum length of the kernel arguments. Kernels truncate their command line at 2,048 characters, and boot loaders add a few
/// characters.
pub const ARGUMENTS_MAX: usize = 2000;

/// A file of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The kernel.
    Kernel,
    /// The initrd.
    Initrd,
}

impl Part {
    /// The part with this name in URLs and in the directory.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "kernel" => Some(Self::Kernel),
            "initrd" => Some(Self::Initrd),
            _ => None,
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Kernel => "kernel",
            Self::Initrd => "initrd",
        }
    }
}

/// An image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// The image's name in URLs.
    pub name: MachineName,
    /// The kernel's arguments.
    pub arguments: String,
    /// The machine that the image is for, or `GENERIC_IMAGE`.
    whose: MachineName,
    directory: PathBuf,
    /// The kernel's PE header, if the kernel has such a header.
    pub header: Option<Header>,
}

/// The available images.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Images {
    all: Vec<Image>,
}

/// The subdirectories of an image that hold the same image for another CPU architecture. `nix8s pxe images` creates them.
const ARCHITECTURE_DIRECTORIES: [&str; 2] = ["aarch64", "x86_64"];

/// How many bytes of a kernel are read to find its CPU architecture.
const HEADER_BYTES: u64 = 4096;

impl Images {
    /// Reads the images in a directory. A missing directory has no images.
    ///
    /// # Errors
    /// When the directory cannot be read, or an image's kernel arguments are not one line.
    pub fn read(directory: &Path) -> io::Result<Self> {
        let mut images = Self::default();
        let entries = match std::fs::read_dir(directory) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(images),
            Err(error) => return Err(error),
        };
        for entry in entries {
            let entry = entry?;
            let Some(whose) = entry.file_name().to_str().and_then(|name| name.parse::<MachineName>().ok())
            else {
                continue;
            };
            images.add(whose.clone(), &whose, entry.path())?;
            for other in ARCHITECTURE_DIRECTORIES {
                if let Ok(name) = format!("{whose}-{other}").parse() {
                    images.add(name, &whose, entry.path().join(other))?;
                }
            }
        }
        Ok(images)
    }

    /// Adds the image in a directory, if there is one.
    fn add(&mut self, name: MachineName, whose: &MachineName, directory: PathBuf) -> io::Result<()> {
        let kernel = directory.join(Part::Kernel.as_str());
        if !kernel.is_file() || !directory.join(Part::Initrd.as_str()).is_file() {
            return Ok(());
        }
        let arguments = match std::fs::read(directory.join("cmdline")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        let Some(arguments) = parse_kernel_arguments(&text::decode_lossy(&arguments)) else {
            let message = format!("{name}/cmdline is not one line of at most {ARGUMENTS_MAX} characters");
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        };
        let mut begin = Vec::new();
        File::open(kernel)?.take(HEADER_BYTES).read_to_end(&mut begin)?;
        let header = Header::parse(&begin);
        self.all.push(Image { name, arguments, whose: whose.clone(), directory, header });
        Ok(())
    }

    /// Finds an image that runs on this CPU, trying the machine names in order.
    pub fn find_for_machines<'a>(
        &self,
        machines: impl IntoIterator<Item = &'a str>,
        cpu: Option<Cpu>,
    ) -> Option<&Image> {
        let fits = |image: &&Image| image.header.zip(cpu).is_none_or(|(header, cpu)| header.cpu == cpu);
        machines
            .into_iter()
            .find_map(|machine| self.all.iter().filter(fits).find(|image| image.whose.as_str() == machine))
    }

    /// The path of a file in an image. Only known images have paths, so that no name can lead outside the directory.
    pub fn path(&self, name: &str, part: Part) -> Option<PathBuf> {
        let image = self.all.iter().find(|image| image.name.as_str() == name)?;
        Some(image.directory.join(part.as_str()))
    }

    /// The names of all images.
    pub fn names(&self) -> impl Iterator<Item = &MachineName> {
        self.all.iter().map(|image| &image.name)
    }
}

/// Parses kernel arguments. Returns `None` if they are too long or span several lines, because each further line would be a
/// command in the script.
fn parse_kernel_arguments(text: &str) -> Option<String> {
    let text = text.trim();
    let is_plain = text.chars().all(|c| !c.is_control()) && text.len() <= ARGUMENTS_MAX;
    is_plain.then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_images_are_found_by_name() {
        let directory = tempfile::tempdir().unwrap();
        for (name, parts) in [("lab-w1", &["kernel", "initrd", "cmdline"][..]), ("half", &["kernel"])] {
            let image = directory.path().join(name);
            std::fs::create_dir(&image).unwrap();
            parts
                .iter()
                .for_each(|part| std::fs::write(image.join(part), "\u{feff}init=/x quiet\r\n").unwrap());
        }
        std::fs::write(directory.path().join("secret"), "x").unwrap();
        let images = Images::read(directory.path()).unwrap();
        assert_eq!(images.find_for_machines(["lab-w2", "lab-w1"], None).unwrap().arguments, "init=/x quiet");
        assert_eq!(images.path("lab-w1", Part::Initrd), Some(directory.path().join("lab-w1/initrd")));
        for name in ["half", "secret", "..", "", "lab-w1/..", "../lab-w1"] {
            assert_eq!(images.path(name, Part::Kernel), None, "{name}");
        }
        assert_eq!(Images::read(&directory.path().join("none")).unwrap().names().count(), 0);
        std::fs::write(directory.path().join("lab-w1/cmdline"), "quiet\nshell").unwrap();
        let refused = Images::read(directory.path()).unwrap_err().to_string();
        assert!(refused.starts_with("lab-w1/cmdline is not one line"), "{refused}");
    }

    #[test]
    fn a_machine_gets_the_image_for_its_processor() {
        let directory = tempfile::tempdir().unwrap();
        for (name, machine) in [("installer", [0x64, 0x86]), ("installer/aarch64", [0x64, 0xaa])] {
            let image = directory.path().join(name);
            std::fs::create_dir(&image).unwrap();
            std::fs::write(image.join("initrd"), "x").unwrap();
            let kernel = [&[0; 0x3c][..], &[0x40, 0, 0, 0], b"PE\0\0", &machine].concat();
            std::fs::write(image.join("kernel"), kernel).unwrap();
        }
        let images = Images::read(directory.path()).unwrap();
        let name = |cpu| images.find_for_machines([GENERIC_IMAGE], cpu).map(|image| image.name.to_string());
        assert_eq!(name(Some(Cpu::X86)).as_deref(), Some("installer"));
        assert_eq!(name(Some(Cpu::Arm64)).as_deref(), Some("installer-aarch64"));
        let path = images.path("installer-aarch64", Part::Kernel);
        assert_eq!(path, Some(directory.path().join("installer/aarch64/kernel")));
        std::fs::remove_file(path.unwrap()).unwrap();
        let images = Images::read(directory.path()).unwrap();
        assert_eq!(images.find_for_machines([GENERIC_IMAGE], Some(Cpu::Arm64)), None);
        assert!(images.find_for_machines([GENERIC_IMAGE], None).is_some());
    }

    #[test]
    fn arguments_are_one_line() {
        assert_eq!(parse_kernel_arguments(" a b\n"), Some("a b".to_owned()));
        assert_eq!(parse_kernel_arguments("a\nshell"), None);
    }
}
