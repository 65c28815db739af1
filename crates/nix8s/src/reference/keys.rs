//! docs/reference/keys.md: every key with its type, its default and its description.

use std::collections::BTreeSet;
use std::fmt::Write;

use nix8s_core::input::schema::keys;
use nix8s_core::input::schema::keys::KeyAtPath;
use nix8s_core::input::schema::validate;
use nix8s_core::setting::Note;

use super::MADE;
use super::cell;
use crate::explain::Defaults;

/// A part of the page: the common prefix of its keys' paths, its heading, and where its keys are allowed.
struct Part {
    begins: &'static str,
    title: &'static str,
    stands: &'static str,
}

/// The parts, in the order in which they are matched. A key belongs to the first that fits; the last one takes the
/// rest.
const PARTS: &[Part] = &[
    Part {
        begins: "machine.",
        title: "Machines",
        stands: "Under `nodes.<template>`, under a template written in a member's `node`, and as an override under \
                 `clusters.<cluster>.members.<member>`.",
    },
    Part {
        begins: "ssh.",
        title: "`ssh`",
        stands: "Under a machine's `ssh`, and as defaults of its machines under `provisioning.<kind>.ssh`.",
    },
    Part {
        begins: "lima.",
        title: "`lima`",
        stands: "Under a machine's `lima`, and as defaults of its machines under `provisioning.lima`.",
    },
    Part {
        begins: "distribution.",
        title: "Distributions",
        stands: "Under `clusters.<cluster>.k3s`, `kubeadm` and `k0s`.",
    },
    Part {
        begins: "script.",
        title: "Scripts",
        stands: "Each item of `scripts` of a cluster or member, and each entry of `activationScripts`.",
    },
    Part {
        begins: "nodes",
        title: "Templates: `nodes`",
        stands: "In addition to the keys of machines, below.",
    },
    Part { begins: "clusters", title: "Clusters: `clusters`", stands: "" },
    Part {
        begins: "provision",
        title: "Provisioning: `provisioning`",
        stands: "Keys that begin with `provisioner` can be under each of them.",
    },
    Part { begins: "bootstrap", title: "Phases and programs of your own: `bootstrap`", stands: "" },
    Part { begins: "", title: "The rest", stands: "" },
];

/// The order on the page, which differs from that above.
const ORDER: &[&str] = &[
    "nodes",
    "machine.",
    "ssh.",
    "lima.",
    "clusters",
    "distribution.",
    "script.",
    "provision",
    "bootstrap",
    "",
];

/// A key under the path by which it is described.
type Row = (String, KeyAtPath);

pub fn page() -> String {
    let mut out = format!(
        "# Keys of the configuration\n\n{MADE} How documents are put together is explained in \
         [configuration](../concepts/configuration.md); [examples/every-key.yaml](../../examples/every-key.yaml) shows every key \
         in its place.\n\n`*` is a name that you choose, `[]` each item of a list. A default is what holds \
         where neither the document nor a template says anything. Where none is given, its sentence says what holds, or \
         nothing is set. Keys that begin with `x-` are \
         ignored everywhere.\n"
    );
    let defaults = Defaults::resolved();
    let (now, older): (Vec<Row>, Vec<Row>) =
        rows().into_iter().partition(|(_, known)| !matches!(known.key.note, Note::Older(_)));
    for begins in ORDER {
        let part = PARTS.iter().find(|part| part.begins == *begins).expect("a test holds the order");
        write!(out, "\n## {}\n\n", part.title).expect("a string can be written to");
        if !part.stands.is_empty() {
            write!(out, "{}\n\n", part.stands).expect("a string can be written to");
        }
        out.push_str("| key | value | default | what it is |\n|---|---|---|---|\n");
        for (name, known) in now.iter().filter(|(name, _)| part_of(name) == part.begins) {
            row(&mut out, name, known, &defaults);
        }
    }
    spellings(&mut out, &older);
    out
}

/// Every key once, with a path where it is allowed.
fn rows() -> Vec<Row> {
    let mut seen = BTreeSet::new();
    let mut rows = Vec::new();
    for known in keys::all() {
        let name = keys::described_as(&known.path);
        let is_older = matches!(known.key.note, Note::Older(_));
        // Keys below an older spelling have a description only at their current path.
        if (is_older || known.about.is_some()) && seen.insert(name.clone()) {
            rows.push((name, known));
        }
    }
    rows
}

fn part_of(name: &str) -> &'static str {
    PARTS.iter().find(|part| name.starts_with(part.begins)).expect("the last part takes everything").begins
}

fn row(out: &mut String, name: &str, KeyAtPath { path, key, about }: &KeyAtPath, defaults: &Defaults) {
    let kind = match validate::describe(&key.kind) {
        kind if kind.ends_with("and holds a map") => "a map by name".to_owned(),
        kind => kind,
    };
    // Settings of templates are in the members after resolution.
    let asked = path.replacen("nodes.*.", "clusters.*.members.*.", 1);
    let default = defaults.of(&asked, key).map(|value| format!("`{value}`")).unwrap_or_default();
    let mut what = about.unwrap_or_default().to_owned();
    match key.note {
        Note::Secret => what.push_str(" Never shown."),
        Note::Now | Note::Older(_) => {}
    }
    writeln!(out, "| `{}` | {} | {default} | {} |", cell(name), cell(&kind), cell(&what))
        .expect("a string can be written to");
}

fn spellings(out: &mut String, older: &[Row]) {
    out.push_str(
        "\n## Older spellings\n\nThey mean the same as the current keys. If both are set, the current key is used, with a warning \
         ([N8S-0106](messages.md#n8s-0106)).\n\n| then | today |\n|---|---|\n",
    );
    for (name, known) in older {
        if let Note::Older(now) = known.key.note {
            writeln!(out, "| `{}` | `{}` |", cell(name), cell(now)).expect("a string can be written to");
        }
    }
}

#[test]
fn every_part_is_on_the_page() {
    let parts: BTreeSet<&str> = PARTS.iter().map(|part| part.begins).collect();
    assert_eq!(parts, ORDER.iter().copied().collect());
}
