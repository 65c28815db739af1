//! Members of etcd: which of them vote and are healthy, and whether they keep a majority.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Observed;
use super::Probe;
use crate::model::MachineName;

/// An etcd member, as another member reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdMember {
    /// Its id, in hexadecimal as etcdctl prints it.
    pub id: String,
    /// The name of its machine; empty if its etcd has never started.
    pub name: String,
    /// Whether it answers and belongs to a majority.
    pub healthy: bool,
    /// Whether it has no vote yet: it has just joined and is copying the data.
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

impl Probe {
    /// Whether the etcd of this machine reports a majority of healthy members.
    pub fn sees_quorum(&self) -> bool {
        let members = self.etcd.as_deref().unwrap_or_default();
        !members.is_empty()
            && list_voters(members).filter(|member| member.healthy).count() >= compute_majority(members)
    }
}

impl Observed {
    /// What machines report about the members of etcd, if these have a majority.
    pub fn working_etcd(&self) -> impl Iterator<Item = &[EtcdMember]> {
        let probes = self.machines.values().filter_map(|machine| machine.probe.as_ref());
        probes.filter(|probe| probe.sees_quorum()).filter_map(|probe| probe.etcd.as_deref())
    }

    /// Whether a control plane has lost its etcd data, at least in part, while the other members work and still count
    /// it. It does not come back by itself: etcd stops at once, and k3s refuses to join while a member has its name.
    pub fn has_lost_data(&self, name: &MachineName) -> bool {
        let probe = self.machines.get(name).and_then(|machine| machine.probe.as_ref());
        let node = self.api.known().and_then(|api| api.nodes.get(name));
        let is_ill = |member: &EtcdMember| member.name == name.as_str() && !member.healthy;
        probe.is_some_and(|probe| probe.data_lost || !probe.datastore)
            && node.is_some_and(|node| node.control_plane)
            && self.working_etcd().any(|members| members.iter().any(is_ill))
    }
}

/// Members with a vote: the majority is counted among these.
pub fn list_voters(members: &[EtcdMember]) -> impl Iterator<Item = &EtcdMember> {
    members.iter().filter(|member| !member.learner)
}

/// How many votes make a majority.
pub fn compute_majority(members: &[EtcdMember]) -> usize {
    list_voters(members).count() / 2 + 1
}

/// What the restart of a member means for etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// The others are a majority, or the member has no vote to lose.
    None,
    /// One or two members vote, so etcd does not answer until the member is back: the user has to agree.
    Short,
    /// Too few others are healthy: the member must not restart.
    MajorityLost,
}

/// What a restart of this member means, if so many `others` vote.
pub fn predict_outage(members: &[EtcdMember], name: &MachineName, others: usize) -> Outage {
    if !is_healthy_voter(members, name) || others >= compute_majority(members) {
        return Outage::None;
    }
    if list_voters(members).count() < 3 { Outage::Short } else { Outage::MajorityLost }
}

/// Whether a member must not restart, as these members see each other.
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
        assert_eq!((compute_majority(&members("++l")), compute_majority(&members("+++l"))), (2, 2));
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
