//! Platforms and applications on top of Kubernetes: Cozystack, storage, MetalLB, monitoring, charts and manifests.

use crate::model::setting::Part;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::Scope;
use crate::model::setting::deprecated_key;
use crate::model::setting::file::FileKind;
use crate::model::setting::form;
use crate::model::setting::ignored_key;
use crate::model::setting::key;
use crate::model::setting::key_with_default;

/// The keys of a cluster's `cozystack`.
pub const COZYSTACK: Kind = Kind::Table(&[&[
    key("enable", Kind::Flag, "Install Cozystack."),
    key_with_default("version", Kind::Text(&form::RELEASE_VERSION), "latest", "The release of Cozystack. `latest` is the newest release that this version of nix8s supports."),
    key("host", Kind::Text(&form::DOMAIN), "The domain of Cozystack's dashboard and tenants."),
    key_with_default("variant", Kind::Text(&form::PLAIN), "isp-full-generic", "The variant of Cozystack."),
    key("network", NETWORKS, "Networks for Cozystack, if they differ from the cluster's networks."),
    key_with_default("maxPods", Kind::Int(10, 1000), "220", "The maximum number of pods on a machine.").with_part(Part::Kubernetes),
    key_with_default("autoBootstrap", Kind::Flag, "true", "Configure Cozystack automatically, without its setup wizard."),
    key("values", Kind::AnyMap, "More values for the platform, such as `publishing.externalIPs`. These values override the values that nix8s generates.").with_secrets().with_scope(Scope::Nix8s),
    deprecated_key("linstor", LINSTOR, "linstor"),
    deprecated_key("metallb", METALLB, "metallb"),
    deprecated_key("clusterDomain", Kind::Text(&form::DOMAIN), "clusterDomain"),
]]);

const NETWORKS: Kind = Kind::Table(&[&[
    key("podCidr", Kind::Text(&form::CIDR), "The network of the pods."),
    key("serviceCidr", Kind::Text(&form::CIDR), "The network of the Services."),
    key_with_default(
        "joinCidr",
        Kind::Text(&form::CIDR),
        "100.64.0.0/16",
        "The network that connects tenants.",
    ),
    deprecated_key("podCIDR", Kind::Text(&form::CIDR), "cozystack.network.podCidr"),
    ignored_key("podGateway", Kind::Text(&form::IP), "the gateway is always the first address of podCidr"),
]]);

/// The keys of a cluster's `linstor`.
pub const LINSTOR: Kind = Kind::Table(&[&[
    key("enable", Kind::Flag, "Configure LINSTOR, which Piraeus runs in the cluster."),
    key_with_default(
        "install",
        Kind::Flag,
        "true",
        "Install the Piraeus operator. Set `false` if Piraeus already runs in the cluster.",
    ),
    key("storage", STORAGE_POOL, "The storage pool on each machine."),
]]);

/// The keys of LINSTOR's storage pool, at `linstor.storage`.
pub const STORAGE_POOL: Kind = Kind::Table(&[&[
    key_with_default("poolName", Kind::Text(&form::LABEL), "data", "The pool's name."),
    key_with_default(
        "type",
        Kind::Words(&["lvm", "lvmthin", "zfs", "zfsthin"], &[]),
        "lvm",
        "The kind of storage pool. Every kind except `lvm` supports snapshots.",
    ),
    key_with_default(
        "copies",
        Kind::Int(1, 16),
        "3",
        "How many machines have a copy of each volume of the StorageClass `replicated`.",
    ),
]]);

/// The keys of a cluster's `metallb`.
pub const METALLB: Kind = Kind::Table(&[&[
    key(
        "enable",
        Kind::Flag,
        "Use MetalLB for Services of type LoadBalancer, instead of the k3s load balancer.",
    ),
    key_with_default(
        "install",
        Kind::Flag,
        "true",
        "Install MetalLB. Set `false` if MetalLB already runs in the cluster.",
    ),
    key(
        "addresses",
        Kind::List(&Kind::Text(&form::IP_POOL)),
        "Networks or ranges of addresses for Services.",
    ),
    key_with_default(
        "mode",
        Kind::Words(&["l2", "bgp"], &[]),
        "l2",
        "How addresses are announced: `l2` (ARP and NDP) or `bgp`.",
    ),
    key("peers", Kind::List(&PEER), "BGP routers that addresses are announced to."),
    key_with_default("poolName", Kind::Text(&form::LABEL), "default", "The name of the address pool."),
]]);

