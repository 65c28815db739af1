//! Drawings as snapshots, and the escaping that makes them safe to open.

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;

use super::*;

fn reconciler_graph() -> Graph {
    reconcilers::build_reconciler_graph()
}

#[test]
fn the_reconcilers_are_drawn_from_their_table() {
    let graph = reconciler_graph();
    insta::assert_snapshot!("reconcilers.dot", render_dot(&graph));
    insta::assert_snapshot!("reconcilers.mermaid", render_mermaid(&graph));
    insta::assert_snapshot!("reconcilers.svg", render_svg(&graph));
}

#[test]
fn drawings_are_the_same_every_time() {
    assert_eq!(render_svg(&reconciler_graph()), render_svg(&reconciler_graph()));
}

#[test]
fn external_text_is_escaped() {
    let hostile = "a</text><script>alert(1)</script>\"];x[\"\\\n`b`";
    let item = |nodes: Vec<Node>| Item {
        title: hostile.to_owned(),
        note: hostile.to_owned(),
        nodes,
        style: NodeStyle::Plain,
    };
    let node = Node { title: hostile.to_owned(), note: hostile.to_owned() };
    let graph = Graph {
        title: hostile.to_owned(),
        items: vec![item(Vec::new()), item(vec![node])],
        edges: vec![Edge { from: 0, to: 1, label: hostile.to_owned(), stroke: Stroke::Solid }],
    };
    for drawing in [render_svg(&graph), render_mermaid(&graph)] {
        assert!(!drawing.contains("<script"), "{drawing}");
    }
    // An unescaped quote would end the label.
    let dot = render_dot(&graph);
    assert!(!dot.replace("\\\\", "").replace("\\\"", "").contains("\"];x["), "{dot}");
    assert!(!render_mermaid(&graph).contains("\"];x["));
}

#[test]
fn a_fleet_is_drawn_by_cluster() {
    let bytes = include_bytes!("../../../../../examples/demo-ha.yaml").to_vec();
    let source = Source { name: "demo-ha.yaml".to_owned(), at: DocumentPart::Document, bytes };
    let fleet = load(&[source]).fleet.expect("the example is in order");
    let graph = topology::build_topology_graph(&fleet, None);
    insta::assert_snapshot!("topology.dot", render_dot(&graph));
    insta::assert_snapshot!("topology.mermaid", render_mermaid(&graph));
    insta::assert_snapshot!("topology.svg", render_svg(&graph));
}
