//! Checks that nix8s can log in to an installed machine and become root. `nix/nixos/users.nix` refuses the same settings.

use super::super::fleet::member::Member;
use super::super::get;
use crate::model::Sudo;
use crate::model::setting::form;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks the SSH user of a machine.
pub fn check_login(
    [document, cluster]: [&Tree; 2],
    member: &Member<'_>,
    path: &Path<'_>,
    report: &mut Report,
) {
    let (ssh, settings) = (&member.machine.ssh, &*member.settings.tree);
    let owner = member.find_owner(path, &["ssh"]);
    let above = owner.as_path();
    let above = above.key("ssh");
    let kind = ["provisioning", member.machine.provisioner.as_str(), "ssh"];
    let shared = document.get_path(&kind);
    let place = |key: &str| {
        let own = settings.get_path(&["ssh", key]).or_else(|| shared.and_then(|ssh| ssh.get(key)));
        own.map_or(member.entry.key_span, |tree| tree.span)
    };
    let mut say = |key: &str, message: String, help: String| {
        let (span, path) = (place(key), &above.key(key));
        report.add_error(Problem { code: code::LOCKED_OUT, span, path, message, help: Some(help) });
    };
    let user = &ssh.user;
    if user == "root" {
        let login = get::text(settings, &["ssh", "rootLogin"]);
        let login = login.or_else(|| shared.and_then(|ssh| get::text(ssh, &["rootLogin"])));
        if login.as_deref() == Some("no") {
            let message = "root login is disabled, but nix8s logs in to this machine as root".to_owned();
            say(
                "rootLogin",
                message,
                "set ssh.user to another user with sudo, or remove rootLogin".to_owned(),
            );
        }
        return;
    }
    // An invalid name has already been reported.
    if (form::USER.check)(user).is_err() {
        return;
    }
    let configured = document.get_path(&["users", user]);
    let is = |word: &str| configured.and_then(|user| get::text(user, &["sudo"])).as_deref() == Some(word);
    if ssh.sudo == Sudo::None && !is("passwordless") && !is("password") {
        let message = format!("{user} cannot become root, so nix8s could not manage the machine");
        say("user", message, "set ssh.sudo: passwordless, or password".to_owned());
    }
    // NixOS options can set a password too.
    let is_known = configured.is_some_and(|user| user.get("hashedPasswordFile").is_some())
        || settings.get_path(&["nixos", "users"]).is_some()
        || cluster.get("systemsFrom").is_some()
        || settings.get("nixosModules").is_some();
    if ssh.sudo == Sudo::Password && !is("passwordless") && !is_known {
        let message = format!("{user} has no password, but sudo would ask for a password");
        say("sudo", message, format!("set users.{user}.hashedPasswordFile, or ssh.sudo: passwordless"));
    }
}