const PEER: Kind = Kind::Table(&[&[
    key("address", Kind::Text(&form::IP), "The router's address."),
    key("asn", Kind::Int(1, 4_294_967_295), "The router's AS number."),
    key("myAsn", Kind::Int(1, 4_294_967_295), "The cluster's AS number."),
]]);

/// The keys of a cluster's `localStorage`.
pub const LOCAL_STORAGE: Kind = Kind::Table(&[&[
    key(
        "enable",
        Kind::Flag,
        "Create the StorageClass `local-path`, whose volumes are directories on the machines.",
    ),
    key_with_default(
        "path",
        Kind::Text(&form::ABSOLUTE),
        "/var/lib/local-path",
        "The directory for these volumes on each machine.",
    ),
]]);

/// The keys of a cluster's `monitoring`.
pub const MONITORING: Kind = Kind::Table(&[&[
    key(
        "enable",
        Kind::Flag,
        "Install Prometheus, Alertmanager and Grafana, and run the node exporter on every machine.",
    ),
    key(
        "targets",
        Kind::List(&Kind::Text(&form::HOST_AND_PORT)),
        "Addresses at which `nix8s run --listen` serves its metrics.",
    ),
]]);

/// The keys of `helm`: the charts that a cluster gets.
pub const HELM: Kind = Kind::Table(&[&[
    key("repos", Kind::Named(&form::LABEL, &Kind::Text(&form::REPO)), "Chart repositories, by name.")
        .with_secrets(),
    key("charts", Kind::Named(&form::LABEL, &CHART), "Charts to install, by release name."),
    key(
        "order",
        Kind::List(&Kind::Text(&form::LABEL)),
        "Charts to install first, in this order. The rest follow in alphabetical order.",
    ),
    ignored_key("autoDeployOnBootstrap", Kind::Flag, "charts are installed as soon as the cluster runs"),
]]);

/// The keys of one chart, at `helm.charts.*`.
pub const CHART: Kind = Kind::Table(&[&[
    key(
        "chart",
        Kind::Text(&form::CHART),
        "The chart: REPOSITORY/NAME, an `oci://` address, or a directory or archive such as ./charts/web.",
    )
    .with_file(FileKind::Chart)
    .with_secrets(),
    key(
        "version",
        Kind::Text(&form::RELEASE_VERSION),
        "The version of the chart. Required for charts that are downloaded.",
    ),
    key("sha256", Kind::Text(&form::SHA256), "The expected SHA-256 of the chart archive."),
    key("namespace", Kind::Text(&form::LABEL), "The namespace to install the chart in."),
    key("createNamespace", Kind::Flag, "Create the namespace."),
    key("values", Kind::AnyMap, "Values for the chart.").with_secrets(),
    key(
        "valuesFile",
        Kind::Text(&form::FILE),
        "A file with values for the chart. It may be encrypted with sops or age.",
    )
    .with_file(FileKind::Manifest),
    key(
        "apiVersions",
        Kind::List(&Kind::Text(&form::API_VERSION)),
        "Optional APIs that this chart uses. The chart waits until the cluster serves these APIs.",
    ),
    key_with_default(
        "crds",
        Kind::Words(&["upgrade", "create", "skip"], &[]),
        "upgrade",
        "What happens to the chart's `crds/` directory: `upgrade` creates and upgrades the CRDs, `create` only creates missing CRDs as Helm does, and `skip` ignores the directory.",
    ),
    key_with_default(
        "forceConflicts",
        Kind::Flag,
        "false",
        "Take ownership of fields that other field managers have set.",
    ),
    key_with_default(
        "replace",
        Kind::Flag,
        "false",
        "Delete and recreate an object if an immutable field has changed.",
    ),
    key_with_default("wait", Kind::Flag, "true", "Wait until the objects are ready."),
    key_with_default(
        "timeout",
        Kind::Text(&form::DURATION),
        "10m",
        "How long to wait until the objects are ready.",
    ),
    ROLLBACK_KEY,
    HAND_OVER_KEY,
    IGNORE_FIELDS_KEY,
]]);

