//! Checks that an address can belong to a single machine.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Span;

/// Reports an address that cannot belong to a machine, and returns whether the address is usable. `length` is the network's prefix
/// length, if known.
pub fn check_host_address(
    ip: IpAddr,
    length: Option<u8>,
    span: Span,
    path: &Path<'_>,
    report: &mut Report,
) -> bool {
    let length = length.filter(|length| *length < 31 && ip.is_ipv4());
    let net = length.and_then(|length| IpNet::new(ip, length).ok());
    if ip.is_loopback() {
        let message = format!("{ip} is a loopback address");
        let help = Some("use an address in the machines' network".to_owned());
        report.add_warning(Problem { code: code::LOOPBACK, span, path, message, help });
        return false;
    }
    let what = match ip {
        ip if ip.is_unspecified() => "a reserved address".to_owned(),
        ip if ip.is_multicast() => "a multicast address".to_owned(),
        IpAddr::V4(ip) if ip.is_broadcast() => "the broadcast address".to_owned(),
        IpAddr::V4(ip) if ip.octets()[0] == 0 || ip.octets()[0] >= 240 => "a reserved address".to_owned(),
        ip if is_link_local(ip) => "a link-local address, which Kubernetes rejects".to_owned(),
        ip if net.is_some_and(|net| net.broadcast() == ip) => {
            format!("the broadcast address of {}", net.unwrap_or_default().trunc())
        }
        ip if net.is_some_and(|net| net.network() == ip) => "the network address of its subnet".to_owned(),
        _ => return true,
    };
    let message = format!("{ip} is {what}");
    let help = Some("use a free host address in the machines' network".to_owned());
    report.add_error(Problem { code: code::NO_MACHINE, span, path, message, help });
    false
}

/// Whether an address is link-local: valid on one link only, and not unique on a machine with several interfaces.
pub fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}
