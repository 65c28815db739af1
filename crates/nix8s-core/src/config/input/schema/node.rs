//! `nodes.<template>`, and the settings that a member may override.

use super::upkeep::ENCRYPTION;
use super::upkeep::POWER;
use crate::model::provision;
use crate::model::provision::external;
use crate::model::provision::lima;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::Part;
use crate::model::setting::ROLE;
use crate::model::setting::Scope;
use crate::model::setting::TEXTS;
use crate::model::setting::WORDS;
use crate::model::setting::deprecated_key;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

/// The keys of a template.
pub const NODE: Kind = Kind::Table(&[
    &[
        key("extends", Kind::Text(&form::TEXT), "The template to inherit from."),
        key("role", ROLE, "The role of machines with this template. A member's own `role` takes precedence."),
    ],
    SETTINGS,
]);

/// An inline template of a member.
pub const INLINE: Kind = Kind::Table(&[
    &[
        key("extends", Kind::Text(&form::TEXT), "The template to inherit from."),
        key("role", ROLE, "The role of the machine. The member's own `role` takes precedence."),
    ],
    SETTINGS,
]);

/// The keys that templates and members share.
pub const SETTINGS: &[Key] = &[
    key_with_default("system", Kind::Words(&["x86_64-linux", "aarch64-linux"], &[]), "x86_64-linux", "The platform that the system is built for.").with_scope(Scope::Both),
    key("network", NETWORK, "Network settings."),
    key("install", INSTALL, "The machine's disks, and how the installation partitions them.").with_scope(Scope::Both),
    key("disko", Kind::AnyMap, "A disk layout in the format of disko, instead of `install`.").with_scope(Scope::Both),
    key("extensions", EXTENSIONS, "Drivers and services in addition to Kubernetes."),
    key("boot", BOOT, "How the machine boots."),
    key("hardware", HARDWARE, "Settings for the hardware."),
    key("skipHardwareChecks", Kind::List(&Kind::Words(HARDWARE_CHECKS, &[])), "Hardware checks to skip before the installation. If you skip a check that has found a real problem, the machine is erased and may not boot or be reachable afterwards.").with_scope(Scope::Both),
    key("profiles", Kind::List(&Kind::Text(&form::PLAIN)), "NixOS profiles. nix8s has `minimal`, and your own modules can read other names from `node.profiles`. The lists of the template and the member are combined."),
    key("ssh", SSH, "How nix8s connects to the machine.").with_scope(Scope::Both),
    key("power", POWER, "Power control with a BMC or Wake-on-LAN.").with_scope(Scope::Both),
    key("kubernetes", KUBERNETES, "Labels, taints and annotations of the Node.").with_scope(Scope::Both),
    key("k3s", K3S, "Settings of k3s on this machine, in addition to the cluster's settings."),
    key("kubeadm", KUBEADM, "Settings of the kubelet on this machine, in addition to the cluster's settings."),
    key("k0s", K0S, "Settings of k0s on this machine, in addition to the cluster's settings."),
    key("packages", Kind::List(&Kind::Text(&form::PACKAGE)), "Packages from nixpkgs to install, such as htop.").with_part(Part::Other),
    key("nixos", Kind::AnyMap, "NixOS options, copied to the configuration of the machine."),
    key("nixosModules", Kind::List(&Kind::Text(&form::FILE)), "Your own NixOS modules.").with_file(FileKind::Module),
    key("stateVersion", Kind::Text(&form::STATE_VERSION), "`system.stateVersion`: the NixOS release that the machine was installed with. Do not change it."),
    key("terraform", Kind::AnyMap, "Settings for Terraform, if it creates this machine.").with_scope(Scope::Both),
    key("lima", Kind::Table(&[lima::MACHINE]), "Settings for Lima, if it creates this machine."),
    key("external", Kind::Table(&[external::PROGRAM]), "Settings for the provisioner `external`, which override `provisioning.external`.").with_scope(Scope::Nix8s),
    deprecated_key("linstor", LINSTOR, "extensions.linstor"),
];

const K3S: Kind = Kind::Table(&[&[
    key("extraArgs", TEXTS, "Additional command-line flags of k3s."),
    key(
        "config",
        Kind::AnyMap,
        "Settings in the format of k3s's configuration file. These settings override the cluster's settings.",
    ),
]]);

