//! Checks `registries`, `proxy` and `oidc` for missing and contradicting keys.

use std::collections::BTreeMap;

use super::content::check_required_key;
use super::context::CheckContext;
use super::passed_keys::check_audit_rules;
use crate::config::input::fleet::access::has_settings;
use crate::config::input::fleet::access::list_registries;
use crate::config::input::fleet::access::read_first_mirror;
use crate::config::input::get;
use crate::value::images::split_mirror_url;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Checks the proxy, registry, OIDC and audit settings.
pub fn check_access(cx: &CheckContext<'_>, report: &mut Report) {
    let (proxy, path) = (cx.tree.get("proxy"), &cx.path.key("proxy"));
    check_required_key(proxy, "url", path, report);
    require_username_and_password(proxy, path, report);
    for key in ["issuer", "clientId"] {
        check_required_key(cx.tree.get("oidc"), key, &cx.path.key("oidc"), report);
    }
    check_audit_rules(cx.tree, cx.path, report);
    check_registries(cx, report);
}

fn require_username_and_password(settings: Option<&Tree>, path: &Path<'_>, report: &mut Report) {
    for (key, other) in [("username", "password"), ("password", "username")] {
        check_required_key(settings.filter(|settings| settings.get(key).is_some()), other, path, report);
    }
}

fn check_registries(cx: &CheckContext<'_>, report: &mut Report) {
    let above = cx.path.key("registries");
    let mut logins = BTreeMap::new();
    for entry in list_registries(cx.tree) {
        let (tree, path) = (&entry.tree, &above.key(&entry.key));
        require_username_and_password(Some(tree), path, report);
        if tree.value == Value::Null {
            let message = "has no value, so nix8s ignores the entry".to_owned();
            let help =
                Some("set a mirror or a login, or write {} for the embedded registry of k3s".to_owned());
            report.add_warning(Problem { code: code::NO_EFFECT, span: entry.key_span, path, message, help });
        }
        if !has_settings(tree) {
            continue;
        }
        let mirror = read_first_mirror(tree);
        if &*entry.key == "*" && mirror.is_none() {
            let message = "has no mirror".to_owned();
            report.add_error(Problem { code: code::MISSING, span: tree.span, path, message, help: None });
        }
        let host = mirror.as_deref().map_or(&*entry.key, |mirror| split_mirror_url(mirror).0).to_owned();
        let mistake = match &*entry.key {
            _ if host.split(':').next().is_some_and(|name| format!("{name}.").contains(".svc.")) => Some((
                "names a Service, which only pods can resolve",
                "use the address of a NodePort or an ingress",
            )),
            "index.docker.io" | "registry-1.docker.io" if mirror.is_some() => {
                Some(("does not mirror the images of docker.io", "write docker.io"))
            }
            _ => None,
        };
        if let Some((message, help)) = mistake {
            let (message, help) = (message.to_owned(), Some(help.to_owned()));
            report.add_warning(Problem { code: code::NO_EFFECT, span: entry.key_span, path, message, help });
        }
        let login = ["username", "password", "ca"].map(|key| get::text(tree, &[key]));
        let (first, first_login) = logins.entry(host.clone()).or_insert_with(|| (&entry.key, login.clone()));
        if *first_login != login {
            let message = format!(
                "has a different login or ca for {host} than {first}, but containerd supports only one login and ca per server"
            );
            let help = Some("use the same username, password and ca for both registries".to_owned());
            report.add_error(Problem { code: code::UNFIT, span: entry.key_span, path, message, help });
        }
        if mirror.is_some_and(|mirror| mirror.starts_with("http://")) && tree.get("password").is_some() {
            let message = "sends its password without encryption".to_owned();
            let help =
                Some("use an https:// address, with ca if the certificate is from a private CA".to_owned());
            report.add_warning(Problem {
                code: code::INLINE_SECRET,
                span: entry.key_span,
                path,
                message,
                help,
            });
        }
    }
}
