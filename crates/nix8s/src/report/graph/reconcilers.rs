//! Builds the graph of the reconcilers from their table. An arrow leads from the reconciler that writes a value to the reconcilers
//! that read it next.

use nix8s_core::planner::reconcile::RECONCILERS;

use super::Edge;
use super::Graph;
use super::Item;
use super::NodeStyle;
use super::Stroke;

/// Builds a graph with a box for each reconciler, and an arrow for each value that flows between two reconcilers.
pub fn build_reconciler_graph() -> Graph {
    let name = |kind| {
        let value = serde_json::to_value(kind).expect("a unit variant serialises to its name");
        value.as_str().unwrap_or_default().to_owned()
    };
    let item = |row: &nix8s_core::planner::reconcile::Reconciler| Item {
        title: row.name.to_owned(),
        note: row.does.to_owned(),
        nodes: Vec::new(),
        style: NodeStyle::Plain,
    };
    let mut edges = Vec::new();
    for (to, row) in RECONCILERS.iter().enumerate() {
        for kind in row.reads {
            let from = RECONCILERS.iter().position(|writer| writer.writes == *kind);
            edges.extend(from.map(|from| Edge { from, to, label: name(*kind), stroke: Stroke::Solid }));
        }
    }
    // Most reconcilers read what most others write. An arrow is left out if other arrows already connect its ends.
    let direct: Vec<(usize, usize)> = edges.iter().map(|edge: &Edge| (edge.from, edge.to)).collect();
    edges.retain(|edge| {
        !direct
            .iter()
            .any(|(from, via)| *from == edge.from && *via != edge.to && has_path(&direct, *via, edge.to))
    });
    Graph {
        title: "Reconcilers, in the order of their dependencies".to_owned(),
        items: RECONCILERS.iter().map(item).collect(),
        edges,
    }
}

/// Whether a path of arrows leads from `from` to `to`. The table has no cycles.
fn has_path(arrows: &[(usize, usize)], from: usize, to: usize) -> bool {
    from == to || arrows.iter().any(|(a, b)| *a == from && has_path(arrows, *b, to))
}
