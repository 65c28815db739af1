//! Parses the output of `probe.sh` on a machine: os-release(5), lsblk(8), systemctl(1), etcd's JSON gateway.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde::Deserialize;

use super::equipment::parse_equipment;
use super::lsblk::BlockDevice;
use super::lsblk::BlockDevices;
use super::system::parse_system;
use crate::model::StorePath;
use crate::model::hardware::Disk;
use crate::model::hardware::Hardware;
use crate::secret::authority::Trust;
use crate::secret::authority::certificate;
use crate::secret::procedure::RECORD_FILE;
use crate::state::observed::EtcdData;
use crate::state::observed::EtcdMember;
use crate::state::observed::Os;
use crate::state::observed::Probe;
use crate::state::observed::SecretsKey;
use crate::state::observed::System;
use crate::tool::UnexpectedOutput;
use crate::tool::df;
use crate::tool::drbd;

/// The first line of the output.
pub const HEADER_LINE: &str = "nix8s facts 1";

/// `VARIANT_ID`s of installers: NixOS's own images, and that of nix8s.
const INSTALLERS: [&str; 2] = ["installer", "nix8s-installer"];

/// The output of one probe, as sections of lines.
pub(super) struct Facts<'a> {
    sections: BTreeMap<&'a str, Vec<&'a str>>,
}

/// Parses the output of `probe.sh`.
///
/// # Errors
/// If the output has an unexpected format, or is incomplete.
pub fn parse_script_output(text: &str) -> Result<Probe, UnexpectedOutput> {
    let facts = Facts::parse_sections(text)?;
    let disks = facts.parse_disks()?;
    let running = facts.parse_running_system();
    let copied =
        facts.lines("copied").filter_map(parse_store_path).chain(running.iter().map(|r| r.path.clone()));
    Ok(Probe {
        os: facts.parse_os(),
        hardware: Hardware {
            uuid: facts.lines("uuid").next().unwrap_or_default().trim().to_lowercase(),
            macs: facts.lines("macs").filter_map(|line| line.trim().parse().ok()).collect(),
            disks,
        },
        equipment: facts.has_section("architecture").then(|| Arc::new(parse_equipment(&facts.sections))),
        mark: match facts.section_text("mark") {
            Some(text) => {
                // An unreadable mark is an error, so that the machine is not treated as unmarked.
                Some(
                    serde_json::from_str(&text)
                        .map_err(|error| build_probe_error(format!("the identity mark: {error}")))?,
                )
            }
            None => None,
        },
        copied: copied.collect(),
        boots: facts.lines("boots").find_map(parse_store_path),
        boot_id: facts.section_text("boot-id").filter(|id| !id.is_empty()),
        disk_tokens: (facts
            .lines("luks")
            .map(|line| line.split_whitespace().map(str::to_owned).collect::<BTreeSet<_>>()))
        .reduce(|shared, tokens| &shared & &tokens)
        .unwrap_or_default(),
        unmounted: facts.lines("unmounted").map(str::to_owned).collect(),
        generation: facts.lines("generation").find_map(parse_generation),
        needs_reboot: facts.has_section("restart"),
        pending: facts.has_section("armed"),
        unconfirmed: facts.has_section("unconfirmed"),
        kubelet: facts.lines("kubelet").any(|state| state == "active"),
        datastore: facts.has_section("datastore"),
        sqlite: facts.has_section("sqlite"),
        serves_api: facts.lines("api").any(|status| status == "200"),
        data_lost: facts.has_section("data-lost"),
        secrets_key: facts.lines("secrets-key").find_map(parse_secrets_key),
        distribution_state: facts.has_section("distribution") || facts.has_section("datastore"),
        // An unreadable record may be the record of an unfinished procedure.
        procedure: (facts.section_text("procedure").map(|text| serde_json::from_str(&text)).transpose())
            .map_err(|error| build_probe_error(format!("{RECORD_FILE}: {error}")))?,
        membership: facts.lines("membership").next().and_then(|line| line.get(..16)).map(str::to_owned),
        fence: facts.lines("fence").find_map(super::admission::Fence::parse).map(|fence| fence.number),
        shared_record: facts.lines("shared").next().and_then(|line| line.get(..16)).map(str::to_owned),
        secret_files: facts.has_section("secret-files").then(|| facts.lines("secret-files").collect()),
        stale_units: facts.lines("stale-units").map(str::to_owned).collect(),
        role: facts.section_text("role"),
        // The lines of kubeadm are last: if it is installed, an unused k3s on the machine does not matter.
        components: facts.lines("components").filter_map(parse_component_version).last(),
        certificates_end: facts.parse_first_expiry(),
        kubelet_end: facts
            .section_text("kubelet-certificate")
            .and_then(|pem| certificate::parse_expiry(&pem)),
        authority_end: facts.section_text("authority").and_then(|pem| certificate::parse_expiry(&pem)),
        trusts_former_authority: facts
            .section_text("authority")
            .and_then(|pem| Trust::from_pem(&pem))
            .is_some_and(|trust| trust.former),
        etcd: facts.parse_etcd_members(),
        etcd_address: facts.lines("etcd-address").find_map(|line| line.trim_matches(['[', ']']).parse().ok()),
        etcd_id: facts.parse_etcd_id(),
        is_etcd_leader: facts.is_etcd_leader(),
        etcd_version: facts.parse_etcd_version(),
        etcd_data: facts.parse_etcd_data(),
        volumes: facts.section_text("volumes").map_or(Ok(Vec::new()), |text| drbd::parse_volumes(&text))?,
        clock: facts.lines("clock").find_map(|line| line.trim().parse().ok()),
        space: facts.lines("space").filter_map(df::parse_line).collect(),
        running,
    })
}

