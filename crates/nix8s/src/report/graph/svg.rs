//! Graphs as self-contained SVG: no fonts, no scripts, legible in light and dark themes.

use std::fmt::Write;

use unicode_width::UnicodeWidthStr;

use super::Graph;
use super::Item;
use super::Node;
use super::Stroke;
use super::layout::lay_out_boxes;
use crate::report::markup::escape;

/// The width of a character, with a margin because fonts differ between systems.
const TITLE_CHAR: f64 = 8.2;
const NOTE_CHAR: f64 = 6.4;
/// Heights of a line, and space inside boxes.
const TITLE_LINE: f64 = 20.0;
const NOTE_LINE: f64 = 16.0;
const PAD: f64 = 12.0;
/// Space between boxes in a box, and around the drawing.
const GAP: f64 = 10.0;
const MARGIN: f64 = 20.0;
/// Room for the title.
const HEAD: f64 = 40.0;
/// The width, in characters, at which a note is wrapped.
const NOTE_MAX: usize = 40;
/// The maximum number of inner boxes in one row.
const COLUMNS_MAX: usize = 16;

/// The colours for light and for dark themes.
const STYLE: &str = "\
text { font-family: system-ui, -apple-system, 'Segoe UI', 'DejaVu Sans', sans-serif; fill: #1f2328; }
.head { font-size: 16px; font-weight: 600; } .title { font-size: 13px; font-weight: 600; }
.note, .label { font-size: 11px; fill: #57606a; } .label { paint-order: stroke; stroke: #ffffff; stroke-width: 4px; }
.page { fill: #ffffff; } .box { stroke-width: 1.25px; } .inner { fill: #ffffff; stroke-width: 1px; }
.edge { fill: none; stroke: #6e7781; stroke-width: 1.25px; } .dashed { stroke-dasharray: 5 4; } .tip { fill: #6e7781; }
.plain { fill: #f6f8fa; stroke: #8c959f; } .control { fill: #ddf4ff; stroke: #0969da; }
.address { fill: #dafbe1; stroke: #1a7f37; } .faint { fill: #ffffff; stroke: #8c959f; stroke-dasharray: 3 3; }
.warns { fill: #fff8c5; stroke: #9a6700; } .erases { fill: #ffebe9; stroke: #cf222e; } .inner { stroke: #d0d7de; }
@media (prefers-color-scheme: dark) {
text { fill: #e6edf3; } .note, .label { fill: #9da7b3; } .label { stroke: #0d1117; } .page { fill: #0d1117; }
.inner { fill: #0d1117; stroke: #30363d; } .edge { stroke: #8b949e; } .tip { fill: #8b949e; }
.plain { fill: #161b22; stroke: #6e7681; } .control { fill: #0c2d6b; stroke: #58a6ff; }
.address { fill: #0f3d1e; stroke: #3fb950; } .faint { fill: #0d1117; stroke: #6e7681; }
.warns { fill: #3b2a04; stroke: #d29922; } .erases { fill: #490b0b; stroke: #f85149; }
}";

/// Renders a graph as an SVG document.
pub fn render_svg(graph: &Graph) -> String {
    let sizes: Vec<(f64, f64)> = graph.items.iter().map(measure_item).collect();
    let edges: Vec<(usize, usize)> = graph.edges.iter().map(|edge| (edge.from, edge.to)).collect();
    let placed = lay_out_boxes(&sizes, &edges);
    let title = graph.title.width() as f64 * TITLE_CHAR * 1.25;
    let width = placed.size.0.max(title) + 2.0 * MARGIN;
    let height = placed.size.1 + HEAD + 2.0 * MARGIN;
    let shift = ((width - placed.size.0) / 2.0, HEAD + MARGIN);
    let mut out = String::new();
    let _ = writeln!(
        out,
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width:.0} {height:.0}\" width=\"{width:.0}\" \
         height=\"{height:.0}\" role=\"img\">\n<title>{}</title>\n<style>{STYLE}</style>",
        escape(&graph.title)
    );
    out.push_str("<defs><marker id=\"tip\" viewBox=\"0 0 8 8\" refX=\"7\" refY=\"4\" markerWidth=\"8\" markerHeight=\"8\" ");
    out.push_str("orient=\"auto\"><path class=\"tip\" d=\"M0 0L8 4L0 8z\"/></marker></defs>\n");
    let _ = writeln!(out, "<rect class=\"page\" width=\"{width:.0}\" height=\"{height:.0}\"/>");
    write_text(&mut out, "head", width / 2.0, MARGIN + 14.0, &graph.title);
    let (mut labels, mut labelled) = (String::new(), Vec::new());
    for (edge, route) in graph.edges.iter().zip(&placed.routes) {
        let points: Vec<(f64, f64)> = route.iter().map(|(x, y)| (x + shift.0, y + shift.1)).collect();
        let dashed = if edge.stroke == Stroke::Dashed { " dashed" } else { "" };
        let path = format_path_data(&points);
        let _ = writeln!(out, "<path class=\"edge{dashed}\" marker-end=\"url(#tip)\" d=\"{path}\"/>");
        if let (false, [first, second, ..]) = (edge.label.is_empty(), points.as_slice()) {
            // The label is placed closer to the arrow's start, where arrows are still apart.
            let at = (first.0 + (second.0 - first.0) * 0.4, first.1 + (second.1 - first.1) * 0.4 + 4.0);
            // Arrows that leave a box next to each other share their label.
            let near = |(x, y, label): &(f64, f64, &str)| {
                *label == edge.label && *y == at.1 && (x - at.0).abs() < edge.label.width() as f64 * NOTE_CHAR
            };
            if !labelled.iter().any(near) {
                write_text(&mut labels, "label", at.0, at.1, &edge.label);
                labelled.push((at.0, at.1, &edge.label));
            }
        }
    }
    for ((item, (x, y)), size) in graph.items.iter().zip(&placed.corners).zip(&sizes) {
        draw_item(&mut out, item, (x + shift.0, y + shift.1), *size);
    }
    out.push_str(&labels);
    out.push_str("</svg>\n");
    out
}

/// Returns the SVG path data of a curve that leaves each point downwards.
fn format_path_data(points: &[(f64, f64)]) -> String {
    let mut out = String::new();
    for (at, (x, y)) in points.iter().enumerate() {
        let Some((before_x, before_y)) = at.checked_sub(1).map(|before| points[before]) else {
            let _ = write!(out, "M{x:.1} {y:.1}");
            continue;
        };
        let half = (y - before_y) / 2.0;
        let _ = write!(out, "C{before_x:.1} {:.1} {x:.1} {:.1} {x:.1} {y:.1}", before_y + half, y - half);
    }
    out
}

fn write_text(out: &mut String, class: &str, x: f64, y: f64, words: &str) {
    let words = escape(words);
    let _ = writeln!(
        out,
        "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"middle\">{words}</text>"
    );
}

fn draw_item(out: &mut String, item: &Item, corner: (f64, f64), size: (f64, f64)) {
    let (x, y) = corner;
    let _ = writeln!(
        out,
        "<rect class=\"box {}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{:.1}\" height=\"{:.1}\" rx=\"7\"/>",
        item.style.class(),
        size.0,
        size.1
    );
    let below = write_labels(out, &item.title, &item.note, (x + size.0 / 2.0, y));
    let (width, height) = measure_inner_box(&item.nodes);
    let columns = count_columns(item.nodes.len());
    let grid = columns as f64 * (width + GAP) - GAP;
    let left = x + (size.0 - grid) / 2.0;
    for (at, node) in item.nodes.iter().enumerate() {
        let x = left + (at % columns) as f64 * (width + GAP);
        let y = below + (at / columns) as f64 * (height + GAP);
        let _ = writeln!(
            out,
            "<rect class=\"inner\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\" rx=\"5\"/>"
        );
        write_labels(out, &node.title, &node.note, (x + width / 2.0, y));
    }
}

/// Writes a title and a note from the top of a box; returns the position below them.
fn write_labels(out: &mut String, title: &str, note: &str, (x, top): (f64, f64)) -> f64 {
    let mut y = top + PAD / 2.0 + TITLE_LINE;
    write_text(out, "title", x, y - 5.0, title);
    for line in wrap_note(note) {
        y += NOTE_LINE;
        write_text(out, "note", x, y - 5.0, &line);
    }
    y + PAD / 2.0
}

fn measure_item(item: &Item) -> (f64, f64) {
    let (width, height) = measure_box(&item.title, &item.note);
    if item.nodes.is_empty() {
        return (width, height);
    }
    let (inner_width, inner_height) = measure_inner_box(&item.nodes);
    let columns = count_columns(item.nodes.len());
    let rows = item.nodes.len().div_ceil(columns);
    let grid = columns as f64 * (inner_width + GAP) - GAP + 2.0 * PAD;
    (width.max(grid), height + rows as f64 * (inner_height + GAP) - GAP + PAD)
}

/// The common size of the boxes inside a box.
fn measure_inner_box(nodes: &[Node]) -> (f64, f64) {
    let sizes = nodes.iter().map(|node| measure_box(&node.title, &node.note));
    sizes.fold((0.0, 0.0), |(width, height), (w, h)| (f64::max(width, w), f64::max(height, h)))
}

fn measure_box(title: &str, note: &str) -> (f64, f64) {
    let lines = wrap_note(note);
    let notes = lines.iter().map(|line| line.width() as f64 * NOTE_CHAR).fold(0.0, f64::max);
    let width = (title.width() as f64 * TITLE_CHAR).max(notes) + 2.0 * PAD;
    (width, PAD + TITLE_LINE + lines.len() as f64 * NOTE_LINE)
}

/// Chooses the number of columns that makes a grid roughly square, given that boxes are twice as wide as high. Up to four boxes
/// always share a row.
fn count_columns(number: usize) -> usize {
    let mut columns = number.clamp(1, 4);
    while columns < COLUMNS_MAX && columns * columns * 2 < number {
        columns += 1;
    }
    columns
}

fn wrap_note(note: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in note.split(' ').filter(|word| !word.is_empty()) {
        match lines.last_mut() {
            Some(line) if line.width() + 1 + word.width() <= NOTE_MAX => {
                line.push(' ');
                line.push_str(word);
            }
            Some(_) | None => lines.push(word.to_owned()),
        }
    }
    lines
}
