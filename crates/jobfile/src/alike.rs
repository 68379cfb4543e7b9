//! Reads tasks that differ only in their name, command and parents without converting the rest again.
//!
//! Most tasks of a generated file are like the one before them.

use std::mem::take;

use document::{Node, Position};
use model::TaskSpec;

type Entry = (Position, String, Position, Node);

/// Whether two tasks have the same keys in the same order, and the same values apart from their own
/// texts.
pub(crate) fn are_alike(task: &Node, other: &Node) -> bool {
    let (Node::Map(entries), Node::Map(others)) = (task, other) else { return false };
    let is_alike = |(entry, other): (&Entry, &Entry)| {
        entry.1 == other.1 && (is_own(entry) && is_own(other) || entry.3.means_the_same(&other.3))
    };
    entries.len() == others.len() && entries.iter().zip(others).all(is_alike)
}

/// Moves a task's own texts into the specification of a task that is alike.
pub(crate) fn set_own(spec: &mut TaskSpec, task: Node) {
    let Node::Map(entries) = task else { return };
    let text =
        |node: &mut Node| if let Node::Value(text) = node { take(text) } else { String::new() };
    for (_, key, _, mut value) in entries.into_iter().filter(is_own) {
        let Node::List(items) = &mut value else {
            spec.name = text(&mut value);
            continue;
        };
        let texts: Vec<_> = items.iter_mut().map(|(_, item)| text(item)).collect();
        if key == "command" { spec.command = texts } else { spec.graph.needs = texts.into() }
    }
}

/// Whether the reader takes the value of this entry as it is written, whatever the other ones are.
fn is_own((_, key, _, value): &Entry) -> bool {
    match (key.as_str(), value) {
        ("name", Node::Value(_)) => true,
        ("command" | "needs", Node::List(items)) => {
            items.iter().all(|(_, item)| matches!(item, Node::Value(_)))
        }
        _ => false,
    }
}
