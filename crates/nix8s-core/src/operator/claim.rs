//! Assigns machines to clusters. All clusters are decided at once, so that no machine ends up in two clusters.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::KubernetesCluster;
use super::Machine;
use super::kubernetes_cluster::KubernetesClusterStatus;
use super::machine::Selector;

/// The machines of one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claim {
    /// The machines that are chosen as control planes, beginning with the first server.
    pub control_planes: ChosenMachines,
    /// The machines that are chosen as workers.
    pub workers: ChosenMachines,
}

/// The machines for one role.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChosenMachines {
    /// The names of the machines, in the order in which they were chosen.
    pub machines: Vec<String>,
    /// The desired number of machines.
    pub wanted: usize,
    /// The reasons why there are fewer machines than desired.
    pub lacks: Vec<String>,
}

impl Claim {
    /// Creates the claim that keeps a cluster's current machines, regardless of its spec.
    pub fn from_status(status: &KubernetesClusterStatus) -> Self {
        let of = |machines: &[String]| ChosenMachines {
            machines: machines.to_vec(),
            wanted: machines.len(),
            lacks: Vec::new(),
        };
        let (control, data) = (&status.selected_control_plane_machines, &status.selected_data_plane_machines);
        Self { control_planes: of(control), workers: of(data) }
    }

    /// All machines.
    pub fn machines(&self) -> impl Iterator<Item = &String> {
        self.control_planes.machines.iter().chain(&self.workers.machines)
    }
}

/// The machines that a spec requests for one role.
struct RoleRequest<'a> {
    named: &'a [String],
    selector: Option<&'a Selector>,
    count: usize,
    /// The machines that were chosen before, oldest first.
    before: &'a [String],
    /// The machines that have the other role.
    others: BTreeSet<&'a String>,
    /// Whether the request is all or nothing. A control plane must not start with only half of its members.
    together: bool,
}

/// Chooses machines for every cluster of a namespace, with priority for older clusters. `busy` lists the machines that a
/// standalone NixosConfiguration refers to.
pub fn assign_machines(
    clusters: &[&KubernetesCluster],
    machines: &BTreeMap<String, Machine>,
    busy: &BTreeSet<String>,
) -> BTreeMap<String, Claim> {
    let mut order = clusters.to_vec();
    order.sort_by_key(|cluster| (cluster.metadata.creation_timestamp, &cluster.metadata.name));
    // A cluster keeps its current machines, even if another cluster names or selects them.
    let mut owners: BTreeMap<String, String> = BTreeMap::new();
    for cluster in &order {
        let status = &cluster.status;
        for name in status.selected_control_plane_machines.iter().chain(&status.selected_data_plane_machines)
        {
            owners.entry(name.clone()).or_insert_with(|| cluster.metadata.name.clone());
        }
    }
    let mut claims = BTreeMap::new();
    for cluster in order {
        let (spec, status, name) = (&cluster.spec, &cluster.status, &cluster.metadata.name);
        if cluster.is_being_deleted() || cluster.spec.paused || cluster.is_paused() {
            claims.insert(name.clone(), Claim::from_status(status));
            continue;
        }
        let (control, data) = (&spec.control_plane, &spec.data_plane);
        let control_planes = choose_machines(
            &RoleRequest {
                named: &control.machines,
                selector: control.machine_selector.as_ref(),
                count: control.count.unwrap_or(1).max(1) as usize,
                before: &status.selected_control_plane_machines,
                others: status.selected_data_plane_machines.iter().chain(&data.machines).collect(),
                together: true,
            },
            &MachinePool { cluster: name, machines, busy, owners: &owners },
        );
        let workers = choose_machines(
            &RoleRequest {
                named: &data.machines,
                selector: data.machine_selector.as_ref(),
                count: data.count.unwrap_or(0) as usize,
                before: &status.selected_data_plane_machines,
                others: control_planes.machines.iter().chain(&control.machines).collect(),
                together: false,
            },
            &MachinePool { cluster: name, machines, busy, owners: &owners },
        );
        let claim = Claim { control_planes, workers };
        owners.extend(claim.machines().map(|machine| (machine.clone(), name.clone())));
        claims.insert(name.clone(), claim);
    }
    claims
}

