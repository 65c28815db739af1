//! Reads `clusters.<name>.members.<member>` into the model.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use super::FleetContext;
use crate::config::input::check;
use crate::config::input::fleet::distribution_setting::join_texts;
use crate::config::input::fleet::member::Member;
use crate::config::input::fleet::member::read_addresses;
use crate::config::input::fleet::parts;
use crate::config::input::fleet::parts::ClusterParts;
use crate::config::input::fleet::settings;
use crate::config::input::fleet::settings::Settings;
use crate::config::input::fleet::settings::SshSettings;
use crate::config::input::fleet::terraform;
use crate::config::input::get;
use crate::config::input::get::Table;
use crate::config::input::schema::cluster::MEMBER;
use crate::config::input::schema::matching::is_extension;
use crate::config::input::schema::validate::format_alternatives;
use crate::model::Action;
use crate::model::Architecture;
use crate::model::ByHand;
use crate::model::ClusterName;
use crate::model::Disks;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Parts;
use crate::model::Provisioner;
use crate::model::Role;
use crate::model::Version;
use crate::model::Vm;
use crate::model::provision;
use crate::model::provision::ROWS;
use crate::model::provision::SystemDisk;
use crate::tool::hardware;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// The actions of `nixos-rebuild`.
const ACTIONS: &[(&str, Action)] =
    &[("switch", Action::Switch), ("boot", Action::Boot), ("test", Action::Test)];

/// The values of `system`.
const ARCHITECTURES: &[(&str, Architecture)] =
    &[("x86_64-linux", Architecture::X86_64), ("aarch64-linux", Architecture::Aarch64)];

/// The members of a cluster.
#[derive(Debug)]
pub struct Members<'d> {
    /// The valid members.
    pub all: Vec<Member<'d>>,
}

/// Values that all members of a cluster share.
struct MemberBuilder<'c, 'd> {
    cx: &'c FleetContext<'d>,
    cluster: &'c check::context::CheckContext<'d>,
    name: &'c ClusterName,
    parts: ClusterParts,
    ssh: BTreeMap<Provisioner, SshSettings>,
    /// The directory with hardware configurations in the project, for each provisioner that has one.
    hardware: BTreeMap<Provisioner, String>,
    provisioner: Option<Provisioner>,
    /// How nixos-rebuild activates a system.
    action: Action,
    /// The requirements for machines that the user installs.
    by_hand: ByHand,
    /// A cache of the digests of machines that override nothing, keyed by template settings and role.
    shared: BTreeMap<(usize, Role), Arc<Parts>>,
}

impl<'d> Members<'d> {
    /// Builds the machines of a cluster.
    pub fn build(
        cx: &FleetContext<'d>,
        cluster: &check::context::CheckContext<'d>,
        name: &ClusterName,
        version: &Version,
        report: &mut Report,
    ) -> Self {
        let version = version.to_string();
        let parts = ClusterParts::collect(cx.document, cluster.tree, cluster.distribution, &version);
        let configured =
            |row: &provision::ProvisionerRow, key| cx.document.get_path(&["provisioning", row.name, key]);
        let ssh = ROWS.iter().map(|row| (row.provisioner, SshSettings::read(configured(row, "ssh"))));
        let hardware = ROWS.iter().filter_map(|row| {
            let configured = configured(row, "hardwareConfig");
            let directory = hardware::resolve_directory(
                configured.and_then(Tree::as_bool),
                configured.and_then(Tree::text).as_deref(),
            );
            directory.map(|directory| (row.provisioner, directory))
        });
        let is_off = |key| !Table::for_provisioner(cx.document, Provisioner::Manual).flag(key);
        let mut common = MemberBuilder {
            cx,
            cluster,
            name,
            parts,
            ssh: ssh.collect(),
            hardware: hardware.collect(),
            provisioner: default_provisioner(cx.document, cluster.tree),
            action: Table::for_provisioner(cx.document, Provisioner::NixosRebuild).word("action", ACTIONS),
            by_hand: ByHand {
                release: get::text(cx.document, &["provisioning", "manual", "expectedNixosVersion"]),
                may_be_silent: is_off("waitForSsh"),
                may_be_foreign: is_off("validateNixos"),
            },
            shared: BTreeMap::new(),
        };
        let mut built = Self { all: Vec::new() };
        let members = cluster.tree.get("members").map(Tree::entries).unwrap_or_default();
        let above = cluster.path.key("members");
        for entry in members {
            // A value that is not a map has already been reported as an error.
            if is_extension(&entry.key) || !matches!(entry.tree.value, Value::Map(_)) {
                continue;
            }
            let path = above.key(&entry.key);
            if let Some(member) = common.build_member(entry, &path, report) {
                built.all.push(member);
            }
        }
        built
    }
}