fn parse_secrets_key(line: &str) -> Option<SecretsKey> {
    let (state, digest) = line.split_once(' ')?;
    Some(SecretsKey { digest: digest.chars().take(16).collect(), is_active: state == "active" })
}

/// The number in `system-42-link`.
fn parse_generation(link: &str) -> Option<u32> {
    link.strip_prefix("system-")?.strip_suffix("-link")?.parse().ok()
}

pub(super) fn build_probe_error(why: impl Into<String>) -> UnexpectedOutput {
    UnexpectedOutput { program: "the probe of a machine", why: why.into() }
}

impl<'a> Facts<'a> {
    pub(super) fn parse_sections(text: &'a str) -> Result<Self, UnexpectedOutput> {
        let mut lines = text.lines();
        if lines.next() != Some(HEADER_LINE) {
            return Err(build_probe_error(format!("it does not begin with {HEADER_LINE:?}")));
        }
        let mut sections: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        let mut section = None;
        for line in lines {
            if let Some(name) = line.strip_prefix("= ") {
                // Only the first section with a name counts. This matters for marks: a machine has only one identity, whatever is
                // on its old disks. The exception is `unread`, which is repeated for each partition that cannot be mounted.
                section = (name == "unread" || !sections.contains_key(name)).then_some(name);
                sections.entry(name).or_default();
            } else if let (Some(name), Some(line)) = (section, line.strip_prefix(' ')) {
                sections.entry(name).or_default().push(line);
            }
        }
        if sections.contains_key("end") {
            Ok(Self { sections })
        } else {
            Err(build_probe_error("the output is truncated"))
        }
    }

    pub(super) fn has_section(&self, section: &str) -> bool {
        self.sections.contains_key(section)
    }

