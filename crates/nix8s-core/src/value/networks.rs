//! One network, or two: one for IPv4 and one for IPv6.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;
use serde::Deserialize;
use serde::Deserializer;
use serde::Serialize;
use serde::Serializer;

/// The network of pods or of services, as k3s and kubeadm write it: `10.42.0.0/16`, or `10.42.0.0/16,fd00:42::/56` for dual-stack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Networks {
    first: IpNet,
    second: Option<IpNet>,
}

/// Why a string does not name networks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is neither a network nor a pair of an IPv4 and an IPv6 network")]
pub struct NotNetworks {
    text: String,
}

impl Networks {
    /// The first network. The API and DNS use its IP version.
    pub fn first(&self) -> IpNet {
        self.first
    }

    /// All networks.
    pub fn iter(&self) -> impl Iterator<Item = IpNet> + use<> {
        std::iter::once(self.first).chain(self.second)
    }

    /// Whether there is a network for each IP version.
    pub fn is_dual(&self) -> bool {
        self.second.is_some()
    }

    /// Whether one of the networks has the IP version of this address.
    pub fn has_family_of(&self, ip: IpAddr) -> bool {
        self.iter().any(|net| net.addr().is_ipv4() == ip.is_ipv4())
    }
}

impl From<IpNet> for Networks {
    fn from(first: IpNet) -> Self {
        Self { first: first.trunc(), second: None }
    }
}

impl std::str::FromStr for Networks {
    type Err = NotNetworks;
    fn from_str(text: &str) -> Result<Self, NotNetworks> {
        let wrong = || NotNetworks { text: text.chars().take(80).collect() };
        let net = |text: &str| text.trim().parse::<IpNet>().map(|net| net.trunc()).map_err(|_| wrong());
        let mut parts = text.split(',');
        let first = net(parts.next().unwrap_or_default())?;
        let second = parts.next().map(net).transpose()?;
        let is_same = second.is_some_and(|second| second.addr().is_ipv4() == first.addr().is_ipv4());
        if is_same || parts.next().is_some() { Err(wrong()) } else { Ok(Self { first, second }) }
    }
}

impl fmt::Display for Networks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.first.fmt(f)?;
        self.second.map_or(Ok(()), |second| write!(f, ",{second}"))
    }
}

impl Serialize for Networks {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Networks {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_network_or_one_of_each_version() {
        for text in ["10.42.0.0/16", "10.42.0.0/16,fd00:42::/56", "fd00:42::/56,10.42.0.0/16"] {
            assert_eq!(text.parse::<Networks>().unwrap().to_string(), text);
        }
        for text in ["", "10.42.0.0/16,10.99.0.0/16", "10.42.0.0/16,fd00:42::/56,fd00:43::/56", "10.42.0.0"] {
            assert!(text.parse::<Networks>().is_err(), "{text}");
        }
    }
}
