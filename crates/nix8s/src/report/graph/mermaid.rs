//! Renders graphs in the Mermaid language, which code hosts draw in Markdown documents.

use std::fmt::Write;

use super::Graph;
use super::NodeStyle;
use super::Stroke;
use crate::output::escape_controls;

/// Renders a graph as the content of a `mermaid` code block.
pub fn render_mermaid(graph: &Graph) -> String {
    let mut out = format!("---\ntitle: \"{}\"\n---\nflowchart TB\n", escape_text(&graph.title));
    for (at, item) in graph.items.iter().enumerate() {
        let label = format_label(&item.title, &item.note);
        let class = item.style.class();
        if item.nodes.is_empty() {
            let _ = writeln!(out, "  i{at}[\"{label}\"]:::{class}");
            continue;
        }
        let _ = writeln!(out, "  subgraph i{at}[\"{label}\"]");
        for (index, node) in item.nodes.iter().enumerate() {
            let _ = writeln!(out, "    i{at}n{index}[\"{}\"]", self::format_label(&node.title, &node.note));
        }
        let _ = writeln!(out, "  end\n  class i{at} {class}");
    }
    for edge in &graph.edges {
        let arrow = match edge.stroke {
            Stroke::Solid => "-->",
            Stroke::Dashed => "-.->",
        };
        let label =
            if edge.label.is_empty() { String::new() } else { format!("|\"{}\"|", escape_text(&edge.label)) };
        let _ = writeln!(out, "  i{} {arrow}{label} i{}", edge.from, edge.to);
    }
    for style in
        NodeStyle::ALL.into_iter().filter(|style| graph.items.iter().any(|item| item.style == *style))
    {
        let (fill, border) = style.colours();
        let _ = writeln!(out, "  classDef {} fill:{fill},stroke:{border},color:#1f2328", style.class());
    }
    out
}

fn format_label(title: &str, note: &str) -> String {
    if note.is_empty() {
        escape_text(title)
    } else {
        format!("{}<br/>{}", escape_text(title), escape_text(note))
    }
}

/// Escapes special characters as entities such as `#34;`, which is Mermaid's only form of escaping.
fn escape_text(text: &str) -> String {
    let mut out = String::new();
    for c in escape_controls(text).chars() {
        match c {
            '"' | '<' | '>' | '&' | '#' | ';' | '`' | '\\' | '|' => {
                let _ = write!(out, "#{};", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out
}
