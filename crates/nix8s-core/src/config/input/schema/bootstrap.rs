//! `bootstrap`: phases, activation scripts and users' own reconcilers.

use super::script::COMMAND;
use super::script::SCRIPT_TABLE;
use crate::model::setting::Kind;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

const SCRIPTS: Kind = Kind::Named(&form::PLAIN, &SCRIPT_TABLE);

/// The keys of `bootstrap`: phases, and the user's own reconcilers.
pub const BOOTSTRAP: Kind = Kind::Table(&[&[
    key(
        "phases",
        Kind::Named(&form::PLAIN, &PHASE),
        "Phases, by name. The phases run in the order of their `order` values, and each phase waits for the previous phase.",
    ),
    key("activationScripts", SCRIPTS, "Scripts that run after all phases, by name."),
    key(
        "reconcilers",
        Kind::Named(&form::PLAIN, &RECONCILER),
        "Your own programs that run alongside nix8s, by name.",
    ),
]]);

const PHASE: Kind = Kind::Table(&[&[
    key("order", Kind::Int(0, 100_000), "The position of the phase. The built-in phases keep their order."),
    key("condition", COMMAND, "A command that must succeed for the phase's scripts to run.")
        .with_file(FileKind::Script),
    key("activationScripts", SCRIPTS, "Scripts of the phase, by name."),
]]);

/// The keys of one of the user's reconcilers, at `bootstrap.reconcilers.*`.
pub const RECONCILER: Kind = Kind::Table(&[&[
    key_with_default("enable", Kind::Flag, "true", "Run this program."),
    key(
        "after",
        Kind::List(&Kind::Text(&form::PLAIN)),
        "Custom or built-in reconcilers that must finish once before this program starts.",
    ),
    key("run", crate::model::setting::TEXTS, "The command and its arguments.").with_file(FileKind::Script),
    key(
        "interval",
        Kind::Text(&form::DURATION),
        "How often the program is started. Without `interval` and `watchPaths`, the program runs until `nix8s run` exits.",
    ),
    key(
        "daemon",
        Kind::Flag,
        "Keep the program running, and only pass `interval` to it in `RECONCILE_INTERVAL`.",
    ),
    key(
        "watchPaths",
        Kind::List(&Kind::Text(&form::FILE)),
        "Files and directories; the program starts when one of them changes. A path may begin with `$STATE_DIR`.",
    ),
]]);
