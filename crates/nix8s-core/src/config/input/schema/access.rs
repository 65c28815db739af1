//! The keys with which machines reach registries and proxies, and with which people reach the API server.

use crate::model::setting::Kind;
use crate::model::setting::form;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

/// The keys of an entry of `registries`.
pub const REGISTRY: Kind = Kind::Table(&[&[
    key(
        "mirror",
        Kind::Either(&[Kind::Text(&form::SERVER), Kind::List(&Kind::Text(&form::SERVER))]),
        "The server from which containerd pulls this registry's images, or several servers, which containerd asks in order. An address may end with a project, such as `/dockerhub`.",
    ),
    key(
        "username",
        Kind::Text(&form::LOGIN),
        "The user name for the first mirror, or for the registry itself if there is no mirror.",
    ),
    key(
        "password",
        Kind::Text(&form::WITH_SECRET),
        "The password or token of that user, as `${secret:NAME}`.",
    )
    .with_secrets(),
    key(
        "ca",
        Kind::Text(&form::CERTIFICATE),
        "The PEM certificate of the private certificate authority that signed the server's certificate.",
    ),
]]);

/// The keys of `proxy`.
pub const PROXY: Kind = Kind::Table(&[&[
    key("url", Kind::Text(&form::SERVER), "The address of the proxy, for HTTP and HTTPS."),
    key("username", Kind::Text(&form::LOGIN), "The user name for the proxy."),
    key("password", Kind::Text(&form::WITH_SECRET), "The password of that user, as `${secret:NAME}`.")
        .with_secrets(),
    key(
        "noProxy",
        Kind::List(&Kind::Text(&form::NO_PROXY)),
        "Additional hosts, domains and networks that machines reach directly. nix8s adds the networks and domains of the cluster.",
    ),
]]);

/// The keys of `oidc`.
pub const OIDC: Kind = Kind::Table(&[&[
    key(
        "issuer",
        Kind::Text(&form::ISSUER),
        "The issuer URL of the provider, exactly as in the `iss` claim of its tokens.",
    ),
    key("clientId", Kind::Text(&form::WORD), "The client ID for which the provider issues tokens."),
    key_with_default("usernameClaim", Kind::Text(&form::WORD), "email", "The claim with the user's name."),
    key_with_default("groupsClaim", Kind::Text(&form::WORD), "groups", "The claim with the user's groups."),
    key_with_default(
        "prefix",
        Kind::Text(&form::WORD),
        "oidc:",
        "The prefix of these users and groups in role bindings. The prefix keeps the provider from issuing groups such as `system:masters`.",
    ),
    key(
        "ca",
        Kind::Text(&form::CERTIFICATE),
        "The PEM certificate of the private certificate authority that signed the provider's certificate.",
    ),
]]);

/// The keys of `audit`.
pub const AUDIT: Kind = Kind::Table(&[&[
    key(
        "enable",
        Kind::Flag,
        "Write the audit log to /var/log/kubernetes/audit/audit.log on each control plane. Any other key of `audit` also enables the log.",
    ),
    key_with_default(
        "level",
        Kind::Words(&["Metadata", "Request", "RequestResponse"], &[]),
        "Metadata",
        "How much of each request is recorded. The content of Secrets, ConfigMaps and tokens is never recorded.",
    ),
    key_with_default(
        "keepDays",
        Kind::Int(1, 3650),
        "30",
        "How long rotated files are kept. The log never takes more than 1.1 GB.",
    ),
    key(
        "rules",
        Kind::List(&Kind::AnyMap),
        "Rules of a Kubernetes audit policy, which take precedence over `level`.",
    ),
]]);