/// The machines and their owners at the time when a cluster chooses its machines.
struct MachinePool<'a> {
    cluster: &'a str,
    machines: &'a BTreeMap<String, Machine>,
    busy: &'a BTreeSet<String>,
    owners: &'a BTreeMap<String, String>,
}

impl MachinePool<'_> {
    /// Whether the cluster already has this machine. A cluster keeps its machines, even if it could not claim them now.
    fn owns_machine(&self, name: &str) -> bool {
        self.owners.get(name).is_some_and(|owner| owner == self.cluster)
    }

    /// Why the cluster cannot get this machine.
    fn find_obstacle(&self, name: &str) -> Option<String> {
        let Some(machine) = self.machines.get(name) else {
            return Some(format!("there is no Machine {name}"));
        };
        if let Some(other) = self.owners.get(name).filter(|owner| *owner != self.cluster) {
            return Some(format!("{name} belongs to the cluster {other}"));
        }
        if let Some(other) = machine.status.claimed_by.as_ref().filter(|other| *other != self.cluster) {
            return Some(format!("{name} has not left the cluster {other} yet"));
        }
        if self.busy.contains(name) {
            return Some(format!("{name} already has a NixosConfiguration"));
        }
        if machine.is_being_deleted() {
            return Some(format!("{name} is being deleted"));
        }
        (!machine.status.discoverable)
            .then(|| format!("{name} does not answer: see the conditions of its Machine"))
    }

    /// Whether a machine is a recent member of the cluster: the machine has not left yet, or the KubernetesCluster was restored
    /// without its status.
    fn is_recent_member(&self, machine: &Machine) -> bool {
        [&machine.status.claimed_by, &machine.status.installed_for]
            .iter()
            .any(|it| it.as_deref() == Some(self.cluster))
    }

    /// Whether a selector may choose this machine.
    fn is_free(&self, name: &str, machine: &Machine, selector: Option<&Selector>) -> bool {
        selector.is_none_or(|selector| selector.matches(&machine.metadata.labels))
            && !machine.is_paused()
            && (!machine.status.has_configuration || self.is_recent_member(machine))
            && !self.owners.contains_key(name)
            && self.find_obstacle(name).is_none()
    }
}

fn choose_machines(wanted: &RoleRequest<'_>, view: &MachinePool<'_>) -> ChosenMachines {
    if wanted.named.is_empty() { choose_by_count(wanted, view) } else { choose_by_name(wanted, view) }
}

fn choose_by_name(wanted: &RoleRequest<'_>, view: &MachinePool<'_>) -> ChosenMachines {
    let mut chosen = ChosenMachines::default();
    let mut seen = BTreeSet::new();
    for name in wanted.named.iter().filter(|name| seen.insert(*name)) {
        let is_kept = wanted.before.contains(name) && view.owns_machine(name);
        match view.find_obstacle(name).filter(|_| !is_kept) {
            None => chosen.machines.push(name.clone()),
            Some(why) => chosen.lacks.push(why),
        }
    }
    chosen.wanted = seen.len();
    if wanted.together && !chosen.lacks.is_empty() {
        // No control plane leaves before its replacement is available.
        chosen.machines = wanted.before.to_vec();
    }
    chosen
}

