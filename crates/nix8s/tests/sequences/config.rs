//! The configuration of the explored cluster, and the edits that a user makes to it.

use std::collections::BTreeSet;

use serde_json::Value;
use serde_json::json;

use crate::sequence::Shape;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Config {
    kubeadm: bool,
    pub default_policy: bool,
    /// The members that do not have the role which their names suggest.
    other_role: BTreeSet<String>,
    pub version: String,
    pub members: BTreeSet<String>,
    pub skipped: BTreeSet<String>,
    kernel: u32,
    setting: u32,
    chart: u32,
    no_reboots: bool,
    defaults: bool,
    pub encryption: bool,
    /// Whether the maintenance window is days away.
    pub window: bool,
    /// Whether w1 is configured with a network card that it does not have.
    pub other_card: bool,
    /// Whether w2 is configured with the name that its network card has after `simulate hardware w2 other-interface`.
    pub renamed_card: bool,
    /// Whether w2 is configured with a second data disk.
    pub data_disk: bool,
}

impl Config {
    pub fn new(shape: Shape) -> Self {
        let members = (1..=shape.control_planes)
            .map(|number| format!("cp{number}"))
            .chain(["w1", "w2"].map(str::to_owned))
            .collect();
        Self {
            kubeadm: shape.kubeadm,
            default_policy: shape.default_policy,
            version: "1.35".to_owned(),
            members,
            ..Self::default()
        }
    }

    pub fn edit(&mut self, words: &[&str]) {
        match words {
            ["kernel"] => self.kernel += 1,
            ["setting"] => self.setting += 1,
            ["chart"] => self.chart += 1,
            ["version"] => self.version = "1.36".to_owned(),
            ["no-reboots"] => self.no_reboots = !self.no_reboots,
            ["window"] => self.window = true,
            ["data-disk"] => self.data_disk ^= true,
            ["defaults"] => (self.defaults, self.encryption) = (true, true),
            ["card"] => self.other_card = true,
            ["add-worker"] => _ = self.members.insert("w3".to_owned()),
            ["add-control-planes"] => self.members.extend(["cp4", "cp5"].map(str::to_owned)),
            ["skip", member] => _ = self.skipped.insert((*member).to_owned()),
            // A configuration without a control plane is not valid.
            ["drop" | "role", member]
                if !self.members.iter().any(|other| other != member && self.is_control_plane(other)) => {}
            ["drop", member] => _ = self.members.remove(*member),
            ["role", member] => _ = self.other_role.insert((*member).to_owned()),
            _ => panic!("there is no edit {words:?}"),
        }
    }

    pub fn is_control_plane(&self, member: &str) -> bool {
        member.starts_with("cp") != self.other_role.contains(member)
    }

    pub fn render(&self) -> String {
        let members: serde_json::Map<_, _> =
            self.members.iter().map(|name| (name.clone(), self.render_member(name))).collect();
        let mut cluster = json!({
            "version": self.version,
            "distribution": if self.kubeadm { "kubeadm" } else { "k3s" },
            "ha": { "vip": "10.1.0.10" },
            // Polling would take most of the time.
            "gates": { "soak": "1s" },
            "backup": { "to": ["backups"] },
            "secrets": { "files": { "proxy": { "content": "${secret:proxy}" } } },
            "upgrade": { "reboot": if self.no_reboots { "never" } else { "auto" }, "pause": "0s" },
            "members": members,
        });
        if self.kubeadm {
            cluster["network"] = json!({ "cni": "flannel" });
        }
        if self.defaults {
            cluster["defaults"] = json!("2026-12");
        }
        if self.encryption {
            cluster["secrets"]["encryptionAtRest"] = json!(true);
        }
        if self.window {
            cluster["maintenance"] = json!({ "timeZone": "UTC", "windows": [{ "days": ["sat"], "start": "02:00", "end": "05:00" }] });
        }
        if self.chart > 0 {
            let web = json!({ "chart": "example/web", "version": format!("1.{}.0", self.chart) });
            cluster["helm"] =
                json!({ "repos": { "example": "https://charts.example.com" }, "charts": { "web": web } });
        }
        let machine = json!({
            "role": "worker",
            "install": { "disks": { "main": "/dev/sda", "data": ["/dev/sdb"] } },
            "network": { "interface": "eno1" },
            "boot": { "kernelParams": [format!("edit={}", self.kernel)] },
            "nixos": { "users": { "motd": format!("edit {}", self.setting) } },
        });
        let policy =
            if self.default_policy { json!({}) } else { json!({ "remove": true, "maxAffected": 20 }) };
        let document = json!({
            "nixpkgs": "nixos-26.11",
            "acknowledgedWarnings": ["N8S-0104"],
            "reconciler": { "interval": "3m" },
            "policy": policy,
            "nodes": { "machine": machine },
            "clusters": { "c": cluster },
        });
        format!("{document:#}")
    }

    fn render_member(&self, name: &str) -> Value {
        let role = if self.is_control_plane(name) { "control-plane" } else { "worker" };
        let tens = if name.starts_with("cp") { 1 } else { 2 };
        let host = format!("{tens}{}", &name[name.len() - 1..]);
        let power = json!({ "method": "redfish", "address": format!("https://10.9.0.{host}"), "username": "a", "password": "${secret:bmc}" });
        let mut member = json!({ "node": "machine", "role": role, "ip": format!("10.1.0.{host}"), "skip": self.skipped.contains(name), "power": power });
        if self.data_disk && name == "w2" {
            member["install"] = json!({ "disks": { "data": ["/dev/sdb", "/dev/disk/by-id/added"] } });
        }
        if self.renamed_card && name == "w2" {
            member["network"] = json!({ "interface": "enp9s0" });
        }
        if self.other_card && name == "w1" {
            member["network"] = json!({ "mac": "02:00:00:00:00:99" });
        }
        member
    }
}
