//! Packets of TFTP (RFC 1350), with options (RFC 2347).

/// A packet from a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Packet<'a> {
    /// A request for a file.
    Read {
        /// The file name.
        name: &'a str,
        /// The transfer mode; `octet` is binary.
        mode: &'a str,
        /// Options: names in lower case, and values.
        options: Vec<(String, &'a str)>,
    },
    /// A request to write a file.
    Write,
    /// The client has all blocks up to this one.
    Ack(u16),
    /// The client cancels the transfer, for this reason.
    Error(&'a str),
}

/// Error codes (RFC 1350, appendix; RFC 2347).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// There is no such file.
    NotFound = 1,
    /// Access is denied.
    Access = 2,
    /// The server has no capacity.
    Full = 3,
    /// The request is invalid.
    Illegal = 4,
}

impl<'a> Packet<'a> {
    /// Parses a packet. Returns `None` if the packet is invalid, or has a type that clients do not send.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (operation, rest) = bytes.split_first_chunk::<2>()?;
        match u16::from_be_bytes(*operation) {
            1 => {
                // Some firmware pads its packets after the last string.
                let mut texts = rest.split(|byte| *byte == 0);
                // Old firmware sends a stray byte after the name, so trailing non-ASCII bytes are removed.
                let name = texts.next()?;
                let end = name.iter().rposition(u8::is_ascii).map_or(0, |last| last + 1);
                let name = std::str::from_utf8(&name[..end]).ok()?;
                let mut texts = texts.map(|text| std::str::from_utf8(text).ok());
                let mode = texts.next()??;
                let mut options = Vec::new();
                while let (Some(Some(name)), Some(Some(value))) = (texts.next(), texts.next()) {
                    if name.is_empty() || options.len() >= OPTIONS_MAX {
                        break;
                    }
                    options.push((name.to_ascii_lowercase(), value));
                }
                Some(Self::Read { name, mode, options })
            }
            2 => Some(Self::Write),
            4 => Some(Self::Ack(u16::from_be_bytes(*rest.first_chunk::<2>()?))),
            5 => {
                let text = rest.get(2..)?.split(|byte| *byte == 0).next()?;
                Some(Self::Error(std::str::from_utf8(text).unwrap_or("the client gave no readable reason")))
            }
            _ => None,
        }
    }
}

/// The maximum number of options that are parsed. Five options are defined.
const OPTIONS_MAX: usize = 16;

/// A packet with a block of a file.
pub fn encode_data(block: u16, bytes: &[u8]) -> Vec<u8> {
    [&[0, 3], &block.to_be_bytes()[..], bytes].concat()
}

/// A packet with the accepted options.
pub fn encode_option_ack(options: &[(&str, usize)]) -> Vec<u8> {
    let texts = options.iter().map(|(name, value)| format!("{name}\0{value}\0"));
    [vec![0, 6], texts.collect::<String>().into_bytes()].concat()
}

/// A packet with an error.
pub fn encode_error(code: Code, text: &str) -> Vec<u8> {
    [&[0, 5, 0, code as u8], text.as_bytes(), &[0]].concat()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn packets_of_clients_are_read() {
        let read = Packet::parse(b"\0\x01snponly.efi\0octet\0BLKSIZE\x001468\0tsize\x000\0").unwrap();
        let options = vec![("blksize".to_owned(), "1468"), ("tsize".to_owned(), "0")];
        assert_eq!(read, Packet::Read { name: "snponly.efi", mode: "octet", options });
        assert_eq!(Packet::parse(&[0, 4, 1, 2]), Some(Packet::Ack(258)));
        assert_eq!(Packet::parse(b"\0\x05\0\x08enough\0"), Some(Packet::Error("enough")));
        let read = Packet::parse(b"\0\x01undionly.kpxe\xff\0octet\0").unwrap();
        assert_eq!(read, Packet::Read { name: "undionly.kpxe", mode: "octet", options: Vec::new() });
        for damaged in [&b""[..], b"\0", b"\0\x04\0", b"\0\x01name", b"\0\x09", b"\0\x05"] {
            assert_eq!(Packet::parse(damaged), None, "{damaged:?}");
        }
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200), operation in 0_u8..7) {
            let _ = Packet::parse(&bytes);
            let _ = Packet::parse(&[&[0, operation], &bytes[..]].concat());
        }
    }
}
