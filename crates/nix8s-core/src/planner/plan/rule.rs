//! The rules that no plan may break: one list, with the place where each is enforced.

/// A rule. The numbers are those in the documentation and in reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// 1. Nothing is drained, erased, removed or initialised while a fact that matters is unknown; only
    ///    `node delete --lost NODE` asserts that a machine is gone.
    UnknownIsNotAbsent,
    /// 2. A machine that was ever provisioned is never erased again without an approval that names it, and
    ///    only if the hardware is the same.
    NeverErasedTwice,
    /// 3. A cluster is initialised once: by the elected first server, after every control plane was
    ///    observed and none has a datastore.
    InitialisedOnce,
    /// 4. etcd keeps its majority: one control plane at a time, and only if the other healthy ones are a
    ///    majority. With one or two voters an interruption means an outage of the API and needs approval.
    EtcdQuorum,
    /// 5. At most `maxUnavailable` workers are down at once, including those that are down already.
    MaxUnavailable,
    /// 6. Build and copy come before cordon and drain.
    CopyBeforeDrain,
    /// 7. A rollout stops when more machines fail their health checks than `failureBudget` allows.
    RollHalts,
    /// 8. New versions go to control planes first, and workers are never newer; other changes go to workers
    ///    first, and to the first server last.
    Order,
    /// 9. A control plane is removed from etcd before it is deleted.
    LeaveBeforeDelete,
    /// 10. Evictions respect PodDisruptionBudgets.
    Budgets,
    /// 11. One planner for each cluster.
    OnePlanner,
    /// 12. A switch that cuts nix8s off or fails its health checks rolls back automatically.
    SafeSwitch,
    /// 13. Join tokens and certificate keys are created when needed and stored nowhere.
    NoStoredTokens,
    /// 14. nix8s uncordons only nodes that it cordoned itself.
    CordonOwner,
    /// 15. A disk is erased only after the machine has confirmed, immediately before, that it is the
    ///     planned one.
    DiskConfirmed,
    /// 16. A system that failed its health checks is not rolled out again automatically.
    #[serde(rename = "bad-systems")]
    FailedSystems,
    /// 17. If more machines than `maxAffected` are affected, or a role changes, the user has to approve it
    ///     by name.
    BlastRadius,
    /// 18. A machine is interrupted or removed only if every replicated volume with an up-to-date copy there has
    ///     another one on a machine that stays.
    VolumeCopies,
    /// 19. A machine is erased, or leaves its cluster to be erased, only if the new system fits its hardware.
    SystemFits,
    /// 20. A cluster restarts on one control plane only after every other member has been stopped or declared lost.
    OneCluster,
    /// 21. etcd data is set aside only after its replacement is known to work.
    ReplacementWorks,
    /// 22. A certificate authority, key or token is withdrawn only after every machine has its replacement.
    TrustIsKept,
    /// 23. A machine is erased only after it has left the cluster, and etcd data is deleted only after its member has left etcd.
    MembersAreNotErased,
}

/// Where a rule is enforced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EnforcedBy {
    /// By [`super::list_violations()`] on every plan, in release builds too.
    Plan,
    /// By the executor.
    Executor,
    /// On the machine itself.
    Machine,
}

/// An entry of [`RULES`].
#[derive(Debug)]
pub struct RuleRow {
    /// The rule that this row describes.
    pub rule: Rule,
    /// The rule's number in the documentation.
    pub number: u8,
    /// The rule's name in reports.
    pub name: &'static str,
    /// Where the rule is enforced.
    pub held: &'static [EnforcedBy],
}

macro_rules! rows {
    ($($number:literal $rule:ident $name:literal [$($held:ident),+];)+) => {
        &[$(RuleRow { rule: Rule::$rule, number: $number, name: $name, held: &[$(EnforcedBy::$held),+] }),+]
    };
}

/// Every rule, in order.
pub const RULES: &[RuleRow] = rows! {
    1 UnknownIsNotAbsent "unknown is not absent" [Plan];
    2 NeverErasedTwice "never erased twice" [Plan, Machine];
    3 InitialisedOnce "initialised once" [Plan];
    4 EtcdQuorum "etcd keeps its majority" [Plan, Executor];
    5 MaxUnavailable "workers stay available" [Plan];
    6 CopyBeforeDrain "copied before drained" [Plan];
    7 RollHalts "a rollout stops" [Plan];
    8 Order "order of updates" [Plan];
    9 LeaveBeforeDelete "etcd is left before the node goes" [Plan];
    10 Budgets "evictions respect budgets" [Executor];
    11 OnePlanner "one planner" [Executor, Machine];
    12 SafeSwitch "unconfirmed switches roll back" [Machine];
    13 NoStoredTokens "no stored tokens" [Executor];
    14 CordonOwner "your cordons stay" [Plan, Executor];
    15 DiskConfirmed "the disk is the planned one" [Machine];
    16 FailedSystems "failed systems are not retried" [Plan];
    17 BlastRadius "few machines at a time" [Plan];
    18 VolumeCopies "volumes keep a copy" [Plan, Executor];
    19 SystemFits "the system fits the hardware" [Plan, Executor];
    20 OneCluster "never two clusters" [Plan];
    21 ReplacementWorks "data stays until its replacement works" [Plan];
    22 TrustIsKept "no machine is locked out" [Plan];
    23 MembersAreNotErased "members are not erased" [Plan, Machine];
};

impl Rule {
    /// Returns `fact`, a precondition that this rule requires. Always returns true if a test has disabled the rule.
    pub(crate) fn allows(self, fact: bool) -> bool {
        !self.forbids(!fact)
    }

    /// The entry of this rule in [`RULES`].
    pub fn row(self) -> &'static RuleRow {
        RULES.iter().find(|row| row.rule == self).expect("a test walks the list")
    }
}

#[cfg(not(feature = "mutation"))]
impl Rule {
    /// Returns `fact`, a condition under which this rule forbids an action. Mutation tests disable single rules through this
    /// function, to show that the tests notice a missing rule.
    pub(crate) const fn forbids(self, fact: bool) -> bool {
        fact
    }

    /// Returns `reason`, a refusal that is based on this rule. Mutation tests can disable the rule, which drops the reason.
    pub(crate) fn refuses<T>(self, reason: Option<T>) -> Option<T> {
        reason
    }
}

#[cfg(feature = "mutation")]
pub use mutation::*;

#[cfg(feature = "mutation")]
mod mutation {
    use std::cell::Cell;

    use super::Rule;

    thread_local! {
        static DISABLED_RULE: Cell<Option<Rule>> = const { Cell::new(None) };
    }

    /// Disables one rule for planning and checking on this thread. `None` enables all rules again.
    pub fn disable_rule(rule: Option<Rule>) {
        DISABLED_RULE.set(rule);
    }

    impl Rule {
        /// Returns `fact`, a condition under which this rule forbids an action, or false if the rule is disabled on this thread.
        pub(crate) fn forbids(self, fact: bool) -> bool {
            fact && DISABLED_RULE.get() != Some(self)
        }

        /// Returns `reason`, a refusal that is based on this rule, or `None` if the rule is disabled on this thread.
        pub(crate) fn refuses<T>(self, reason: Option<T>) -> Option<T> {
            reason.filter(|_| self.forbids(true))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_numbered_as_documented() {
        for (row, number) in RULES.iter().zip(1..) {
            assert_eq!(row.number, number);
            assert_eq!(row.rule.row().number, number);
            assert_eq!(row.rule as u8 + 1, number);
        }
        assert_eq!(RULES.len(), 23);
    }
}