const KUBEADM: Kind = Kind::Table(&[&[
    key("extraArgs", TEXTS, "Additional command-line flags of the kubelet."),
    key(
        "config",
        Kind::Table(&[&[key(
            "KubeletConfiguration",
            Kind::AnyMap,
            "Settings of the kubelet. These settings override the cluster's settings.",
        )]]),
        "Settings in kubeadm's format.",
    ),
]]);

const K0S: Kind = Kind::Table(&[&[key("extraArgs", TEXTS, "Additional command-line flags of k0s.")]]);

const HARDWARE_CHECKS: &[&str] = &[
    "architecture",
    "firmware",
    "secure-boot",
    "memory",
    "interface",
    "address",
    "disk-driver",
    "network-driver",
    "kexec",
];

const BOOT: Kind = Kind::Table(&[&[
    key("loader", Kind::Words(&["systemd-boot", "grub"], &[]), "The boot loader."),
    key("kernelParams", WORDS, "Kernel parameters. After a change, nix8s drains and reboots the machine."),
    key("kernelModules", WORDS, "Kernel modules to load at boot."),
]]);

const HARDWARE: Kind = Kind::Table(&[&[key("cpu", CPU, "Settings for the CPU.")]]);

const CPU: Kind = Kind::Table(&[&[
    key("vendor", Kind::Words(&["intel", "amd"], &[]), "The vendor of the CPU."),
    key_with_default("updateMicrocode", Kind::Flag, "true", "Update the microcode of the CPU."),
]]);

const MTU: Kind = Kind::Int(576, 65_535);
const ADDRESSES: Kind = Kind::List(&Kind::Text(&form::ADDRESS));
const VIA: Key = key("via", Kind::Text(&form::IP), "The address of the router.");
const ROUTES: Kind =
    Kind::List(&Kind::Table(&[&[key("to", Kind::Text(&form::CIDR), "The destination network."), VIA]]));

/// The keys of a machine's `network`.
const NETWORK: Kind = Kind::Table(&[&[
    key(
        "mac",
        Kind::Text(&form::MAC),
        "The MAC address. Needed to recognise the machine when it boots over the network.",
    )
    .with_scope(Scope::Both),
    key("interface", Kind::Text(&form::INTERFACE), "The network interface that has the machine's `ip`."),
    key(
        "dhcp",
        Kind::Flag,
        "Use DHCP. By default `false` if `ip`, `prefixLength` and `gateway` are set, otherwise `true`.",
    ),
    key(
        "prefixLength",
        Kind::Int(1, 128),
        "The prefix length of the machine's subnet. The default is 24, or 64 for IPv6.",
    ),
    key("gateway", Kind::Text(&form::IP), "The default gateway."),
    key("nameservers", Kind::List(&Kind::Text(&form::IP)), "DNS servers of the machine."),
    key(
        "interfaces",
        Kind::Named(&form::INTERFACE, &CARD),
        "Additional interfaces, by name. If `ssh.host` is the address of a router, set `{}` to confirm that the machine has no other interface.",
    ),
    key("vlans", Kind::Named(&form::INTERFACE, &VLAN), "VLANs, by interface name."),
    key("bonds", Kind::Named(&form::INTERFACE, &BOND), "Bonds, by interface name."),
    key("bridges", Kind::Named(&form::INTERFACE, &BRIDGE), "Bridges, by interface name."),
    key(
        "publicIp",
        Kind::Text(&form::IPV4),
        "The address that a NAT router forwards to the machine's `ip`. Members in other networks, and this computer, reach the machine at this address.",
    ),
    key("mtu", MTU, "The MTU of the interface with the machine's address."),
    key(
        "routes",
        Kind::List(&LINK_ROUTE),
        "Additional routes through the interface with the machine's address.",
    ),
]]);

const LINK_ROUTE: Kind = Kind::Table(&[&[
    key("to", Kind::Text(&form::CIDR), "The destination network, such as 10.0.0.0/8."),
    VIA,
]]);

const CARD: Kind = Kind::Table(&[&[
    key("dhcp", Kind::Flag, "Use DHCP on this interface."),
    key("addresses", ADDRESSES, "Static addresses of the interface."),
    key("gateway", Kind::Text(&form::IP), "The gateway for traffic from these addresses."),
    key("mtu", MTU, "The MTU of the interface."),
    key("routes", ROUTES, "Routes through this interface."),
]]);