/// The template of a member, and the templates that it extends. The list ends at a cycle, which has already been reported.
fn list_templates(document: &Tree, member: &Tree) -> Vec<String> {
    let mut names = Vec::new();
    let mut next = get::text(member, &["node"]).or_else(|| get::text(member, &["node", "extends"]));
    while let Some(name) = next.filter(|name| names.len() < TEMPLATES_MAX && !names.contains(name)) {
        next = get::text(document, &["nodes", &name, "extends"]);
        names.push(name);
    }
    names
}

/// Limits the work for each member if a generated document has a very long chain of templates.
const TEMPLATES_MAX: usize = 32;

/// The provisioner of a cluster or member.
fn read_provisioner(tree: &Tree) -> Option<Provisioner> {
    Provisioner::from_name(&get::text(tree, &["provisioner"])?)
}

/// The cluster's provisioner, else the only configured provisioner, else Lima for a cluster in Lima's network, else nixos-anywhere.
fn default_provisioner(document: &Tree, cluster: &Tree) -> Option<Provisioner> {
    if let Some(kind) = read_provisioner(cluster) {
        return Some(kind);
    }
    let configured = document.get("provisioning").map(Tree::entries).unwrap_or_default();
    let mut kinds = configured.iter().filter_map(|entry| Provisioner::from_name(&entry.key));
    let Some(first) = kinds.next() else { return Some(Provisioner::NixosAnywhere) };
    if kinds.next().is_none() {
        return Some(first);
    }
    if document.get_path(&["provisioning", "lima"]).is_some() && is_made_for_lima(document, cluster) {
        return Some(Provisioner::Lima);
    }
    let anywhere = configured.iter().any(|entry| &*entry.key == "nixos-anywhere");
    anywhere.then_some(Provisioner::NixosAnywhere)
}

/// Whether all members have Lima's disk in their template, and an address in Lima's networks. In nix8s 0.6, nothing else marks such a cluster.
fn is_made_for_lima(document: &Tree, cluster: &Tree) -> bool {
    let is_virtual = |template: String| {
        get::text(document, &["nodes", &template, "install", "disks", "main"]).as_deref() == Some("/dev/vda")
    };
    let is_inside = |ip: String| {
        ["192.168.104.", "192.168.105.", "192.168.106."].iter().any(|prefix| ip.starts_with(prefix))
    };
    let members = cluster.get("members").map(Tree::entries).unwrap_or_default();
    members.iter().filter(|member| !is_extension(&member.key) && member.tree.value != Value::Null).all(
        |member| {
            get::text(&member.tree, &["ip"]).is_some_and(is_inside)
                && get::text(&member.tree, &["node"]).is_some_and(is_virtual)
        },
    )
}

/// Adds the provisioner's default system disk to settings that name no disk.
fn add_default_disk(settings: Arc<Settings>, provisioner: Provisioner) -> Arc<Settings> {
    let SystemDisk::Usual(disk) = provisioner.row().disk else { return settings };
    if settings.disks.main.is_some() || !settings.install || settings.tree.get("disko").is_some() {
        return settings;
    }
    let disks = Disks { main: Some(disk.to_owned()), ..Disks::clone(&settings.disks) };
    Arc::new(Settings { disks: Arc::new(disks), ..Settings::clone(&settings) })
}