const IGNORED_FIELDS: Kind = Kind::Table(&[&[
    key("kind", Kind::Text(&form::KIND), "The kind of the objects."),
    key(
        "name",
        Kind::Text(&form::WORD),
        "The name of the object, without its namespace. The default is every object of the kind.",
    ),
    key("paths", Kind::List(&Kind::Text(&form::FIELD)), "The field paths, as shown in a plan."),
]]);

/// The keys of `manifests`: the objects that a cluster gets.
pub const MANIFESTS: Kind = Kind::Table(&[&[
    key("resources", Kind::Named(&form::LABEL, &MANIFEST), "Manifests, by a name of your choice."),
    key(
        "order",
        Kind::List(&Kind::Text(&form::LABEL)),
        "Manifests to apply first, in this order. The rest follow in alphabetical order.",
    ),
    ignored_key("autoApplyOnBootstrap", Kind::Flag, "manifests are applied as soon as the cluster runs"),
]]);

/// The keys of one manifest, at `manifests.resources.*`.
pub const MANIFEST: Kind = Kind::Table(&[&[
    key("file", Kind::Text(&form::FILE), "A manifest file, which may be encrypted with sops or age.")
        .with_file(FileKind::Manifest),
    key("dir", Kind::Text(&form::FILE), "A directory of manifest files.").with_file(FileKind::Manifests),
    key("url", Kind::Text(&form::URL), "The URL of a manifest.").with_secrets(),
    key("sha256", Kind::Text(&form::SHA256), "The expected SHA-256 of the file at `url`."),
    key(
        "content",
        Kind::Either(&[Kind::AnyMap, Kind::List(&Kind::AnyMap), Kind::Text(&form::PROSE)]),
        "The objects, written in the configuration.",
    )
    .with_secrets(),
    key("kustomize", Kind::Text(&form::FILE), "A directory with a kustomization.yaml.")
        .with_file(FileKind::Kustomization),
    key("namespace", Kind::Text(&form::LABEL), "The default namespace for objects without a namespace."),
    key("serverSide", Kind::Flag, "Has no effect: nix8s always uses server-side apply."),
    key_with_default(
        "forceConflicts",
        Kind::Flag,
        "false",
        "Take ownership of fields that other field managers have set.",
    ),
    key_with_default("prune", Kind::Flag, "true", "Delete objects that are no longer in the manifest."),
    key_with_default(
        "replace",
        Kind::Flag,
        "false",
        "Delete and recreate an object if an immutable field has changed.",
    ),
    key_with_default("wait", Kind::Flag, "false", "Wait until the objects are ready."),
    key_with_default(
        "timeout",
        Kind::Text(&form::DURATION),
        "5m",
        "How long to wait until the objects are ready.",
    ),
    ROLLBACK_KEY,
    HAND_OVER_KEY,
    IGNORE_FIELDS_KEY,
]]);

// Charts and manifests share these keys.
const ROLLBACK_KEY: Key =
    key_with_default("rollback", Kind::Flag, "true", "Roll back if the objects do not become ready in time.");
const HAND_OVER_KEY: Key = key_with_default(
    "handOver",
    Kind::Flag,
    "false",
    "Install the objects once, and then leave them to another tool such as Flux or Argo CD.",
);
const IGNORE_FIELDS_KEY: Key = key(
    "ignoreFields",
    Kind::List(&IGNORED_FIELDS),
    "Fields that another controller manages. nix8s sets these fields only when it creates the object.",
);
