//! The description of a known error message of an external program. Each program's list is in that program's file.

use crate::state::effect::FailureClass;

/// A known error message of a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorMessage {
    /// A part of the message.
    pub says: &'static str,
    /// Whether a retry can help.
    pub class: FailureClass,
    /// What to try.
    pub hint: &'static str,
}

/// A message after which a retry may succeed.
pub(super) const fn transient(says: &'static str, hint: &'static str) -> ErrorMessage {
    ErrorMessage { says, class: FailureClass::Transient, hint }
}

/// A message after which a retry fails until the user changes something.
pub(super) const fn permanent(says: &'static str, hint: &'static str) -> ErrorMessage {
    ErrorMessage { says, class: FailureClass::Permanent, hint }
}
