//! Interprets the errors of API servers.

/// Parts of the error messages for immutable fields of existing objects.
const IMMUTABLE: &[&str] = &[
    " is immutable",
    "may not change these fields",
    // The API server has filled in settings of the former strategy, which no owner can remove.
    "may not be specified when strategy `type` is 'Recreate'",
    "may not be changed",
    "may not change once set",
    "cannot change roleRef",
    "Forbidden: updates to statefulset spec for fields other than",
    "Forbidden: updates to parameters are forbidden",
];

/// Whether an object was refused because a field of the existing one cannot change: it could be replaced.
pub fn is_immutable(message: &str) -> bool {
    IMMUTABLE.iter().any(|words| message.contains(words))
}

/// Parts of the error messages for API servers, or webhooks that they ask, that cannot answer now.
const PASSING: &[&str] = &[
    "failed calling webhook",
    "etcdserver: ",
    "too many requests",
    "Too many requests",
    "currently unable to handle the request",
    "Timeout: ",
];

/// Whether an object was refused for a transient reason.
pub fn is_transient(message: &str) -> bool {
    PASSING.iter().any(|words| message.contains(words))
}

/// Whether it is unknown what applying an object would change, because a webhook with side effects refuses dry runs.
pub fn is_untried(message: &str) -> bool {
    message.contains("does not support dry run")
}