    pub(super) fn lines(&self, section: &str) -> impl Iterator<Item = &'a str> {
        self.sections.get(section).into_iter().flatten().copied()
    }

    pub(super) fn section_text(&self, section: &str) -> Option<String> {
        let lines = self.sections.get(section)?;
        Some(lines.join("\n"))
    }

    pub(super) fn parse_first_expiry(&self) -> Option<Timestamp> {
        let sections = self.sections.iter().filter(|(name, _)| name.starts_with("certificate-"));
        sections.filter_map(|(_, lines)| certificate::parse_expiry(&lines.join("\n"))).min()
    }

    fn parse_os(&self) -> Os {
        let value = |name: &str| {
            let line = self.lines("os-release").find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
            line.map(|value| value.trim_matches(['"', '\'']).to_owned())
        };
        let variant = value("VARIANT_ID").unwrap_or_default();
        if INSTALLERS.contains(&variant.as_str()) {
            return Os::Installer;
        }
        if value("ID").as_deref() == Some("nixos") {
            return Os::NixOs { release: value("VERSION_ID").unwrap_or_default() };
        }
        Os::Foreign(
            value("PRETTY_NAME").or_else(|| value("ID")).unwrap_or_else(|| "something unknown".to_owned()),
        )
    }

    fn parse_running_system(&self) -> Option<System> {
        Some(parse_system(
            parse_store_path(self.lines("running").next()?)?,
            &self.section_text("system").unwrap_or_default(),
        ))
    }

    fn parse_disks(&self) -> Result<Vec<Disk>, UnexpectedOutput> {
        let text = self.section_text("lsblk").unwrap_or_default();
        let devices: BlockDevices = if text.trim().is_empty() {
            BlockDevices::default()
        } else {
            serde_json::from_str(&text).map_err(|error| build_probe_error(format!("lsblk: {error}")))?
        };
        let links: Vec<(&str, &str)> = self.lines("links").filter_map(|line| line.split_once(' ')).collect();
        let unread: Vec<&str> = self.lines("unread").collect();
        let is_disk = |device: &&BlockDevice| device.kind == "disk" && device.size > 0;
        let disk = |device: &BlockDevice| {
            let of =
                links.iter().filter(|(path, _)| *path == device.path).map(|(_, link)| (*link).to_owned());
            Disk {
                paths: std::iter::once(device.path.clone()).chain(of).collect(),
                serial: [&device.serial, &device.wwn]
                    .into_iter()
                    .flatten()
                    .next()
                    .cloned()
                    .unwrap_or_default(),
                size: device.size,
                content: device.classify_content(&unread),
                details: device.read_details(),
            }
        };
        Ok(devices.blockdevices.iter().filter(is_disk).map(disk).collect())
    }

    /// Parses the size of etcd's database. The JSON is generated from protobufs, so its numbers are strings.
    pub(super) fn parse_etcd_data(&self) -> Option<EtcdData> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Status {
            db_size: String,
            db_size_in_use: String,
            #[serde(default)]
            errors: Vec<String>,
        }
        let status: Status = serde_json::from_str(&self.section_text("etcd-status")?).ok()?;
        Some(EtcdData {
            size: status.db_size.parse().ok()?,
            used: status.db_size_in_use.parse().ok()?,
            is_full: status.errors.iter().any(|error| error.contains("NOSPACE")),
        })
    }

    /// The id of the member that has answered.
    fn parse_etcd_id(&self) -> Option<String> {
        let list = self.section_text("etcd-k3s").or_else(|| self.section_text("etcd"))?;
        let list: serde_json::Value = serde_json::from_str(&list).ok()?;
        Some(format!("{:x}", list["header"]["member_id"].as_str()?.parse::<u64>().ok()?))
    }

    fn is_etcd_leader(&self) -> bool {
        let status = self.section_text("etcd-status").unwrap_or_default();
        let status: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
        status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
    }

    /// The version of the etcd on this machine.
    fn parse_etcd_version(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Says {
            etcdserver: String,
        }
        serde_json::from_str(&self.section_text("etcd-version")?).ok().map(|Says { etcdserver }| etcdserver)
    }

    pub(super) fn parse_etcd_members(&self) -> Option<Vec<EtcdMember>> {
        #[derive(Deserialize)]
        struct List {
            members: Vec<Member>,
        }
        #[derive(Deserialize)]
        struct Member {
            #[serde(rename = "ID")]
            id: String,
            #[serde(default)]
            name: String,
            #[serde(default, rename = "clientURLs")]
            clients: Vec<String>,
            /// The URLs that identify members of k0s.
            #[serde(default, rename = "peerURLs")]
            peers: Vec<String>,
            #[serde(default, rename = "isLearner")]
            learner: bool,
        }
        let k3s = self.section_text("etcd-k3s");
        let is_k3s = k3s.is_some();
        let list: List = serde_json::from_str(&k3s.or_else(|| self.section_text("etcd"))?).ok()?;
        let member = |member: Member| {
            let id = member.id.parse::<u64>().ok()?;
            let name = if is_k3s { strip_member_suffix(&member.name) } else { &member.name };
            let mut urls = member.clients.iter().chain(&member.peers);
            let healthy = urls.any(|own| self.lines("health").any(|url| url == own));
            let learner = member.learner;
            Some(EtcdMember { id: format!("{id:x}"), name: name.to_owned(), healthy, learner })
        };
        list.members.into_iter().map(member).collect()
    }
}