const VLAN: Kind = Kind::Table(&[&[
    key("id", Kind::Int(1, 4094), "The VLAN id."),
    key("interface", Kind::Text(&form::INTERFACE), "The physical interface or bond of the VLAN."),
    key(
        "dhcp",
        Kind::Flag,
        "Use DHCP in this VLAN. For the VLAN with the machine's address, set `network.dhcp` instead.",
    ),
    key("addresses", ADDRESSES, "Static addresses in the VLAN."),
    key("mtu", MTU, "The MTU of the VLAN."),
    key("routes", ROUTES, "Routes through the VLAN."),
]]);

const BOND: Kind = Kind::Table(&[&[
    key("interfaces", Kind::List(&Kind::Text(&form::INTERFACE)), "The interfaces that are bonded."),
    key("mode", Kind::Words(BOND_MODES, &[]), "The bonding mode."),
    key("options", Kind::Named(&form::PLAIN, &Kind::Text(&form::WORD)), "Options of the bonding driver."),
    key("addresses", ADDRESSES, "Static addresses of the bond."),
    key("mtu", MTU, "The MTU of the bond."),
    key("routes", ROUTES, "Routes through the bond."),
]]);

const BRIDGE: Kind = Kind::Table(&[&[
    key(
        "interfaces",
        Kind::List(&Kind::Text(&form::INTERFACE)),
        "The ports of the bridge: network cards, bonds and VLANs.",
    ),
    key(
        "dhcp",
        Kind::Flag,
        "Use DHCP on this bridge. For the bridge with the machine's address, set `network.dhcp` instead.",
    ),
    key("addresses", ADDRESSES, "Static addresses of the bridge."),
    key("mtu", MTU, "The MTU of the bridge."),
    key("routes", ROUTES, "Routes through the bridge."),
]]);

const BOND_MODES: &[&str] =
    &["balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb"];

const DEVICES: Kind = Kind::List(&Kind::Text(&form::DEVICE));

const SYSTEM_DISK: Kind = Kind::Either(&[
    Kind::Text(&form::DEVICE),
    Kind::Table(&[&[
        key(
            "type",
            Kind::Words(&["nvme", "ssd", "hdd", "usb"], &[]),
            "The type of the disk. `ssd` does not include NVMe drives. Without this key, USB disks do not match.",
        ),
        key("model", Kind::Text(&form::TEXT), "A substring of the disk's model name (case-insensitive)."),
        key(
            "minGb",
            Kind::Int(1, 1_000_000),
            "The minimum size of the disk, in gigabytes as printed on the disk.",
        ),
        key(
            "maxGb",
            Kind::Int(1, 1_000_000),
            "The maximum size of the disk, in gigabytes as printed on the disk.",
        ),
    ]]),
]);

/// The keys of `install`: how a machine's disks are laid out.
pub const INSTALL: Kind = Kind::Table(&[&[
    key_with_default(
        "enable",
        Kind::Flag,
        "true",
        "Let nix8s partition the disks. Set `false` for machines that you install by hand.",
    ),
    key(
        "disk",
        SYSTEM_DISK,
        "The system disk, the same as `disks.main`: a path, or a rule that matches exactly one disk. An installation erases the disk.",
    ),
    key("disks", DISKS, "Disks by purpose.").with_scope(Scope::System),
    key_with_default(
        "profile",
        Kind::Words(&["simple", "lvm", "zfs", "raid", "etcd-optimized", "thin", "custom"], &[]),
        "simple",
        "The disk layout.",
    )
    .with_scope(Scope::ToleratedSystem),
    key_with_default(
        "bootSize",
        Kind::Text(&form::BOOT_SIZE),
        "1G",
        "The size of the boot partition, which contains several kernels.",
    )
    .with_scope(Scope::ToleratedSystem),
    key("swapSize", Kind::Text(&form::SIZE_OR_NONE), "The size of swap, or `none`.")
        .with_scope(Scope::ToleratedSystem),
    key(
        "rootSize",
        Kind::Text(&form::SIZE_OR_REST),
        "The size of the root file system, or `rest` for all remaining space.",
    )
    .with_scope(Scope::ToleratedSystem),
    key("filesystem", FILESYSTEM, "The root file system.").with_scope(Scope::ToleratedSystem),
    key("encryption", ENCRYPTION, "Disk encryption with LUKS.").with_scope(Scope::ToleratedSystem),
]]);

const DISKS: Kind = Kind::Table(&[&[
    key(
        "main",
        SYSTEM_DISK,
        "The system disk: a path, or a rule that matches exactly one disk. An installation erases the disk.",
    ),
    key("etcd", Kind::Text(&form::DEVICE), "A dedicated disk for etcd. An installation erases the disk."),
    key("data", DEVICES, "Data disks. nix8s erases these disks only with `--erase NODE:all`."),
]]);

