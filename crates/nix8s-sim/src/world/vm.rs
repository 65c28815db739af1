//! Virtual machines, which exist from the moment in which Terraform or Lima creates them.

use std::sync::Arc;

use nix8s_core::model::MachineName;

use super::SECOND;
use super::World;
use super::host::Content;
use super::host::Running;
use crate::make;

/// The system of new virtual machines.
const IMAGE: &str = "Debian GNU/Linux 12";

impl World {
    /// Starts a new virtual machine with the system of its image, and returns the machine's address.
    pub fn create_vm(&mut self, name: &MachineName) -> Option<String> {
        let machine = self.fleet.machines.get(name)?.clone();
        let number = self.next_id();
        let configured = machine.vm.as_ref().and_then(|vm| vm.ip);
        let ip = configured.unwrap_or_else(|| [10, 99, (number >> 8) as u8, number as u8].into());
        let mut machine = Arc::unwrap_or_clone(machine);
        machine.ip = Some(ip);
        machine.ssh.host = Some(ip.to_string());
        let mut host = make::create_host(self.seed ^ number, &machine);
        host.os = Running::Foreign(IMAGE.to_owned());
        host.up_at = self.now + 20 * SECOND;
        if let Some(disk) = host.disks.iter_mut().find(|disk| !disk.data) {
            disk.content = Content::Foreign(IMAGE.to_owned());
        }
        self.add_host(host);
        // Systems are the same at any address, so nothing is evaluated again.
        let machine = Arc::new(machine);
        for fleet in [&mut self.fleet, &mut self.check.fleet] {
            Arc::make_mut(fleet).machines.insert(name.clone(), Arc::clone(&machine));
        }
        Some(ip.to_string())
    }

    /// Destroys a virtual machine and its disks.
    pub fn destroy_vm(&mut self, name: &MachineName) {
        let is_named = self.check.approval.as_ref().is_none_or(|approval| approval.erase.contains_key(name));
        let has_lived = self.hosts.get(name).is_some_and(|host| host.lived);
        if has_lived && !is_named {
            self.record_violation(
                "r2",
                name,
                "its virtual machine was destroyed without approval".to_owned(),
            );
        }
        if self.is_member(name) {
            self.record_violation(
                "r9",
                name,
                "its virtual machine was destroyed while it was a member".to_owned(),
            );
        }
        self.remove_host(name);
    }
}