/// Removes the suffix from the name of an etcd member of k3s, which is the node's name followed by eight hexadecimal digits.
fn strip_member_suffix(name: &str) -> &str {
    match name.rsplit_once('-') {
        Some((node, digits)) if digits.len() == 8 && digits.bytes().all(|b| b.is_ascii_hexdigit()) => node,
        Some(_) | None => name,
    }
}

fn parse_store_path(line: &str) -> Option<StorePath> {
    let name = line.strip_prefix("/nix/store/")?;
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"+-._?=".contains(&b);
    (!name.is_empty() && name.bytes().all(plain)).then(|| StorePath::new(line))
}

/// Parses the version in `k3s version v1.34.1+k3s1 (24fc436e)`, `k0s version v1.34.1+k0s.0`, or `kube-apiserver v1.34.1`.
fn parse_component_version(line: &str) -> Option<crate::model::Version> {
    let programs = ["k3s version ", "k0s version ", "kube-apiserver "];
    let version = programs.into_iter().find_map(|program| line.strip_prefix(program))?;
    version.split_whitespace().next()?.trim_matches('"').parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Parts;
    use crate::model::hardware::DiskContent;

    fn probe(more: &str) -> Probe {
        parse_script_output(&format!("{HEADER_LINE}\n{more}= end\n")).unwrap()
    }

    /// The output of lsblk 2.38, with the requested columns.
    const DISKS: &str = r#"= lsblk
 {"blockdevices": [
  {"name":"loop0","path":"/dev/loop0","type":"loop","size":1,"serial":null,"wwn":null,"fstype":null,"pttype":null,"partlabel":null,"label":null},
  {"name":"zram0","path":"/dev/zram0","type":"disk","size":0,"serial":null,"wwn":null,"fstype":null,"pttype":null,"partlabel":null,"label":null},
  {"name":"sda","path":"/dev/sda","type":"disk","size":480103981056,"serial":"S1","wwn":"0x5","fstype":null,"pttype":"gpt","partlabel":null,"label":null,
   "children":[{"name":"sda1","path":"/dev/sda1","type":"part","size":1,"serial":null,"wwn":"0x5","fstype":"vfat","pttype":"gpt","partlabel":"nix8s-ESP","label":null}]},
  {"name":"sdb","path":"/dev/sdb","type":"disk","size":"1000","serial":null,"wwn":"0x6","fstype":null,"pttype":null,"partlabel":null,"label":null},
  {"name":"sdc","path":"/dev/sdc","type":"disk","size":1000,"serial":"S3","wwn":null,"fstype":"zfs_member","pttype":null,"partlabel":null,"label":"tank"}]}
= links
 /dev/sda /dev/disk/by-id/ata-DISK_S1
 /dev/sda1 /dev/disk/by-id/ata-DISK_S1-part1
 /dev/sda /dev/disk/by-path/pci-0
"#;

    #[test]
    fn disks_have_all_their_names_and_what_is_on_them() {
        let disks = probe(DISKS).hardware.disks;
        let summaries: Vec<_> =
            disks.iter().map(|d| (d.paths.join(" "), d.serial.as_str(), d.content.clone())).collect();
        let sda = "/dev/sda /dev/disk/by-id/ata-DISK_S1 /dev/disk/by-path/pci-0".to_owned();
        assert_eq!(
            summaries,
            [
                (sda, "S1", DiskContent::Managed),
                ("/dev/sdb".to_owned(), "0x6", DiskContent::Empty),
                ("/dev/sdc".to_owned(), "S3", DiskContent::Foreign),
            ]
        );
        assert_eq!(disks[1].size, 1000);
    }

    /// A boot partition that cannot be read may contain a mark: its disk does not count as empty.
    #[test]
    fn an_unreadable_disk_or_mark_does_not_count_as_missing() {
        let disks = probe(&format!("{DISKS}= unread\n /dev/sda1\n")).hardware.disks;
        assert_eq!(disks[0].content, DiskContent::Foreign);
        let disks = probe(&format!("{DISKS}= unread\n /dev/sdc1\n= unread\n /dev/sda1\n")).hardware.disks;
        assert_eq!(disks[0].content, DiskContent::Foreign);
        let torn =
            parse_script_output(&format!("{HEADER_LINE}\n= mark\n {{\"cluster\":\n= end\n")).unwrap_err();
        assert!(torn.to_string().contains("the identity mark"), "{torn}");
        assert!(
            parse_script_output(&format!("{HEADER_LINE}\n= uuid\n 1\n")).is_err(),
            "the output is truncated"
        );
        assert!(parse_script_output("Welcome!\n").is_err());
    }

    #[test]
    fn the_operating_system_is_read_from_os_release() {
        let os = |text: &str| probe(&format!("= os-release\n{text}")).os;
        assert_eq!(
            os(" ID=debian\n PRETTY_NAME=\"Debian GNU/Linux 12\"\n"),
            Os::Foreign("Debian GNU/Linux 12".into())
        );
        assert_eq!(os(" ID=nixos\n VERSION_ID=\"26.05\"\n"), Os::NixOs { release: "26.05".to_owned() });
        assert_eq!(os(" ID=nixos\n VARIANT_ID=installer\n"), Os::Installer);
        assert_eq!(os(""), Os::Foreign("something unknown".to_owned()));
    }

    #[test]
    fn the_parts_of_a_system_are_read_and_missing_ones_are_empty() {
        let running =
            "= running\n /nix/store/abc-nixos-system-w1\n= copied\n /nix/store/def-nixos-system-w1\n";
        let bare = probe(running);
        let system = bare.running.unwrap();
        assert_eq!((system.path.as_str(), system.version), ("/nix/store/abc-nixos-system-w1", None));
        assert_eq!(*system.parts, Parts::default());
        assert_eq!(bare.copied.len(), 2);
        let parts = r#"{"kernel":"a","initrd":"b","kubernetes":"c","disks":"d","network":"e","rest":"f"}"#;
        let facts = probe(&format!("{running}= system\n {{\"parts\":{parts},\"version\":\"1.34.1\"}}\n"));
        assert_eq!(facts.running.unwrap().parts.kernel, "a");
        assert_eq!(probe("= running\n /nix/store/../etc\n").running, None);
    }

    #[test]
    fn the_generation_and_a_pending_kernel_change_are_read() {
        let facts = probe("= generation\n system-42-link\n= restart\n");
        assert_eq!((facts.generation, facts.needs_reboot), (Some(42), true));
        let facts = probe("= generation\n /nix/store/abc-nixos-system-w1\n");
        assert_eq!((facts.generation, facts.needs_reboot), (None, false));
    }

    #[test]
    fn a_starting_kubelet_is_not_active() {
        assert!(probe("= kubelet\n inactive\n active\n").kubelet);
        assert!(!probe("= kubelet\n activating\n failed\n").kubelet);
        let k3s = probe("= components\n k3s version v1.34.1+k3s1 (24fc436e)\n go version go1.24\n");
        assert_eq!(k3s.components.unwrap().to_string(), "v1.34.1+k3s1");
        let both = probe("= components\n k3s version v1.35.1+k3s1 (24fc436e)\n kube-apiserver v1.34.1\n");
        assert_eq!(both.components.unwrap().to_string(), "v1.34.1");
        assert_eq!(
            probe("= components\n kube-apiserver v1.34.1\n").components.unwrap().to_string(),
            "v1.34.1"
        );
    }

    #[test]
    fn the_first_expiry_of_a_certificate_is_read() {
        let lines = |pem: &str| pem.lines().map(|line| format!(" {line}\n")).collect::<String>();
        let (one, other) = (lines(certificate::ENDS_2027), lines(certificate::ENDS_2028));
        let expiry_year = |text: &str| probe(text).certificates_end.map(|end| end.strftime("%Y").to_string());
        assert_eq!(expiry_year(&format!("= certificate-apiserver\n{other}")).as_deref(), Some("2028"));
        // A process that was started before a renewal still uses the old certificate.
        let both = format!("= certificate-renewed\n{one}= certificate-apiserver\n{other}");
        assert_eq!(expiry_year(&both).as_deref(), Some("2027"));
        assert_eq!(expiry_year("= certificate-apiserver\n ?\n"), None);
        // During a rotation, the authority that signs is the first.
        let authority = probe(&format!("= authority\n{other}{one}")).authority_end;
        assert_eq!(authority, certificate::parse_expiry(certificate::ENDS_2028));
        assert!(probe(&format!("= authority\n{other}{other}{one}")).trusts_former_authority);
        // An intermediate CA is followed by its root, which is no former CA.
        assert!(!probe(&format!("= authority\n{other}{one}")).trusts_former_authority);
        // A running kubelet renews its own, so that one is separate.
        let kubelet = probe(&format!("= kubelet-certificate\n{one}"));
        assert_eq!(
            (kubelet.certificates_end, kubelet.kubelet_end),
            (None, certificate::parse_expiry(certificate::ENDS_2027))
        );
    }

    /// The output of `df -Pk` from GNU and from busybox, each line after the path that was asked for.
    #[test]
    fn the_clock_and_free_space_are_read() {
        let asked = probe(
            "= clock\n 1767600000\n= space\n /nix /dev/sda2 960000 500000 460000 53% /\n /boot what\n\
             \x20/tmp tmp fs 1024 0 1024 0% /tmp\n",
        );
        assert_eq!(asked.clock, Some(1_767_600_000));
        let space: Vec<_> = asked.space.iter().map(|s| (s.path.as_str(), s.free, s.size)).collect();
        assert_eq!(space, [("/nix", 471_040_000, 983_040_000), ("/tmp", 1 << 20, 1 << 20)]);
    }

    /// The answers of etcd 3.5 and 3.6 to `POST /v3/cluster/member/list`. False and empty values are left
    /// out.
    #[test]
    fn members_of_etcd_are_named_after_their_machines_and_healthy_when_they_say_so() {
        let list = r#" {"header":{"cluster_id":"1","member_id":"255"},"members":[
 {"ID":"12345678901234567890","name":"cp1-0a1b2c3d","peerURLs":["https://10.0.0.11:2380"],"clientURLs":["https://10.0.0.11:2379"]},
 {"ID":"255","name":"cp2-deadbeef","clientURLs":["https://10.0.0.12:2379"]},{"ID":"1","peerURLs":["x"],"isLearner":true}]}"#;
        let health = "= health\n https://10.0.0.11:2379\n";
        let list_members = |section: &str| {
            let members = probe(&format!("= {section}\n{list}\n{health}")).etcd.unwrap();
            let describe_member = |m: EtcdMember| format!("{} {} {} {}", m.id, m.name, m.healthy, m.learner);
            members.into_iter().map(describe_member).collect::<Vec<_>>()
        };
        let expected = ["ab54a98ceb1f0ad2 cp1 true false", "ff cp2 false false", "1  false true"];
        assert_eq!(list_members("etcd-k3s"), expected);
        assert_eq!(probe(&format!("= etcd\n{list}\n")).etcd_id.as_deref(), Some("ff"));
        assert_eq!(list_members("etcd")[1], "ff cp2-deadbeef false false");
        let of_k0s = r#" {"members":[{"ID":"1","name":"cp1","peerURLs":["https://10.0.0.11:2380"],"clientURLs":["https://127.0.0.1:2379"]},
 {"ID":"2","name":"cp2","peerURLs":["https://10.0.0.12:2380"],"clientURLs":["https://127.0.0.1:2379"]}]}"#;
        let seen = probe(&format!("= etcd\n{of_k0s}\n= health\n https://10.0.0.12:2380\n"));
        let healthy: Vec<bool> = seen.etcd.unwrap().iter().map(|member| member.healthy).collect();
        assert_eq!(healthy, [false, true], "each by the address at which the others reach it");
        assert_eq!(probe("").etcd, None);
    }
}
