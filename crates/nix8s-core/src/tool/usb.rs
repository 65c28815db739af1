//! Inspects a local disk with lsblk (util-linux), and decides whether an image may be written to the disk.

use serde::Deserialize;

use super::Command;
use super::SHORT_TIMEOUT;
use super::UnexpectedOutput;

/// Lists a block device with its partitions and other children.
pub fn inspect_device(device: &str) -> Command {
    let columns = "PATH,TYPE,SIZE,MODEL,RO,RM,HOTPLUG,TRAN,MOUNTPOINTS";
    Command::local(["lsblk", "--json", "--bytes", "--output", columns, "--", device], SHORT_TIMEOUT)
}

/// A block device with its partitions and other children.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Device {
    /// The path of the device node.
    pub path: String,
    /// `disk`, `part`, `crypt`, …
    #[serde(rename = "type")]
    kind: String,
    /// The size in bytes.
    pub size: u64,
    /// The manufacturer's model name.
    model: Option<String>,
    ro: bool,
    /// Whether the medium is removable.
    #[serde(default)]
    rm: bool,
    #[serde(default)]
    hotplug: bool,
    /// The transport: `usb`, `sata`, `nvme`, …
    #[serde(default)]
    tran: Option<String>,
    #[serde(default)]
    mountpoints: Vec<Option<String>>,
    #[serde(default)]
    children: Vec<Self>,
}

/// The device in the output of [`inspect_device`].
///
/// # Errors
/// If the output has another format, or lists no device.
pub fn parse_device(stdout: &str) -> Result<Device, UnexpectedOutput> {
    #[derive(Deserialize)]
    struct Listed {
        blockdevices: Vec<Device>,
    }
    let none = || UnexpectedOutput { program: "lsblk", why: "it lists no device".to_owned() };
    super::parse_json::<Listed>("lsblk", stdout)?.blockdevices.into_iter().next().ok_or_else(none)
}

/// The mount points of a running system. A disk with one of these is a system disk of this computer.
const SYSTEM_MOUNT_POINTS: &[&str] =
    &["/", "/boot", "/boot/efi", "/efi", "/home", "/nix", "/nix/store", "/usr", "/var", "[SWAP]"];

/// Why an image must not be written to a device, with what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each is what its sentence says")]
pub enum UnsuitableDevice {
    #[error("{path} is a {kind}, not a whole disk: specify the disk")]
    NoDisk { path: String, kind: String },
    #[error("{path} is a system disk of this computer: it contains {place}")]
    SystemDisk { path: String, place: String },
    #[error("{path} is in use at {place}: unmount it first (`umount {place}`)")]
    InUse { path: String, place: String },
    #[error("{path} is read-only: check it for a write-protect switch")]
    ReadOnly { path: String },
    #[error("{path} holds {has} MB, but the image needs {needs} MB: use a larger device")]
    TooSmall { path: String, has: u64, needs: u64 },
}

impl Device {
    /// Describes the device for people: `SanDisk Ultra, 16 GB`.
    pub fn describe(&self) -> String {
        let model = self.model.as_deref().map(str::trim).filter(|model| !model.is_empty());
        let size = format!("{} GB", self.size.div_ceil(1_000_000_000));
        model.map_or_else(|| size.clone(), |model| format!("{model}, {size}"))
    }

    /// Whether the device can be unplugged, and is not built into this computer.
    pub fn is_removable(&self) -> bool {
        self.rm || self.hotplug || self.tran.as_deref() == Some("usb")
    }

    /// Checks that an image of this size, in bytes, may be written to the device.
    ///
    /// # Errors
    /// If the device is not a whole disk, or is in use, read-only or too small.
    pub fn ensure_writable(&self, image: u64) -> Result<(), UnsuitableDevice> {
        let path = self.path.clone();
        let places = self.list_mount_points();
        if let Some(place) = places.iter().find(|place| SYSTEM_MOUNT_POINTS.contains(&place.as_str())) {
            return Err(UnsuitableDevice::SystemDisk { path, place: place.clone() });
        }
        if self.kind != "disk" {
            return Err(UnsuitableDevice::NoDisk { path, kind: self.kind.clone() });
        }
        if let Some(place) = places.first() {
            return Err(UnsuitableDevice::InUse { path, place: place.clone() });
        }
        if self.ro {
            return Err(UnsuitableDevice::ReadOnly { path });
        }
        if self.size < image {
            return Err(UnsuitableDevice::TooSmall {
                path,
                has: self.size / 1_000_000,
                needs: image.div_ceil(1_000_000),
            });
        }
        Ok(())
    }

    /// The mount points of the device and of everything on the device.
    fn list_mount_points(&self) -> Vec<String> {
        let own = self.mountpoints.iter().flatten().cloned();
        own.chain(self.children.iter().flat_map(Self::list_mount_points)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn device(kind: &str, size: u64, children: &serde_json::Value) -> Device {
        let listed = json!({ "blockdevices": [{
            "path": "/dev/sdb", "type": kind, "size": size, "model": "SanDisk Ultra ", "ro": false,
            "mountpoints": [null], "children": children,
        }] });
        parse_device(&listed.to_string()).unwrap()
    }

    fn on(place: &str) -> serde_json::Value {
        let inner = json!({ "path": "/dev/mapper/root", "type": "crypt", "size": 1, "model": null, "ro": false, "mountpoints": [place] });
        json!([{ "path": "/dev/sdb1", "type": "part", "size": 1, "model": null, "ro": false, "mountpoints": [null], "children": [inner] }])
    }

    #[test]
    fn images_go_to_whole_disks_that_nothing_uses() {
        const GB: u64 = 1_000_000_000;
        let stick = device("disk", 16 * GB, &json!([]));
        assert_eq!(stick.ensure_writable(2 * GB), Ok(()));
        assert_eq!(stick.describe(), "SanDisk Ultra, 16 GB");
        assert!(!stick.is_removable() && Device { tran: Some("usb".to_owned()), ..stick }.is_removable());
        let refusal_of = |device: Device| device.ensure_writable(2 * GB).unwrap_err().to_string();
        assert_eq!(
            refusal_of(device("disk", 16 * GB, &on("/"))),
            "/dev/sdb is a system disk of this computer: it contains /"
        );
        assert_eq!(
            refusal_of(device("disk", 16 * GB, &on("[SWAP]"))),
            "/dev/sdb is a system disk of this computer: it contains [SWAP]"
        );
        assert_eq!(
            refusal_of(device("disk", 16 * GB, &on("/media/me/OLD"))),
            "/dev/sdb is in use at /media/me/OLD: unmount it first (`umount /media/me/OLD`)"
        );
        assert_eq!(
            refusal_of(device("part", 16 * GB, &json!([]))),
            "/dev/sdb is a part, not a whole disk: specify the disk"
        );
        assert_eq!(
            refusal_of(device("disk", GB, &json!([]))),
            "/dev/sdb holds 1000 MB, but the image needs 2000 MB: use a larger device"
        );
        assert!(parse_device("{\"blockdevices\":[]}").is_err());
    }
}
