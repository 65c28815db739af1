//! The address and the login of a machine, with which any computer can remove the machine after it has left the configuration.

use std::net::IpAddr;

use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::MemberName;
use crate::model::Role;
use crate::model::Ssh;
use crate::model::Sudo;
use crate::model::setting::form;

/// How to reach a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    member: MemberName,
    role: Role,
    ip: Option<IpAddr>,
    host: String,
    port: u16,
    user: String,
    sudo: Sudo,
    jump: Option<String>,
}

impl Contact {
    /// The contact of a machine whose address is known.
    pub fn from_machine(machine: &Machine) -> Option<Self> {
        let Ssh { host, port, user, sudo, jump, .. } = machine.ssh.clone();
        Some(Self {
            member: machine.member.clone(),
            role: machine.role,
            ip: machine.ip,
            host: host?,
            port,
            user,
            sudo,
            jump,
        })
    }

    /// Builds a `Machine` that is complete enough for its removal. The settings that a removal does not use are copied from
    /// another machine.
    ///
    /// A contact comes from a control plane and ends up in the arguments of ssh, so its strings are checked like the configuration.
    pub fn to_machine(&self, name: &MachineName, cluster: &Cluster) -> Option<Machine> {
        let Self { member, role, ip, host, port, user, sudo, jump } = self.clone();
        (form::HOST.check)(&host)
            .and((form::USER.check)(&user))
            .and(jump.as_deref().map_or(Ok(()), form::JUMP.check))
            .ok()?;
        let other = cluster.machines.values().max_by_key(|other| other.role == role)?;
        let ssh = Ssh {
            host: Some(host),
            port,
            user,
            sudo,
            jump,
            key_file: other.ssh.key_file.clone(),
            ..Ssh::for_root(None)
        };
        Some(Machine {
            name: name.clone(),
            member,
            role,
            ip,
            public_ip: None,
            ssh,
            skip: false,
            mac: None,
            vm: None,
            ..Machine::clone(other)
        })
    }
}
