//! Reads a kernel's CPU architecture, and whether the kernel is signed, from the PE header that UEFI uses.

use std::fmt;

/// A CPU architecture.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cpu {
    /// x86, from Intel or AMD.
    X86,
    /// 64-bit ARM.
    Arm64,
}

impl fmt::Display for Cpu {
    /// Writes the architecture as a value of `system` in the configuration.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::X86 => "x86_64-linux",
            Self::Arm64 => "aarch64-linux",
        })
    }
}

impl Cpu {
    /// Parses iPXE's setting `buildarch`. The BIOS build of iPXE reports i386.
    pub fn from_ipxe_arch(name: &str) -> Option<Self> {
        match name {
            "i386" | "x86_64" => Some(Self::X86),
            "arm64" => Some(Self::Arm64),
            _ => None,
        }
    }
}

/// The facts in a kernel's PE header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// The CPU architecture that the kernel is built for.
    pub cpu: Cpu,
    /// Whether the kernel has a signature. Only the firmware knows whether the signature is trusted.
    pub is_signed: bool,
}

/// The offset of the size of the signatures in a 64-bit header (PE format, "Optional Header Data Directories").
const SIGNATURE_SIZE_OFFSET: usize = 172;

impl Header {
    /// Parses the first bytes of a kernel. Returns `None` if they have no PE header for a known architecture.
    pub fn parse(begin: &[u8]) -> Option<Self> {
        let at = u32::from_le_bytes(*begin.get(0x3c..)?.first_chunk()?);
        let header = begin.get(usize::try_from(at).ok()?..)?;
        let cpu = match header {
            [b'P', b'E', 0, 0, 0x64, 0x86, ..] => Cpu::X86,
            [b'P', b'E', 0, 0, 0x64, 0xaa, ..] => Cpu::Arm64,
            _ => return None,
        };
        Some(Self {
            cpu,
            is_signed: header
                .get(SIGNATURE_SIZE_OFFSET..SIGNATURE_SIZE_OFFSET + 4)
                .is_some_and(|size| size != [0; 4]),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The beginning of a kernel for this processor.
    fn kernel(machine: [u8; 2]) -> Vec<u8> {
        let mut bytes = vec![0; 0x40];
        bytes[0x3c] = 0x40;
        bytes.extend(*b"PE\0\0");
        bytes.extend(machine);
        bytes
    }

    #[test]
    fn kernels_are_told_apart_by_their_header() {
        assert_eq!(Header::parse(&kernel([0x64, 0x86])).map(|header| header.cpu), Some(Cpu::X86));
        assert_eq!(Header::parse(&kernel([0x64, 0xaa])).map(|header| header.cpu), Some(Cpu::Arm64));
        let mut far = kernel([0x64, 0x86]);
        far[0x3c..0x40].fill(0xff);
        for other in [kernel([0, 0]), far, b"x".to_vec(), Vec::new()] {
            assert_eq!(Header::parse(&other).map(|header| header.cpu), None);
        }
    }
}
