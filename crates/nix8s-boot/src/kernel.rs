//! What a kernel runs on, and whether it is signed: by the header that UEFI reads (PE).

use std::fmt;

/// A kind of processor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cpu {
    /// Intel's and AMD's.
    X86,
    /// 64-bit ARM.
    Arm64,
}

impl fmt::Display for Cpu {
    /// The name that `system` in the configuration has for it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::X86 => "x86_64-linux",
            Self::Arm64 => "aarch64-linux",
        })
    }
}

impl Cpu {
    /// What a build of iPXE runs on, by its setting `buildarch`. The one for BIOS is i386.
    pub fn of_ipxe(name: &str) -> Option<Self> {
        match name {
            "i386" | "x86_64" => Some(Self::X86),
            "arm64" => Some(Self::Arm64),
            _ => None,
        }
    }
}

/// What the header of a kernel says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// The processor that it is for.
    pub cpu: Cpu,
    /// Whether it has a signature. Only the firmware knows whether it trusts that.
    pub is_signed: bool,
}

/// Where a 64-bit header has the size of its signatures (PE format, "Optional Header Data Directories").
const SIGNATURES: usize = 172;

impl Header {
    /// Reads the beginning of a kernel. `None` if it has no such header.
    pub fn of(begin: &[u8]) -> Option<Self> {
        let at = u32::from_le_bytes(*begin.get(0x3c..)?.first_chunk()?);
        let header = begin.get(usize::try_from(at).ok()?..)?;
        let cpu = match header {
            [b'P', b'E', 0, 0, 0x64, 0x86, ..] => Cpu::X86,
            [b'P', b'E', 0, 0, 0x64, 0xaa, ..] => Cpu::Arm64,
            _ => return None,
        };
        Some(Self {
            cpu,
            is_signed: header.get(SIGNATURES..SIGNATURES + 4).is_some_and(|size| size != [0; 4]),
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
        assert_eq!(Header::of(&kernel([0x64, 0x86])).map(|header| header.cpu), Some(Cpu::X86));
        assert_eq!(Header::of(&kernel([0x64, 0xaa])).map(|header| header.cpu), Some(Cpu::Arm64));
        let mut far = kernel([0x64, 0x86]);
        far[0x3c..0x40].fill(0xff);
        for other in [kernel([0, 0]), far, b"x".to_vec(), Vec::new()] {
            assert_eq!(Header::of(&other).map(|header| header.cpu), None);
        }
    }
}
