//! The members of etcd: which members vote and are healthy, and whether they keep quorum.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Observed;
use super::Probe;
use crate::model::MachineName;

/// An etcd member, as another member reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdMember {
    /// The member's id, in hexadecimal as etcdctl prints it.
    pub id: String,
    /// The name of the member's machine. Empty if the member has never started.
    pub name: String,
    /// Whether the member answers and is part of a quorum.
    pub healthy: bool,
    /// Whether the member is a learner: it has just joined, is still copying the data, and has no vote yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub learner: bool,
}

/// The disk space that a member uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EtcdData {
    /// The size of its file, in bytes. It never shrinks by itself.
    pub size: u64,
    /// How many of these bytes are in use.
    pub used: u64,
    /// Whether etcd refuses writes, because its limit was reached.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_full: bool,
}

/// Why Kubernetes is deleted from a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cleanup {
    /// The machine has just left etcd.
    Removal,
    /// The cluster has gone on without the machine, whose etcd may never have learnt of that.
    Leftovers,
    /// The user destroys the cluster.
    Destruction,
}

impl Probe {
    /// Whether this machine refuses to delete its datastore (rule 23): its own etcd lists it as a voter, or it is a running k3s server
    /// with SQLite.
    pub fn refuses_cleanup(&self, cleanup: Cleanup) -> bool {
        // The planner goes by names, which a user's settings can change.
        let is_this = |member: &&EtcdMember| {
            self.etcd_id.as_ref() == Some(&member.id)
                || self.mark.as_ref().is_some_and(|mark| mark.machine == member.name)
        };
        let own = list_voters(self.etcd.as_deref().unwrap_or_default()).find(is_this);
        let serves_sqlite = self.sqlite && self.kubelet;
        match cleanup {
            Cleanup::Removal => serves_sqlite || own.is_some(),
            Cleanup::Leftovers => serves_sqlite || own.is_some_and(|member| member.healthy),
            Cleanup::Destruction => false,
        }
    }

    /// Whether this machine's etcd reports enough healthy voters for a quorum.
    pub fn sees_quorum(&self) -> bool {
        let members = self.etcd.as_deref().unwrap_or_default();
        !members.is_empty()
            && list_voters(members).filter(|member| member.healthy).count() >= compute_quorum(members)
    }
}

impl Observed {
    /// Lists the probes, except those of the control planes that were left behind or removed, which may describe a former etcd.
    pub fn list_current_probes(&self) -> impl Iterator<Item = &Probe> {
        self.machines.iter().filter_map(move |(name, machine)| {
            machine.probe.as_ref().filter(|probe| !(probe.datastore && self.history.has_former_etcd(name)))
        })
    }

    /// Lists the etcd members as each machine reports them, for the machines whose etcd has quorum.
    pub fn list_etcd_views_with_quorum(&self) -> impl Iterator<Item = &[EtcdMember]> {
        self.list_current_probes()
            .filter(|probe| probe.sees_quorum())
            .filter_map(|probe| probe.etcd.as_deref())
    }

    /// Whether a control plane has lost some or all of its etcd data, while the other members have quorum and still list it as a
    /// member. Such a control plane does not recover by itself: etcd exits at once, and k3s refuses to join while a member has the
    /// same name.
    pub fn has_lost_data(&self, name: &MachineName) -> bool {
        let probe = self.machines.get(name).and_then(|machine| machine.probe.as_ref());
        let node = self.api.as_option().and_then(|api| api.nodes.get(name));
        let is_ill = |member: &EtcdMember| member.name == name.as_str() && !member.healthy;
        probe.is_some_and(|probe| probe.data_lost || !probe.datastore)
            && node.is_some_and(|node| node.control_plane)
            && self.list_etcd_views_with_quorum().any(|members| members.iter().any(is_ill))
    }
}

/// Lists the voting members, which are the members that count towards the quorum.
pub fn list_voters(members: &[EtcdMember]) -> impl Iterator<Item = &EtcdMember> {
    members.iter().filter(|member| !member.learner)
}

/// The number of votes that a quorum needs.
pub fn compute_quorum(members: &[EtcdMember]) -> usize {
    list_voters(members).count() / 2 + 1
}

/// The outage of etcd that the restart of a member causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// The other members keep quorum, or the member is not a healthy voter anyway.
    None,
    /// etcd has only one or two voters, so it is unavailable until the member is back. The user must approve this outage.
    Short,
    /// Too few other members are healthy for a quorum, so the member must not restart.
    MajorityLost,
}

/// Predicts the outage that a restart of this member causes, if `others` other voters are available.
pub fn predict_outage(members: &[EtcdMember], name: &MachineName, others: usize) -> Outage {
    if !is_healthy_voter(members, name) || others >= compute_quorum(members) {
        return Outage::None;
    }
    if list_voters(members).count() < 3 { Outage::Short } else { Outage::MajorityLost }
}

/// Whether the restart of a member would cost an etcd with three or more voters its quorum.
pub fn is_needed_for_quorum(members: &[EtcdMember], name: &MachineName) -> bool {
    let others = list_voters(members).filter(|m| m.healthy && m.name != name.as_str()).count();
    predict_outage(members, name, others) == Outage::MajorityLost
}

/// Whether this member has a vote and is healthy.
pub fn is_healthy_voter(members: &[EtcdMember], name: &MachineName) -> bool {
    list_voters(members).any(|m| m.name == name.as_str() && m.healthy)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `+`: healthy, `-`: not healthy, `l`: learner.
    fn members(text: &str) -> Vec<EtcdMember> {
        let member = |(i, c): (usize, char)| EtcdMember {
            id: i.to_string(),
            name: format!("cp{}", i + 1),
            healthy: c == '+',
            learner: c == 'l',
        };
        text.chars().enumerate().map(member).collect()
    }

    #[test]
    fn a_learner_is_no_part_of_a_majority() {
        let first = "cp1".parse().unwrap();
        let needed = |text| is_needed_for_quorum(&members(text), &first);
        assert_eq!(["+++", "++-", "-++", "+++++", "+++--"].map(needed), [false, true, false, false, true]);
        // Two of three would be left if the learner counted.
        assert_eq!(predict_outage(&members("++l"), &first, 1), Outage::Short);
        assert!(!needed("++l") && needed("++-l"));
        assert_eq!((compute_quorum(&members("++l")), compute_quorum(&members("+++l"))), (2, 2));
        assert!(!is_healthy_voter(&members("l++"), &first));
    }

    /// The format from before nix8s knew about learners.
    #[test]
    fn members_in_the_former_format_are_read() {
        let member: EtcdMember = serde_json::from_str(r#"{"id":"1","name":"cp1","healthy":true}"#).unwrap();
        assert!(!member.learner);
        assert_eq!(serde_json::to_string(&member).unwrap(), r#"{"id":"1","name":"cp1","healthy":true}"#);
    }
}