impl<'d> MemberBuilder<'_, 'd> {
    fn build_member(&mut self, entry: &'d Entry, path: &Path<'_>, report: &mut Report) -> Option<Member<'d>> {
        let settings = self.resolve_settings(&entry.tree, path, report);
        let role = read_role(entry, settings.as_deref(), path, report);
        let provisioner = self.resolve_provisioner(entry, path, report);
        let name = self.resolve_name(entry, path, report);
        let ip = read_ip(entry, provisioner, path, report);
        // Without a provisioner the fleet is invalid, but the other checks need a provisioner. `Manual` has the fewest requirements.
        let provisioner = provisioner.unwrap_or(Provisioner::Manual);
        let (settings, role, name) = (settings?, role?, name?);
        let settings = add_default_disk(settings, provisioner);
        let static_ip = entry.tree.get("ip").filter(|_| settings.has_static_address).and_then(join_texts);
        let parts = self.digest_parts(&settings, role, static_ip.as_deref());
        let none = SshSettings::default();
        let vm = terraform::read_vm_settings(self.cx.document, provisioner, &settings.tree);
        let vm =
            vm.map(|vm| Arc::new(Vm { settings: vm, ip, host: settings.ssh.named_host(), ..Vm::default() }));
        let hardware = self.hardware.get(&provisioner).map(|directory| format!("{directory}/{name}.nix"));
        let public_ip = get::parsed(&settings.tree, &["network", "publicIp"]);
        let machine = Machine {
            member: entry.key.parse().ok()?,
            templates: list_templates(self.cx.document, &entry.tree),
            name,
            role,
            ip,
            public_ip,
            architecture: get::word(&settings.tree, &["system"], ARCHITECTURES).unwrap_or_default(),
            provisioner,
            skip: Table::new(Some(&entry.tree), &MEMBER).flag("skip"),
            ssh: settings
                .ssh
                .resolve_with_defaults(self.ssh.get(&provisioner).unwrap_or(&none), public_ip.or(ip)),
            mac: settings.mac.filter(|mac| self.cx.macs.get(mac).is_none_or(|uses| uses.all < 2)),
            node: Arc::clone(&settings.node),
            disks: Arc::clone(&settings.disks),
            install: settings.install,
            by_hand: if provisioner == Provisioner::Manual {
                self.by_hand.clone()
            } else {
                ByHand::default()
            },
            hardware,
            requirements: Arc::clone(&settings.requirements),
            disk_key: settings.disk_key.clone(),
            encryption: settings.encryption.clone(),
            power: settings.power.clone(),
            parts,
            action: if provisioner == Provisioner::NixosRebuild { self.action } else { Action::Switch },
            vm,
        };
        let member = Member { entry, machine, settings };
        check::machine::check_machine(self.cluster, &member, path, report);
        check::login::check_login([self.cx.document, self.cluster.tree], &member, path, report);
        Some(member)
    }

    /// The settings of a member. `None` if the member's template does not exist, because it is then unknown which other settings
    /// are missing.
    fn resolve_settings(&self, member: &Tree, path: &Path<'_>, report: &mut Report) -> Option<Arc<Settings>> {
        let template = member.get("node").and_then(Tree::text).and_then(|name| self.cx.settings.get(&*name));
        let tree = self.cx.templates.resolve_member(member, path, report);
        match (tree, template) {
            (Some(tree), Some(template)) if Arc::ptr_eq(&tree, &template.tree) => Some(Arc::clone(template)),
            (Some(tree), template) => {
                Some(Arc::new(Settings::read(&tree).share_with_template(template.map(|t| &**t))))
            }
            (None, _) => None,
        }
    }

    fn digest_parts(&mut self, settings: &Arc<Settings>, role: Role, address: Option<&str>) -> Arc<Parts> {
        let is_shared = address.is_none() && Arc::strong_count(settings) > 1;
        let key = (Arc::as_ptr(settings).addr(), role);
        if let Some(known) = self.shared.get(&key).filter(|_| is_shared) {
            return Arc::clone(known);
        }
        let parts = Arc::new(parts::digest_settings(settings, &self.parts, role, address));
        if is_shared {
            self.shared.insert(key, Arc::clone(&parts));
        }
        parts
    }

    fn resolve_provisioner(
        &self,
        entry: &Entry,
        path: &Path<'_>,
        report: &mut Report,
    ) -> Option<Provisioner> {
        if entry.tree.get("provisioner").is_some() {
            return read_provisioner(&entry.tree);
        }
        if self.provisioner.is_none() && self.cluster.tree.get("provisioner").is_none() {
            let configured = self.cx.document.get("provisioning").map(Tree::entries).unwrap_or_default();
            let configured: Vec<&str> = configured.iter().map(|entry| &*entry.key).collect();
            let message = format!(
                "the provisioners {} are configured, but this machine does not choose one",
                configured.join(" and ")
            );
            let help = Some("set provisioner on the member or its cluster".to_owned());
            let tables = [*path, *self.cluster.path, Path::Root.key("provisioning")];
            let span = entry.key_span;
            report
                .add_missing_key(&tables, Problem { code: code::NO_PROVISIONER, span, path, message, help });
        }
        self.provisioner
    }

    fn resolve_name(&self, entry: &Entry, path: &Path<'_>, report: &mut Report) -> Option<MachineName> {
        if entry.tree.get("name").is_some() {
            return get::parsed(&entry.tree, &["name"]);
        }
        let name = format!("{}-{}", self.name, entry.key);
        if name.len() > 63 && entry.key.parse::<MachineName>().is_ok() {
            let message =
                format!("the machine name {name} has {} characters; a host name has at most 63", name.len());
            let help = Some("set a shorter `name` on the member".to_owned());
            report.add_error(Problem { code: code::NAME, span: entry.key_span, path, message, help });
        }
        name.parse().ok()
    }
}