fn choose_by_count(wanted: &RoleRequest<'_>, view: &MachinePool<'_>) -> ChosenMachines {
    // Machines whose object is being deleted leave in any case. Among the others, the newest members leave first.
    let is_deleted = |name: &String| view.machines.get(name).is_some_and(Machine::is_being_deleted);
    let stay = |name: &&String| {
        !wanted.others.contains(name)
            && !is_deleted(name)
            && (view.owns_machine(name) || view.find_obstacle(name).is_none())
    };
    let mut machines: Vec<String> = wanted.before.iter().filter(stay).take(wanted.count).cloned().collect();
    if machines.len() == wanted.count {
        return ChosenMachines { machines, wanted: wanted.count, lacks: Vec::new() };
    }
    let free = view.machines.iter().filter(|(name, machine)| {
        !machines.contains(name)
            && !wanted.others.contains(name)
            && view.is_free(name, machine, wanted.selector)
    });
    let more = wanted.count - machines.len();
    // Former members come first.
    let (lately, others): (Vec<_>, Vec<_>) = free.partition(|(_, machine)| view.is_recent_member(machine));
    let new: Vec<String> =
        lately.into_iter().chain(others).map(|(name, _)| name.clone()).take(more).collect();
    let mut lacks = Vec::new();
    if new.len() < more {
        lacks.push(format!(
            "{} more machines are needed, but only {} matching machines are reachable and unclaimed",
            more,
            new.len()
        ));
    }
    if lacks.is_empty() || !wanted.together {
        machines.extend(new);
    } else {
        machines = wanted.before.to_vec();
    }
    ChosenMachines { machines, wanted: wanted.count, lacks }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn machine(role: &str, discoverable: bool) -> Machine {
        let status = json!({ "discoverable": discoverable });
        let metadata = json!({ "labels": { "role": role } });
        serde_json::from_value(json!({ "metadata": metadata, "spec": {}, "status": status })).unwrap()
    }

    /// Machines cp1 to cp4 and w1 to w4, which all answer.
    fn machines() -> BTreeMap<String, Machine> {
        let of = |role: &'static str| (1..=4).map(move |n| (format!("{role}{n}"), machine(role, true)));
        of("cp").chain(of("w")).collect()
    }

    fn cluster(name: &str, control: u32, data: u32) -> KubernetesCluster {
        let select = |role: &str, count: u32| json!({ "machineSelector": { "matchLabels": { "role": role } }, "count": count });
        let spec = json!({ "controlPlane": select("cp", control), "dataPlane": select("w", data) });
        serde_json::from_value(json!({ "metadata": { "name": name }, "spec": spec })).unwrap()
    }

    fn settle(cluster: &mut KubernetesCluster, claim: &Claim) {
        cluster.status.selected_control_plane_machines = claim.control_planes.machines.clone();
        cluster.status.selected_data_plane_machines = claim.workers.machines.clone();
    }

    #[test]
    fn counts_that_change_add_and_release() {
        let mut prod = cluster("prod", 1, 2);
        let claim = &assign_machines(&[&prod], &machines(), &BTreeSet::new())["prod"];
        assert_eq!(
            (&claim.control_planes.machines[..], &claim.workers.machines[..]),
            (&["cp1".to_owned()][..], &["w1".to_owned(), "w2".to_owned()][..])
        );
        settle(&mut prod, claim);
        (prod.spec.control_plane.count, prod.spec.data_plane.count) = (Some(3), Some(3));
        let claim = &assign_machines(&[&prod], &machines(), &BTreeSet::new())["prod"];
        assert_eq!(claim.control_planes.machines, ["cp1", "cp2", "cp3"]);
        assert_eq!(claim.workers.machines, ["w1", "w2", "w3"]);
        settle(&mut prod, claim);
        prod.spec.data_plane.count = Some(1);
        assert_eq!(assign_machines(&[&prod], &machines(), &BTreeSet::new())["prod"].workers.machines, ["w1"]);
    }

    #[test]
    fn no_machine_has_two_roles_or_two_clusters() {
        // Nothing is selected by label: every machine would do for both.
        let any = |name: &str, count: u32| -> KubernetesCluster {
            let spec = json!({ "controlPlane": { "count": 1 }, "dataPlane": { "count": count } });
            serde_json::from_value(json!({ "metadata": { "name": name }, "spec": spec })).unwrap()
        };
        let claims = assign_machines(&[&any("a", 3), &any("b", 9)], &machines(), &BTreeSet::new());
        let all: Vec<&String> = claims.values().flat_map(Claim::machines).collect();
        assert_eq!(all.len(), all.iter().collect::<BTreeSet<_>>().len());
        assert_eq!(all.len(), 8);
        assert_eq!(
            claims["b"].workers.lacks,
            ["9 more machines are needed, but only 3 matching machines are reachable and unclaimed"]
        );
    }

    #[test]
    fn a_cluster_without_its_status_gets_the_machines_with_its_mark() {
        let mut machines = machines();
        for (name, cluster) in [("cp1", "other"), ("cp3", "prod"), ("w4", "prod")] {
            let status = &mut machines.get_mut(name).unwrap().status;
            (status.has_configuration, status.installed_for) = (true, Some(cluster.to_owned()));
        }
        let claim = &assign_machines(&[&cluster("prod", 1, 1)], &machines, &BTreeSet::new())["prod"];
        assert_eq!(claim.machines().collect::<Vec<_>>(), ["cp3", "w4"]);
    }

    #[test]
    fn half_a_control_plane_is_not_begun() {
        let claim = &assign_machines(&[&cluster("prod", 5, 0)], &machines(), &BTreeSet::new())["prod"];
        assert_eq!(claim.control_planes.machines, [""; 0]);
        assert_eq!(claim.control_planes.lacks.len(), 1);
    }

    #[test]
    fn machines_that_do_not_answer_are_not_chosen_and_chosen_ones_stay() {
        let mut machines = machines();
        machines.insert("cp1".to_owned(), machine("cp", false));
        let mut prod = cluster("prod", 1, 0);
        let claim = &assign_machines(&[&prod], &machines, &BTreeSet::new())["prod"];
        assert_eq!(claim.control_planes.machines, ["cp2"]);
        settle(&mut prod, claim);
        machines.insert("cp2".to_owned(), machine("cp", false));
        assert_eq!(
            assign_machines(&[&prod], &machines, &BTreeSet::new())["prod"].control_planes.machines,
            ["cp2"]
        );
    }

    #[test]
    fn what_a_cluster_has_stays_until_its_replacement_is_there() {
        let mut prod = cluster("prod", 1, 0);
        prod.spec.control_plane.machines = ["cp1", "cp2", "cp9"].map(str::to_owned).to_vec();
        let had = ["cp1", "cp2", "cp3"].map(str::to_owned).to_vec();
        prod.status.selected_control_plane_machines.clone_from(&had);
        let busy = BTreeSet::from(["cp1".to_owned()]);
        assert_eq!(
            assign_machines(&[&prod], &machines(), &busy)["prod"].control_planes.machines,
            had,
            "cp9 is missing"
        );
        prod.spec.control_plane.machines = had.clone();
        assert_eq!(
            assign_machines(&[&prod], &BTreeMap::new(), &busy)["prod"].control_planes.machines,
            had,
            "no Machine is left"
        );
        let mut paused = cluster("prod", 1, 0);
        paused.spec.paused = true;
        paused.status.selected_control_plane_machines.clone_from(&had);
        assert_eq!(
            assign_machines(&[&paused], &machines(), &BTreeSet::new())["prod"].control_planes.machines,
            had
        );
    }

    #[test]
    fn a_machine_that_has_not_left_yet_is_taken_again_before_others() {
        let mut machines = machines();
        let cp3 = machines.get_mut("cp3").unwrap();
        (cp3.status.has_configuration, cp3.status.claimed_by) = (true, Some("prod".to_owned()));
        let mut prod = cluster("prod", 2, 0);
        prod.status.selected_control_plane_machines = vec!["cp1".to_owned()];
        assert_eq!(
            assign_machines(&[&prod], &machines, &BTreeSet::new())["prod"].control_planes.machines,
            ["cp1", "cp3"]
        );
    }

    #[test]
    fn a_machine_that_has_not_left_yet_goes_to_no_other_cluster() {
        let mut machines = machines();
        machines.get_mut("cp1").unwrap().status.claimed_by = Some("other".to_owned());
        let mut prod = cluster("prod", 1, 0);
        prod.spec.control_plane.machines = vec!["cp1".to_owned()];
        let claim = &assign_machines(&[&prod], &machines, &BTreeSet::new())["prod"];
        assert_eq!(claim.control_planes.lacks, ["cp1 has not left the cluster other yet"]);
    }

    #[test]
    fn named_machines_have_to_be_there_and_free() {
        let mut prod = cluster("prod", 1, 0);
        prod.spec.control_plane.machines = ["cp1", "cp9"].map(str::to_owned).to_vec();
        let claim = &assign_machines(&[&prod], &machines(), &BTreeSet::new())["prod"];
        assert_eq!(claim.control_planes.machines, [""; 0]);
        assert_eq!(claim.control_planes.lacks, ["there is no Machine cp9"]);

        let mut other = cluster("other", 1, 0);
        other.status.selected_control_plane_machines = vec!["cp1".to_owned()];
        let busy = BTreeSet::from(["cp9".to_owned()]);
        let mut machines = machines();
        machines.insert("cp9".to_owned(), machine("cp", true));
        let lacks = &assign_machines(&[&prod, &other], &machines, &busy)["prod"].control_planes.lacks;
        assert_eq!(*lacks, ["cp1 belongs to the cluster other", "cp9 already has a NixosConfiguration"]);
    }
}
