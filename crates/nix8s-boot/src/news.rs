//! Reports requests of machines, the answers and the reasons: as text for users, and as JSON for programs.

use std::net::IpAddr;

use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use schemars::JsonSchema;
use serde::Serialize;

/// A request of a machine, and the answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct News {
    /// Its MAC address, if known.
    pub mac: Option<MacAddr>,
    /// Its IP address, if only that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<IpAddr>,
    /// Its name, if it is configured.
    pub machine: Option<MachineName>,
    /// The kind of client or request.
    pub asked: String,
    /// The answer.
    pub got: String,
    /// The reason.
    pub why: String,
    /// The kind of problem, if it is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
}

/// Something that keeps machines from booting, or that no client should send.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, JsonSchema)]
#[serde(into = "&str")]
pub enum Problem {
    /// A packet or request could not be parsed.
    Malformed,
    /// All addresses of the range are in use.
    NoAddress,
    /// A client found its address in use.
    AddressInUse,
    /// Another server assigns addresses too.
    OtherServer,
    /// A limit on connections, transfers or unknown machines was reached.
    Limit,
    /// A report had no valid token.
    Token,
    /// A lease, token or report could not be written.
    NotStored,
}

impl Problem {
    /// All problems.
    pub const ALL: [Self; 7] = [
        Self::Malformed,
        Self::NoAddress,
        Self::AddressInUse,
        Self::OtherServer,
        Self::Limit,
        Self::Token,
        Self::NotStored,
    ];
}

impl From<Problem> for &str {
    fn from(problem: Problem) -> Self {
        match problem {
            Problem::Malformed => "malformed",
            Problem::NoAddress => "no-address",
            Problem::AddressInUse => "address-in-use",
            Problem::OtherServer => "other-server",
            Problem::Limit => "limit",
            Problem::Token => "token",
            Problem::NotStored => "not-stored",
        }
    }
}

impl News {
    /// Creates a log entry for a request and its answer, without a sender.
    pub fn new(asked: impl Into<String>, got: impl Into<String>, why: impl Into<String>) -> Self {
        let (asked, got, why) = (asked.into(), got.into(), why.into());
        Self { mac: None, ip: None, machine: None, asked, got, why, problem: None }
    }

    /// Sets the sender's MAC address, and its machine name if it is configured.
    pub fn with_machine(self, mac: MacAddr, machine: Option<MachineName>) -> Self {
        Self { mac: Some(mac), machine, ..self }
    }

    /// Sets the sender's IP address.
    pub fn with_ip(self, ip: IpAddr) -> Self {
        Self { ip: Some(ip), ..self }
    }

    /// Marks the entry as a problem.
    pub fn with_problem(self, problem: Problem) -> Self {
        Self { problem: Some(problem), ..self }
    }
}
