//! Finds the order in which charts and manifests are applied and removed.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use crate::model::ObjectSet;
use crate::objects::ObjectAction;
use crate::objects::ObservedObjectSet;

/// The features without which volume claims and LoadBalancer Services stay pending.
const INFRASTRUCTURE: [&str; 3] = ["linstor", "helm.longhorn", "metallb"];

/// A set that has something to apply.
pub struct PendingSet<'s> {
    pub set: &'s ObjectSet,
    pub seen: &'s ObservedObjectSet,
    /// Whether the set has failed or needs the user. Other sets only wait for such a set if `order` says so.
    pub is_stuck: bool,
}

impl PendingSet<'_> {
    fn creates_any(&self, kinds: &[&str]) -> bool {
        self.seen.changes.iter().any(|change| {
            change.does == ObjectAction::Create && kinds.contains(&change.object.kind.kind.as_str())
        })
    }

    fn is_new(&self) -> bool {
        !self.seen.settled && self.seen.changes.iter().all(|change| change.does == ObjectAction::Create)
    }

    fn is_infrastructure(&self) -> bool {
        (self.is_new() && INFRASTRUCTURE.contains(&self.set.name.as_str()))
            || self.creates_any(&["StorageClass", "CSIDriver"])
    }
}

/// The sets that each set waits for. The graph has no cycles.
#[derive(Default)]
pub struct Order<'s>(BTreeMap<&'s str, BTreeSet<&'s str>>);

impl<'s> Order<'s> {
    /// Orders the sets that are applied. If two rules contradict each other, the earlier rule wins.
    pub fn for_applying(pending: &[PendingSet<'s>], network: Option<&str>) -> Self {
        let rules: [fn(&PendingSet<'_>, &PendingSet<'_>) -> bool; 3] = [
            |later, first| {
                first.is_infrastructure()
                    && !later.is_infrastructure()
                    && later.creates_any(&["PersistentVolumeClaim", "StatefulSet"])
            },
            |later, first| later.seen.providers.contains(&first.set.name),
            // Operators and hooks create claims that are not among a chart's objects.
            |later, first| {
                first.is_infrastructure()
                    && !later.is_infrastructure()
                    && later.is_new()
                    && later.set.as_chart().is_some()
            },
        ];
        let pairs = || pending.iter().flat_map(|later| pending.iter().map(move |first| (later, first)));
        let mut order = Self::default();
        for (later, first) in
            pairs().filter(|(later, first)| later.set.after.as_ref() == Some(&first.set.name))
        {
            order.add_edge(&later.set.name, &first.set.name);
        }
        for (later, first) in
            rules.iter().flat_map(|rule| pairs().filter(|(later, first)| rule(later, first)))
        {
            let is_stuck = pending
                .iter()
                .any(|other| other.is_stuck && order.depends_on(&first.set.name, &other.set.name));
            if !is_stuck && network.is_none_or(|network| !order.depends_on(network, &later.set.name)) {
                order.add_edge(&later.set.name, &first.set.name);
            }
        }
        order
    }

    /// Orders the sets that have left the configuration: an operator is removed after the resources that it cleans up.
    pub fn for_removing(leaving: &[(&'s String, &ObservedObjectSet)]) -> Self {
        let pairs = || leaving.iter().flat_map(|later| leaving.iter().map(move |first| (later, first)));
        let configured = pairs().filter(|((later, _), (_, first))| first.after.as_ref() == Some(later));
        let by_kinds = pairs().filter(|((_, later), (_, first))| {
            let mut groups =
                later.gone.iter().filter(|id| id.kind.is_crd()).filter_map(|id| id.name.split_once('.'));
            groups.any(|(_, group)| first.gone.iter().any(|id| id.kind.group() == group))
        });
        let mut order = Self::default();
        configured.chain(by_kinds).for_each(|((later, _), (first, _))| order.add_edge(later, first));
        order
    }

    /// A set that this set waits for.
    pub fn find_predecessor(&self, set: &str) -> Option<&'s str> {
        self.0.get(set)?.first().copied()
    }

    /// Whether `later` is `first`, or waits for `first` directly or indirectly.
    pub fn depends_on(&self, later: &str, first: &str) -> bool {
        let (mut open, mut visited) = (vec![later], BTreeSet::new());
        while let Some(set) = open.pop() {
            if visited.insert(set) {
                open.extend(self.0.get(set).into_iter().flatten());
            }
        }
        visited.contains(first)
    }

    fn add_edge(&mut self, later: &'s str, first: &'s str) {
        if !self.depends_on(first, later) {
            self.0.entry(later).or_default().insert(first);
        }
    }
}
