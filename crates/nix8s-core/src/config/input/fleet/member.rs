//! A member of a cluster: its entry in the document, together with the machine that was built from it.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

use super::distribution_setting::join_texts;
use super::settings::Settings;
use crate::model::Machine;
use crate::value::syntax::report::Path;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

/// A member and the machine built from it.
#[derive(Debug)]
pub struct Member<'d> {
    /// Its entry in the document.
    pub entry: &'d Entry,
    /// The machine.
    pub machine: Machine,
    /// The member's settings. Most members share the settings of their template.
    pub settings: Arc<Settings>,
}

/// The path of the templates.
const TEMPLATES: Path<'static> = Path::Key(&Path::Root, "nodes");

/// The place that a setting of a machine comes from.
#[derive(Debug)]
pub enum Owner<'p> {
    /// The member.
    Member(&'p Path<'p>),
    /// The member's template with this name, or a template that it extends.
    Template(Cow<'p, str>),
}

impl Owner<'_> {
    /// The path of the member or template.
    pub fn as_path(&self) -> Path<'_> {
        match self {
            Self::Member(path) => **path,
            Self::Template(name) => Path::Key(&TEMPLATES, name),
        }
    }
}

impl<'d> Member<'d> {
    /// The source of the settings under these keys: the member if it sets one of them, otherwise its template.
    pub fn find_owner<'p>(&self, path: &'p Path<'p>, keys: &[&str]) -> Owner<'p>
    where
        'd: 'p,
    {
        let own: &'d Tree = &self.entry.tree;
        match own.get("node").and_then(Tree::text) {
            Some(template) if keys.iter().all(|key| own.get(key).is_none()) => Owner::Template(template),
            _ => Owner::Member(path),
        }
    }
}

/// The addresses of a member: one, or one IPv4 and one IPv6 address.
pub fn read_addresses(member: &Tree) -> impl Iterator<Item = IpAddr> + use<> {
    let written = member.get("ip").and_then(join_texts).unwrap_or_default();
    let parsed: Vec<IpAddr> = written.split(',').filter_map(|ip| ip.trim().parse().ok()).collect();
    parsed.into_iter()
}
