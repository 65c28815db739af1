//! Finds the network interface of the boot server by its name or its address.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::net::if_::if_nametoindex;

/// An interface of this computer with one of its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interface {
    /// The interface's name.
    pub name: String,
    /// The address and its network.
    pub net: Ipv4Net,
    /// The kernel's interface index. Sockets are bound to the index, and a recreated interface has a new index.
    pub(crate) index: u32,
    is_up: bool,
}

/// Whether sockets that were opened on an interface work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// The sockets work.
    Usable,
    /// The interface is down or has no address. The sockets work again when the interface is back.
    Down,
    /// The interface was recreated or has another address, so new sockets are needed.
    Replaced,
}

impl Interface {
    /// The address.
    pub fn ip(&self) -> Ipv4Addr {
        self.net.addr()
    }

    /// Checks whether the interface is still usable.
    pub fn check_condition(&self) -> Condition {
        list_interfaces(Some(&self.name)).map_or(Condition::Usable, |there| self.find_condition(&there))
    }

    fn find_condition(&self, there: &[Self]) -> Condition {
        let mut named = there.iter().filter(|it| it.name == self.name);
        match named.clone().find(|it| (it.index, it.ip()) == (self.index, self.ip())) {
            Some(same) if same.is_up => Condition::Usable,
            None if named.next().is_some() => Condition::Replaced,
            Some(_) | None => Condition::Down,
        }
    }
}

/// Why no interface was found.
#[derive(Debug, thiserror::Error)]
pub enum NoInterface {
    /// The operating system could not list the interfaces.
    #[error("could not list the network interfaces of this computer")]
    List(#[source] std::io::Error),
    /// No interface matches.
    #[error("this computer has no interface {wanted}; it has {}", format_interfaces(.there))]
    None {
        /// The name and address that were searched for.
        wanted: String,
        /// The existing interfaces.
        there: Vec<Interface>,
    },
    /// Several interfaces match.
    #[error("this computer has several interfaces: {}", format_interfaces(.there))]
    Several {
        /// The existing interfaces.
        there: Vec<Interface>,
    },
}

fn format_interfaces(there: &[Interface]) -> String {
    let all: Vec<String> = there.iter().map(|it| format!("{} ({})", it.name, it.ip())).collect();
    if all.is_empty() { "none with an IPv4 address".to_owned() } else { all.join(", ") }
}

/// Finds the interface with this name or address, or else the only interface. The loopback interface is only used if the user
/// names it.
pub fn find_interface(name: Option<&str>, ip: Option<Ipv4Addr>) -> Result<Interface, NoInterface> {
    choose_interface(list_interfaces(name).map_err(NoInterface::List)?, name, ip)
}

/// The interfaces that are up, except for the loopback interface.
pub fn list_active() -> std::io::Result<Vec<Interface>> {
    Ok(list_interfaces(None)?.into_iter().filter(|interface| interface.is_up).collect())
}

fn list_interfaces(name: Option<&str>) -> std::io::Result<Vec<Interface>> {
    let all = getifaddrs()?;
    let leads_out = |flags: InterfaceFlags| !flags.contains(InterfaceFlags::IFF_LOOPBACK);
    let named = all.filter(|it| leads_out(it.flags) || name == Some(it.interface_name.as_str()));
    let there = named.filter_map(|it| {
        let ip = it.address?.as_sockaddr_in()?.ip();
        let mask = it.netmask?.as_sockaddr_in()?.ip();
        let (net, is_up) = (Ipv4Net::with_netmask(ip, mask).ok()?, it.flags.contains(InterfaceFlags::IFF_UP));
        Some(Interface {
            index: if_nametoindex(it.interface_name.as_str()).ok()?,
            name: it.interface_name,
            net,
            is_up,
        })
    });
    Ok(there.collect())
}

fn choose_interface(
    there: Vec<Interface>,
    name: Option<&str>,
    ip: Option<Ipv4Addr>,
) -> Result<Interface, NoInterface> {
    let is_it =
        |it: &&Interface| name.is_none_or(|name| it.name == name) && ip.is_none_or(|ip| it.ip() == ip);
    let mut found = there.iter().filter(is_it);
    match (found.next(), found.next()) {
        // A name is unambiguous even if the interface has several addresses: the first address is the source of broadcasts.
        (Some(first), None) => Ok(first.clone()),
        (Some(first), Some(_)) if name.is_some() => Ok(first.clone()),
        (Some(_), Some(_)) => Err(NoInterface::Several { there }),
        (None, _) => {
            let ip = ip.map(|ip| format!("with the address {ip}"));
            let wanted = name.map(str::to_owned).into_iter().chain(ip).collect::<Vec<_>>().join(" ");
            Err(NoInterface::None { wanted, there })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn there() -> Vec<Interface> {
        let of = |name: &str, net: &str| Interface {
            name: name.to_owned(),
            net: net.parse().unwrap(),
            index: 2,
            is_up: true,
        };
        vec![of("eno1", "10.0.0.2/24"), of("eno2", "192.168.1.2/24"), of("eno2", "192.168.1.3/24")]
    }

    #[test]
    fn sockets_outlast_a_pause_but_not_a_new_interface_or_address() {
        let own = &there()[0];
        assert_eq!(own.find_condition(&there()), Condition::Usable);
        assert_eq!(own.find_condition(&there()[1..]), Condition::Down);
        assert_eq!(own.find_condition(&[Interface { is_up: false, ..own.clone() }]), Condition::Down);
        assert_eq!(own.find_condition(&[Interface { index: 9, ..own.clone() }]), Condition::Replaced);
        assert_eq!(
            own.find_condition(&[Interface { net: there()[1].net, ..own.clone() }]),
            Condition::Replaced
        );
    }

    /// The address of another interface must not be announced.
    #[test]
    fn an_interface_is_found_by_name_or_address_and_never_guessed() {
        let found = |name: Option<&str>, ip: Option<&str>| {
            let ip = ip.map(|ip| ip.parse().unwrap());
            choose_interface(there(), name, ip)
                .map(|it| (it.name.clone(), it.ip().to_string()))
                .map_err(|e| e.to_string())
        };
        let is = |name: &str, ip: &str| Ok((name.to_owned(), ip.to_owned()));
        assert_eq!(found(Some("eno1"), None), is("eno1", "10.0.0.2"));
        assert_eq!(found(None, Some("192.168.1.3")), is("eno2", "192.168.1.3"));
        assert_eq!(found(Some("eno2"), None), is("eno2", "192.168.1.2"));
        let all = "eno1 (10.0.0.2), eno2 (192.168.1.2), eno2 (192.168.1.3)";
        let several = format!("this computer has several interfaces: {all}");
        assert_eq!(found(None, None), Err(several));
        let none = format!("this computer has no interface eno1 with the address 10.0.0.9; it has {all}");
        assert_eq!(found(Some("eno1"), Some("10.0.0.9")), Err(none));
    }
}