/// The keys of `install.filesystem`: the type and options of file systems.
pub const FILESYSTEM: Kind = Kind::Table(&[&[
    key_with_default(
        "type",
        Kind::Words(&["ext4", "xfs", "btrfs"], &[]),
        "ext4",
        "The type of the root file system.",
    ),
    key("options", WORDS, "Mount options of the root file system."),
]]);

const GPU: &[Key] = &[
    key("enable", Kind::Flag, "Install the drivers."),
    key_with_default("vendor", Kind::Words(&["nvidia", "amd"], &[]), "nvidia", "The vendor of the GPU."),
    key_with_default(
        "package",
        Kind::Words(&["stable", "beta", "production", "legacy_580"], &[]),
        "stable",
        "The version of NVIDIA's driver. Cards before Turing, such as the GTX 10 series, need `legacy_580`.",
    ),
    key_with_default("containerRuntime", Kind::Flag, "true", "Let containers use the GPU."),
    key_with_default(
        "devicePlugin",
        Kind::Flag,
        "false",
        "Run NVIDIA's device plugin, so that pods can request `nvidia.com/gpu`.",
    ),
];

const LINSTOR: Kind = Kind::Table(&[&[
    key("disk", Kind::Text(&form::DEVICE), "A disk for LINSTOR."),
    key("disks", DEVICES, "Disks for LINSTOR."),
    key(
        "partitionFromRoot",
        Kind::Either(&[Kind::Flag, Kind::Text(&form::SIZE)]),
        "Give LINSTOR a partition of this size on the system disk.",
    ),
]]);

/// The keys of `extensions`: optional features of a machine.
const EXTENSIONS: Kind = Kind::Table(&[&[
    key("drbd", DRBD, "DRBD: replicated block devices."),
    key("gpu", Kind::Table(&[GPU]), "Drivers for a GPU."),
    deprecated_key("nvidia", Kind::Table(&[GPU]), "extensions.gpu with vendor: nvidia"),
    key("zfs", ZFS, "ZFS file systems and pools."),
    key("monitoring", MONITORING, "Metrics of the machine for Prometheus."),
    key("storage", STORAGE, "Tools for storage: LVM with thin pools, iSCSI, multipath, NFS."),
    key("linstor", LINSTOR, "Disks for LINSTOR.").with_part(Part::Other),
]]);

const DRBD: Kind = Kind::Table(&[&[
    key("enable", Kind::Flag, "Load the DRBD kernel module."),
    key(
        "devices",
        DEVICES,
        "Disks for DRBD, which an installation does not erase. The disks become the machine's LINSTOR pool, if the cluster has `linstor` and the machine has no other pool.",
    ),
]]);

const ZFS: Kind = Kind::Table(&[&[
    key("enable", Kind::Flag, "Load the ZFS kernel module."),
    key(
        "hostId",
        Kind::Text(&form::HOST_ID),
        "`networking.hostId`, which ZFS needs. It must be different for each machine.",
    ),
]]);

const MONITORING: Kind = Kind::Table(&[&[
    key("enable", Kind::Flag, "Install the exporters."),
    key_with_default("nodeExporter", Kind::Flag, "true", "Run the node exporter, on port 9100."),
]]);

const STORAGE: Kind = Kind::Table(&[&[key("enable", Kind::Flag, "Install these tools.")]]);

/// The keys of a machine's `ssh`.
pub const SSH: Kind = Kind::Table(&[
    // `host` and `hostKey` belong to one machine, so provisioners have no defaults for them.
    &[key(
        "host",
        Kind::Text(&form::HOST),
        "The host name or address to connect to. The default is the machine's `network.publicIp`, or \
    else its `ip`.",
    )],
    provision::SSH_LOGIN,
    &[key("hostKey", Kind::Text(&form::PUBLIC_KEY), "The machine's SSH host key, if you know it already.")],
]);

/// The keys of `kubernetes`: settings of a machine's node.
const KUBERNETES: Kind = Kind::Table(&[&[
    key(
        "labels",
        Kind::Named(&form::LABEL_KEY, &Kind::Text(&form::LABEL_VALUE)),
        "Labels of the Node. If you remove a label here, nix8s removes the label from the Node.",
    ),
    key("taints", Kind::List(&Kind::Text(&form::TAINT)), "Taints of the Node."),
    key("annotations", Kind::Named(&form::LABEL_KEY, &Kind::Text(&form::PROSE)), "Annotations of the Node."),
]]);
