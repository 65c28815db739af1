//! Graphs of a fleet, of a plan and of the reconcilers: their content, independent of the output format.

mod dot;
mod layout;
mod mermaid;
pub mod plan;
pub mod reconcilers;
mod svg;
pub mod topology;

use schemars::JsonSchema;
use serde::Serialize;

pub use dot::render_dot;
pub use mermaid::render_mermaid;
pub use svg::render_svg;

/// A graph without cycles: items and arrows between them.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Graph {
    /// The title of the drawing.
    pub title: String,
    /// The items, in an order that is the same in every drawing.
    pub items: Vec<Item>,
    /// The arrows, by the positions of items.
    pub edges: Vec<Edge>,
}

/// A box, or a box that contains boxes.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Item {
    /// Its name.
    pub title: String,
    /// Details, in small letters.
    pub note: String,
    /// The boxes in it.
    pub nodes: Vec<Node>,
    /// Its appearance.
    #[serde(rename = "look")]
    pub style: NodeStyle,
}

/// A box inside a box.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Node {
    /// Its name.
    pub title: String,
    /// Details, in small letters.
    pub note: String,
}

/// The appearance of an item, by what it represents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NodeStyle {
    /// Anything without a colour of its own.
    Plain,
    /// Control planes.
    Control,
    /// A virtual address.
    Address,
    /// A tool, or a feature that is not implemented yet.
    Faint,
    /// A step that interrupts or removes.
    Warns,
    /// A step that erases.
    Erases,
}

impl NodeStyle {
    /// All styles.
    pub const ALL: [Self; 6] =
        [Self::Plain, Self::Control, Self::Address, Self::Faint, Self::Warns, Self::Erases];

    /// The name of the style's class in SVG and Mermaid.
    pub fn class(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Control => "control",
            Self::Address => "address",
            Self::Faint => "faint",
            Self::Warns => "warns",
            Self::Erases => "erases",
        }
    }

    /// The style's fill and border colours, for tools that do not support dark and light themes.
    fn colours(self) -> (&'static str, &'static str) {
        match self {
            Self::Plain => ("#f6f8fa", "#57606a"),
            Self::Control => ("#ddf4ff", "#0969da"),
            Self::Address => ("#dafbe1", "#1a7f37"),
            Self::Faint => ("#ffffff", "#8c959f"),
            Self::Warns => ("#fff8c5", "#9a6700"),
            Self::Erases => ("#ffebe9", "#cf222e"),
        }
    }
}

/// An arrow.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Edge {
    /// The item where it starts.
    pub from: usize,
    /// Where it ends.
    pub to: usize,
    pub label: String,
    /// Its line style.
    pub stroke: Stroke,
}

/// The line style of an arrow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Stroke {
    /// A dependency.
    Solid,
    /// An event that happens once.
    Dashed,
}

#[cfg(test)]
mod tests;
