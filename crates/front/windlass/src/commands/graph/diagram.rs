//! Writes a graph for programs that draw it: Mermaid and Graphviz.
//!
//! Nodes have numbers as their identifiers, so names only ever occur inside of quoted labels.

use std::collections::HashMap;

use json::Graph;

use super::{label_of, task_label};
use crate::show::color::{Tone, of_state};
use crate::show::table::printable;

/// The fill colors, each with its class in Mermaid.
const COLORS: [(Tone, &str, &str); 4] = [
    (Tone::Good, "good", "#c8e6c9"),
    (Tone::Bad, "bad", "#ffcdd2"),
    (Tone::Busy, "busy", "#b3e5fc"),
    (Tone::Warning, "warning", "#ffe082"),
];

/// What both formats show.
#[derive(Default)]
struct Diagram<'a> {
    /// The label of each run, and its tasks.
    runs: Vec<(String, Vec<Node<'a>>)>,
    /// From a parent to a task that needs it.
    needs: Vec<(usize, usize)>,
    /// From a task to the first task of a run that it has submitted.
    submits: Vec<(usize, usize)>,
}

struct Node<'a> {
    id: usize,
    label: String,
    state: &'a str,
}

impl Node<'_> {
    fn color(&self) -> Option<&(Tone, &str, &str)> {
        COLORS.iter().find(|(tone, ..)| *tone == of_state(self.state))
    }
}

fn diagram(graph: &Graph) -> Diagram<'_> {
    let mut diagram = Diagram::default();
    let mut submitters = HashMap::new();
    let mut first = 0;
    for run in &graph.runs {
        let numbered = run.tasks.iter().zip(first..);
        let ids: HashMap<&str, usize> =
            numbered.clone().map(|(task, id)| (task.name.as_str(), id)).collect();
        let mut nodes = Vec::new();
        for (task, id) in numbered {
            let finally = if task.finally { " (finally)" } else { "" };
            nodes.push(Node { id, label: task_label(task) + finally, state: &task.state });
            let parents = task.needs.iter().filter_map(|name| ids.get(name.as_str()));
            diagram.needs.extend(parents.map(|parent| (*parent, id)));
        }
        diagram.submits.extend(submitters.get(&run.run.run).map(|task| (*task, first)));
        let children = run.children.iter();
        submitters.extend(children.filter_map(|of| Some((of.run, *ids.get(of.task.as_str())?))));
        first += nodes.len();
        diagram.runs.push((label_of(&run.run), nodes));
    }
    diagram
}

pub(super) fn mermaid(graph: &Graph) -> String {
    // Anything else might be taken for markup, and is written as an entity code.
    let quoted = |text: &str| -> String {
        let is_allowed = |c: char| c.is_alphanumeric() || " -_.,()×".contains(c);
        let code =
            |c: char| if is_allowed(c) { c.to_string() } else { format!("#{};", u32::from(c)) };
        printable(text).chars().map(code).collect()
    };
    let diagram = diagram(graph);
    let mut lines = vec!["flowchart TD".to_owned()];
    for (at, (label, nodes)) in diagram.runs.iter().enumerate() {
        lines.push(format!("  subgraph r{at} [\"{}\"]", quoted(label)));
        lines.extend(nodes.iter().map(|node| {
            let class = node.color().map(|(_, class, _)| format!(":::{class}")).unwrap_or_default();
            format!("    t{}[\"{}<br>{}\"]{class}", node.id, quoted(&node.label), node.state)
        }));
        lines.push("  end".to_owned());
    }
    lines.extend(diagram.needs.iter().map(|(from, to)| format!("  t{from} --> t{to}")));
    lines.extend(diagram.submits.iter().map(|(from, to)| format!("  t{from} -.-> t{to}")));
    lines.extend(
        COLORS.map(|(_, class, fill)| format!("  classDef {class} fill:{fill},color:#000")),
    );
    lines.join("\n") + "\n"
}

pub(super) fn dot(graph: &Graph) -> String {
    let quoted = |text: &str| {
        printable(text).replace('\\', "\\\\").replace('"', "\\\"").replace('&', "&amp;")
    };
    let diagram = diagram(graph);
    let mut lines = vec!["digraph {".to_owned(), "  node [shape=box, style=filled]".to_owned()];
    for (at, (label, nodes)) in diagram.runs.iter().enumerate() {
        lines.push(format!("  subgraph cluster_{at} {{\n    label=\"{}\"", quoted(label)));
        lines.extend(nodes.iter().map(|node| {
            let label = quoted(&node.label);
            let fill = node.color().map_or("white", |color| color.2);
            format!("    t{} [label=\"{label}\\n{}\", fillcolor=\"{fill}\"]", node.id, node.state)
        }));
        lines.push("  }".to_owned());
    }
    lines.extend(diagram.needs.iter().map(|(from, to)| format!("  t{from} -> t{to}")));
    lines.extend(
        diagram.submits.iter().map(|(from, to)| format!("  t{from} -> t{to} [style=dashed]")),
    );
    lines.join("\n") + "\n}\n"
}
