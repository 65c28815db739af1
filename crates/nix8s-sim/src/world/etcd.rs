//! etcd and the API server, which are available only while etcd has quorum.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Version;
use nix8s_core::state::observed::EtcdMember;
use nix8s_core::tool::etcd_wal::LogEnd;
use nix8s_engine::kubeconfig::choose_server_url;
use serde::Deserialize;
use serde::Serialize;

use super::Ms;
use super::SECOND;
use super::World;
use super::authority::Authority;
use super::due::Due;
use super::host::Host;

/// How often k3s on the leader checks whether a learner can be promoted (k3s, pkg/etcd/etcd.go, manageTickerTime).
const PROMOTION_INTERVAL: Ms = 15 * SECOND;

/// An etcd cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Etcd {
    /// The id of the cluster.
    pub id: u64,
    /// Member ids by machine.
    pub members: BTreeMap<MachineName, String>,
    /// Members without a vote.
    #[serde(default)]
    pub learners: BTreeSet<MachineName>,
    /// The machine that created the cluster.
    pub first: MachineName,
    /// kubeadm: the Kubernetes version in the ClusterConfiguration.
    pub version: Option<Version>,
    /// kubeadm: the API endpoint in the ClusterConfiguration.
    #[serde(default)]
    pub endpoint: Option<String>,
    /// Whether all Secrets are encrypted at rest.
    #[serde(default)]
    pub encrypts: bool,
    /// The CAs that joining machines get, and that k3s servers load when they start.
    #[serde(default)]
    pub authority: Authority,
    /// k3s: the version of the server token with which the data is encrypted.
    #[serde(default)]
    pub token: u32,
    /// The machines that have ever left.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub departed: BTreeSet<MachineName>,
    /// The voters before the last restore or recovery. A majority of them that runs with its old data is a second cluster.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_voters: BTreeSet<MachineName>,
}

impl Etcd {
    /// Members with a vote.
    pub fn voters(&self) -> impl Iterator<Item = &MachineName> {
        self.members.keys().filter(|name| !self.learners.contains(*name))
    }
}

impl World {
    /// Whether a machine's etcd is a healthy member of the cluster with a vote.
    pub fn is_healthy_voter(&self, host: &Host) -> bool {
        self.common.etcd.as_ref().is_some_and(|etcd| {
            etcd.voters().any(|name| *name == host.name)
                && host.kube.datastore == Some(etcd.id)
                && !host.kube.has_etcd_crashed
                && host.is_healthy(self.now)
        })
    }

    /// The number of voting members, and the names of the healthy voting members.
    pub fn voters(&self) -> (usize, Vec<MachineName>) {
        let Some(etcd) = &self.common.etcd else { return (0, Vec::new()) };
        let works = |name: &&MachineName| self.hosts.get(*name).is_some_and(|m| self.is_healthy_voter(m));
        (etcd.voters().count(), etcd.voters().filter(works).cloned().collect())
    }

    /// Whether etcd has quorum.
    pub fn has_quorum(&self) -> bool {
        let (all, working) = self.voters();
        all > 0 && working.len() * 2 > all
    }

    /// Whether machines can reach an API server.
    pub fn is_api_up(&self) -> bool {
        self.has_quorum() && self.now >= self.common.api_failing
    }

    /// Whether the computer that runs nix8s can reach an API server.
    pub fn is_api_reachable(&self) -> bool {
        let (all, working) = self.voters();
        all > 0
            && working.len() * 2 > all
            && self.now >= self.common.api_failing
            && working.iter().any(|name| self.hosts.get(name).is_some_and(|m| m.is_reachable(self.now)))
    }

    /// The member list that a machine's own etcd reports. A learner refuses the request. Without quorum no member is healthy, and
    /// a member that has started since quorum was lost does not answer.
    pub fn members_seen_by(&self, host: &Host) -> Option<Vec<EtcdMember>> {
        let lost = self.quorum_lost_at();
        if !self.is_healthy_voter(host) || lost.is_some_and(|lost| host.health.since >= lost) {
            return None;
        }
        let etcd = self.common.etcd.as_ref()?;
        let member = |(name, id): (&MachineName, &String)| EtcdMember {
            id: id.clone(),
            name: name.to_string(),
            healthy: lost.is_none() && self.hosts.get(name).is_some_and(|m| self.is_healthy_voter(m)),
            learner: etcd.learners.contains(name),
        };
        Some(etcd.members.iter().map(member).collect())
    }

    /// When etcd lost quorum, judging by the members that are down now.
    fn quorum_lost_at(&self) -> Option<Ms> {
        let etcd = self.common.etcd.as_ref().filter(|_| !self.has_quorum())?;
        let since = |name: &MachineName| self.hosts.get(name).map_or(0, |host| host.health.since);
        let is_away = |name: &&MachineName| !self.hosts.get(*name).is_some_and(|m| self.is_healthy_voter(m));
        let mut away: Vec<Ms> = etcd.voters().filter(is_away).map(since).collect();
        away.sort_unstable();
        // The time of the failure that broke quorum.
        away.get(etcd.voters().count().div_ceil(2).saturating_sub(1)).copied()
    }

