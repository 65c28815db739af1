//! Whether a machine has a Node. This fact has three values, and no conversion to `Option`, which would merge two of them (rule 1).

use super::Known;
use super::ObservedApi;
use super::ObservedNode;
use crate::model::MachineName;

/// What the API server says about a machine's Node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState<'a> {
    /// The API server did not answer, so the machine may be a working member.
    Unknown,
    /// The API server answered, and has no such Node.
    Absent,
    /// The Node exists.
    Present(&'a ObservedNode),
}

impl<'a> NodeState<'a> {
    /// Looks up the Node of a machine.
    pub fn look_up(api: &'a Known<ObservedApi>, name: &MachineName) -> Self {
        match api {
            Known::Unknown => Self::Unknown,
            Known::Known(api) => api.nodes.get(name).map_or(Self::Absent, Self::Present),
        }
    }

    /// Whether the Node was observed with this property. `false` proves nothing, so it must never permit an interruption, a removal
    /// or an erasure: such decisions match on all three values.
    pub fn is_seen_as(self, property: impl FnOnce(&'a ObservedNode) -> bool) -> bool {
        match self {
            Self::Present(node) => property(node),
            Self::Unknown | Self::Absent => false,
        }
    }

    /// Whether the Node was observed. As with [`Self::is_seen_as`], `false` proves nothing.
    pub fn is_seen(self) -> bool {
        matches!(self, Self::Present(_))
    }
}
