//! Scripts: hooks, activation scripts and global scripts have the same keys.

use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::TEXTS;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::ignored_key;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

/// A command: a list of arguments, or a script for bash.
pub const COMMAND: Kind = Kind::Either(&[TEXTS, Kind::Text(&form::PROSE)]);

/// The events at which a hook may run.
pub const HOOK_EVENTS: &[&str] = &[
    "pre-provision",
    "post-provision",
    "pre-join",
    "post-join",
    "pre-drain",
    "post-drain",
    "pre-update",
    "post-update",
    "post-delete",
    "on-error",
    "phase",
];

/// The keys of a script.
pub const SCRIPT: &[Key] = &[
    key("name", Kind::Text(&form::PLAIN), "The name of the script, which other scripts can list in `deps`."),
    key("when", Kind::Words(HOOK_EVENTS, &[]), "When the script runs."),
    key("phase", Kind::Text(&form::PLAIN), "The phase of the script, for `when: phase`."),
    key(
        "scope",
        Kind::Words(&["cluster", "node"], &[]),
        "Run the script once for the cluster, or once for each machine.",
    ),
    key("nodes", Kind::List(&Kind::Text(&form::TEXT)), "The machines to run the script for. By default all."),
    key_with_default(
        "where",
        Kind::Words(&["local", "node"], &[]),
        "local",
        "Run the script on this computer (`local`) or on the machine (`node`).",
    ),
    key("run", TEXTS, "The command and its arguments.").with_file(FileKind::Script),
    key("text", Kind::Text(&form::PROSE), "A bash script, instead of `run`.").with_secrets(),
    key("deps", Kind::List(&Kind::Text(&form::PLAIN)), "Scripts that must be completed first."),
    key("condition", COMMAND, "A command that must succeed for the script to run.")
        .with_file(FileKind::Script),
    key_with_default("timeout", Kind::Text(&form::DURATION), "5m", "How long the script may take."),
    key_with_default(
        "onFailure",
        Kind::Words(&["stop", "continue"], &[]),
        "stop",
        "Whether the following steps wait (`stop`) or run anyway (`continue`) if the script fails.",
    ),
    key(
        "repeat",
        Kind::Words(&["each-apply"], &[]),
        "`each-apply`: run with every apply. By default a script runs once, and again when it has changed.",
    ),
    ignored_key("supportsDryRun", Kind::Flag, "a dry run runs no scripts"),
];

/// The keys of one item of `scripts`.
pub const SCRIPT_TABLE: Kind = Kind::Table(&[SCRIPT]);

/// The list `scripts` of a cluster or member.
pub const SCRIPTS: Kind = Kind::List(&SCRIPT_TABLE);
