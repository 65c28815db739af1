//! The keys for disk encryption, power control, maintenance windows and notifications.

use crate::model::setting::Kind;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

/// The keys of `install.encryption`.
pub const ENCRYPTION: Kind = Kind::Table(&[&[
    key("enable", Kind::Flag, "Encrypt the disks."),
    key(
        "keyFile",
        Kind::Text(&form::FILE),
        "The file on this computer with the disk passphrase. The file is optional if `unlock` is `tpm`, `tang` or `ssh`. During \
         partitioning, the passphrase is in /run/nix8s-disk.key on the machine.",
    ).with_file(FileKind::Passphrase),
    key(
        "unlock",
        Kind::Words(&["console", "tpm", "tang", "ssh"], &[]),
        "Where the key comes from at boot. nix8s enrols this method and a recovery key, and removes the other methods. If `unlock` is not \
         set, nix8s does not change the LUKS key slots.",
    ),
    key("tang", TANG, "The Tang server, for `unlock: tang`."),
]]);

const TANG: Kind = Kind::Table(&[&[
    key(
        "url",
        Kind::Text(&form::PLAIN_URL),
        "The URL of the Tang server. Use an IP address, because the initrd may have no DNS.",
    ),
    key(
        "thumbprint",
        Kind::Text(&form::THUMBPRINT),
        "The thumbprint of the server's signing key, which `tang-show-keys` prints on the server.",
    ),
]]);

/// The keys of a machine's `power`.
pub const POWER: Kind = Kind::Table(&[&[
    key(
        "method",
        Kind::Words(&["redfish", "ipmi", "wake-on-lan", "none"], &[]),
        "How nix8s controls the power. `none` overrides the method of a template.",
    ),
    key(
        "address",
        Kind::Text(&form::TEXT),
        "Redfish: the URL of the BMC, or of one system in it. IPMI: HOST or HOST:PORT. Wake-on-LAN: a broadcast address, by default 255.255.255.255.",
    ),
    key("username", Kind::Text(&form::TEXT), "The user name for the BMC."),
    key("password", Kind::Text(&form::WITH_SECRET), "The password for the BMC, as `${secret:NAME}`.")
        .with_secrets(),
    key(
        "ca",
        Kind::Text(&form::FILE),
        "Redfish: a PEM file with the BMC's own certificate, or with the certificate of the CA that signed it.",
    ).with_file(FileKind::Certificate),
    key_with_default("insecure", Kind::Flag, "false", "Redfish: accept any TLS certificate."),
    key_with_default(
        "bootTimeout",
        Kind::Text(&form::MINUTES),
        "15m",
        "How long the machine may be unreachable during a trial boot before nix8s power-cycles it.",
    ),
]]);

/// The names of the days, from Monday.
pub const DAYS: &[&str] = &["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/// The keys of a cluster's `maintenance`.
pub const MAINTENANCE: Kind = Kind::Table(&[&[
    key("timeZone", Kind::Text(&form::TIME_ZONE), "The time zone of the windows."),
    key(
        "windows",
        Kind::List(&WINDOW),
        "When `nix8s run` and the operator may interrupt machines. Without windows, machines may be interrupted at any time.",
    ),
    key_with_default(
        "timePerMachine",
        Kind::Text(&form::MINUTES),
        "15m",
        "nix8s starts to update a machine only if the window stays open for at least this long.",
    ),
]]);

const WINDOW: Kind = Kind::Table(&[&[
    key(
        "days",
        Kind::List(&Kind::Words(DAYS, &[])),
        "The days on which the window opens. By default, every day.",
    ),
    key("start", Kind::Text(&form::TIME_OF_DAY), "When the window opens."),
    key(
        "end",
        Kind::Text(&form::TIME_OF_DAY),
        "When the window closes. If this time is at or before `start`, the window closes on the next day.",
    ),
]]);

/// The keys of a cluster's `notify`.
pub const NOTIFY: Kind = Kind::Table(&[&[key(
    "url",
    Kind::Text(&form::WEBHOOK),
    "A webhook that `nix8s run` and the operator call when a rollout starts, ends, fails or needs approval, and when the health changes. The URL may refer to a secret.",
).with_secrets()]]);