    /// Creates a new etcd cluster on a machine. The invariant checks report any machine that still has the data of an older
    /// cluster.
    pub fn create_etcd(&mut self, name: &MachineName) -> u64 {
        let holders: Vec<MachineName> =
            self.hosts.values().filter(|m| m.kube.datastore.is_some()).map(|m| m.name.clone()).collect();
        self.check.check_new_etcd(name, &holders, self.now);
        let id = self.next_id();
        let member = self.generate_member_id();
        let version = self.version_on(name);
        let endpoint =
            self.fleet.machines.get(name).and_then(|machine| choose_server_url(&self.fleet, machine));
        let is_kubeadm = self.fleet.distribution == Distribution::Kubeadm;
        let endpoint = endpoint.filter(|_| is_kubeadm).map(|server| server.replace("https://", ""));
        self.common_mut().etcd = Some(Etcd {
            id,
            members: BTreeMap::from([(name.clone(), member)]),
            learners: BTreeSet::new(),
            first: name.clone(),
            version,
            endpoint,
            encrypts: self.fleet.secrets.encryption_at_rest,
            authority: Authority::default(),
            token: self.read_token_file(name),
            departed: BTreeSet::new(),
            former_voters: BTreeSet::new(),
        });
        self.common_mut().platforms.clear();
        self.common_mut().objects.clear();
        for node in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.remove_node(&node);
        }
        for pod in self.pods.keys().cloned().collect::<Vec<_>>() {
            self.remove_pod(&pod);
        }
        if let Some(host) = self.host_mut(name) {
            host.kube.datastore = Some(id);
        }
        id
    }

    /// Adds a machine as a learner, which copies the data before it votes, as k3s does. kubeadm waits for the promotion before it
    /// exits.
    pub fn add_learner(&mut self, name: &MachineName) {
        self.add_member(name);
        if let Some(etcd) = &mut self.common_mut().etcd {
            etcd.learners.insert(name.clone());
        }
        let after = self.random_duration("promotion", 1, 15);
        self.schedule_event(after, Due::Promotes(name.clone()));
    }

    /// Promotes a learner to a voting member if the learner is healthy and etcd has quorum. Otherwise, retries later.
    pub(super) fn promote_learner(&mut self, name: &MachineName) {
        let Some(etcd) = self.common.etcd.as_ref().filter(|etcd| etcd.learners.contains(name)) else {
            return;
        };
        let has_the_data =
            self.hosts.get(name).is_some_and(|m| m.kube.datastore == Some(etcd.id) && m.is_healthy(self.now));
        if !has_the_data || !self.has_quorum() {
            return self.schedule_event(PROMOTION_INTERVAL, Due::Promotes(name.clone()));
        }
        if let Some(etcd) = &mut self.common_mut().etcd {
            etcd.learners.remove(name);
        }
    }

    /// Adds a machine as a voting member.
    pub fn add_member(&mut self, name: &MachineName) {
        let id = self.generate_member_id();
        let Some(etcd) = &mut self.common_mut().etcd else { return };
        etcd.members.insert(name.clone(), id);
        let cluster = etcd.id;
        if let Some(host) = self.host_mut(name) {
            host.kube.datastore = Some(cluster);
        }
    }

    /// Removes a member. Its data stays on its disk, but is no longer usable.
    pub fn remove_member(&mut self, name: &MachineName) {
        let may_return = self.fleet.machines.contains_key(name);
        if let Some(etcd) = &mut self.common_mut().etcd {
            etcd.members.remove(name);
            etcd.departed.extend(may_return.then(|| name.clone()));
            etcd.learners.remove(name);
        }
    }

    /// Restarts etcd with this machine as its only member. The other machines keep data that is no longer usable.
    pub fn make_only_member(&mut self, name: &MachineName) {
        let id = self.generate_member_id();
        if let Some(etcd) = &mut self.common_mut().etcd {
            if etcd.members.len() > 1 {
                etcd.former_voters = etcd.voters().cloned().collect();
            }
            etcd.members = BTreeMap::from([(name.clone(), id)]);
            etcd.learners.clear();
        }
    }

    /// The end of a machine's etcd log. The log grows by one entry each second while the machine and a quorum are up.
    pub fn find_log_end(&self, name: &MachineName) -> Option<LogEnd> {
        let (host, etcd) = (self.hosts.get(name)?, self.common.etcd.as_ref()?);
        if host.kube.datastore != Some(etcd.id) || etcd.learners.contains(name) {
            return None;
        }
        let last_up = if host.health.well { self.now } else { host.health.since };
        let last_write = last_up.min(self.quorum_lost_at().unwrap_or(self.now));
        let index = u64::try_from((last_write - crate::BEGINNING) / SECOND).unwrap_or_default();
        Some(LogEnd { term: if etcd.members.contains_key(name) { 2 } else { 1 }, index })
    }

    fn generate_member_id(&mut self) -> String {
        let bits = self.random("member id").next_bits();
        format!("{bits:x}")
    }

    /// The Kubernetes version in a machine's running system.
    pub fn version_on(&self, name: &MachineName) -> Option<Version> {
        let path = self.hosts.get(name)?.running()?;
        self.systems.get(path)?.system.version.clone()
    }
}
