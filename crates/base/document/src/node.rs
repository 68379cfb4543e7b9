//! The tree of a document.

use crate::fault::Position;

/// A value in a document. What an alias or a merge key brings in has the position of its anchor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Node {
    /// No value, or `null`.
    Empty,
    /// A scalar. Numbers and booleans keep their spelling, since `01234` may be a label.
    Value(String),
    /// The position and the value of each item.
    List(Vec<(Position, Node)>),
    /// For each entry the position of its key, the key, the position of its value, and the value.
    Map(Vec<(Position, String, Position, Node)>),
}

impl Node {
    /// How many lists and maps are within each other in it.
    pub(crate) fn depth(&self) -> usize {
        let deepest = match self {
            Node::Empty | Node::Value(_) => return 0,
            Node::List(items) => items.iter().map(|item| item.1.depth()).max(),
            Node::Map(entries) => entries.iter().map(|entry| entry.3.depth()).max(),
        };
        1 + deepest.unwrap_or(0)
    }
}
