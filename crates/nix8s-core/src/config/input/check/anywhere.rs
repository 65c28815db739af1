//! Checks `provisioning.nixos-anywhere`: the phases must install a system, and flags must not override those of nix8s.

use super::super::get;
use crate::tool::nixos_anywhere::Flag;
use crate::tool::nixos_anywhere::classify_flag;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::report::quote_for_message;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Checks the phases and the extra flags of nixos-anywhere.
pub fn check_anywhere_settings(document: &Tree, report: &mut Report) {
    let Some(anywhere) = document.get_path(&["provisioning", "nixos-anywhere"]) else { return };
    let root = Path::Root;
    let path = root.key("provisioning");
    let path = path.key("nixos-anywhere");
    check_phases(anywhere, &path, report);
    check_extra_flags(anywhere, &path, report);
}

fn check_phases(anywhere: &Tree, path: &Path<'_>, report: &mut Report) {
    let Some(tree) = anywhere.get("phases").filter(|tree| !tree.items().is_empty()) else { return };
    let named = get::texts(anywhere, &["phases"]);
    let has = |phase: &str| named.iter().any(|name| name == phase);
    let mut wrong = |span: Span, key: &str, message: &str, help: &str| {
        let (message, help) = (message.to_owned(), Some(help.to_owned()));
        report.add_error(Problem { code: code::PHASES, span, path: &path.key(key), message, help });
    };
    if !has("install") {
        let help = "add install, or remove phases to run all four phases";
        wrong(tree.span, "phases", "the phase `install` is missing, so nothing would be installed", help);
    } else if has("kexec") && !has("disko") {
        let message = "after kexec, no disk is mounted to install the system on";
        let help = "add disko, or leave kexec out and mount the disks at /mnt in an installer yourself";
        wrong(tree.span, "phases", message, help);
    }
    let Some(kexec) = anywhere.get("kexec").filter(|kexec| kexec.value != Value::Null) else { return };
    match (kexec.as_bool(), has("kexec")) {
        (Some(false), true) => {
            wrong(
                kexec.span,
                "kexec",
                "is false, but phases contains kexec",
                "remove this key, or remove kexec from phases",
            );
        }
        (Some(true) | None, false) => {
            let message = "phases does not contain kexec, so nothing is booted";
            wrong(kexec.span, "kexec", message, "add kexec to phases, or remove this key");
        }
        (Some(true) | None, true) | (Some(false), false) => {}
    }
}

/// Checks flags and the number of their arguments. Unknown flags are refused, because an unknown flag could select another
/// machine.
fn check_extra_flags(anywhere: &Tree, path: &Path<'_>, report: &mut Report) {
    let Some(tree) = anywhere.get("extraFlags") else { return };
    let path = path.key("extraFlags");
    let mut items = tree.items().iter().enumerate();
    while let Some((index, item)) = items.next() {
        let Some(text) = item.text() else { continue };
        let (message, help) = match classify_flag(&text) {
            Flag::Takes(arguments) => {
                let given = items.by_ref().take(arguments).count();
                if given == arguments {
                    continue;
                }
                let message = format!("{} needs {arguments} more argument(s)", quote_for_message(&text));
                (message, "write each argument as a separate item".to_owned())
            }
            Flag::Managed(instead) => {
                (format!("{} is set by nix8s", quote_for_message(&text)), instead.to_owned())
            }
            Flag::Unknown => (
                format!("{} is not a known nixos-anywhere flag", quote_for_message(&text)),
                "write the flag and each of its arguments as separate items".to_owned(),
            ),
        };
        let problem =
            Problem { code: code::FLAG, span: item.span, path: &path.item(index), message, help: Some(help) };
        report.add_error(problem);
    }
}