fn read_role(
    entry: &Entry,
    settings: Option<&Settings>,
    path: &Path<'_>,
    report: &mut Report,
) -> Option<Role> {
    let own = entry.tree.get("role");
    if own.is_some() {
        return settings::read_role(&entry.tree);
    }
    let settings = settings?;
    let role = settings.role;
    if role.is_none() && settings.tree.get("role").is_none() {
        let message = "has no role, and does not inherit a role from a template".to_owned();
        let help = Some("set role: control-plane, worker or none".to_owned());
        let template = entry.tree.get("node").and_then(Tree::text).unwrap_or_default();
        let above = Path::Root.key("nodes");
        let (tables, span) = ([*path, above.key(&template)], entry.key_span);
        report.add_missing_key(&tables, Problem { code: code::NO_ROLE, span, path, message, help });
    }
    role
}

fn read_ip(
    entry: &Entry,
    provisioner: Option<Provisioner>,
    path: &Path<'_>,
    report: &mut Report,
) -> Option<IpAddr> {
    let assigns = provisioner.is_none_or(|kind| kind.row().learns_address);
    let Some(written) = entry.tree.get("ip") else {
        if !assigns {
            let message = "has no ip".to_owned();
            let help = Some("set ip to the machine's address in the cluster's network".to_owned());
            let span = entry.key_span;
            report.add_missing_key(&[*path], Problem { code: code::NO_IP, span, path, message, help });
        }
        return None;
    };
    if !assigns && written.text().as_deref() == Some("auto") {
        let able: Vec<&str> =
            ROWS.iter().rev().filter(|row| row.learns_address).map(|row| row.name).collect();
        let message =
            format!("ip: auto needs a provisioner that discovers addresses: {}", format_alternatives(&able));
        report.add_error(Problem {
            code: code::NO_IP,
            span: written.span,
            path: &path.key("ip"),
            message,
            help: None,
        });
    }
    let all: Vec<IpAddr> = read_addresses(&entry.tree).collect();
    // If the two addresses are written as one string, the error has already been reported.
    if let [first, second] = all.as_slice()
        && first.is_ipv4() == second.is_ipv4()
        && !written.items().is_empty()
    {
        let message =
            "has two addresses of the same IP version, but a node can have only one IPv4 and one IPv6 address".to_owned();
        let help = Some(
            "keep the address in the cluster's network; configure a second interface under network.interfaces"
                .to_owned(),
        );
        report.add_error(Problem {
            code: code::NO_IP,
            span: written.span,
            path: &path.key("ip"),
            message,
            help,
        });
    }
    all.first().copied()
}
