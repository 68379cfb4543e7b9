//! Lists the tasks left on a node that is being drained or stopped, each of them once.

use std::collections::BTreeSet;

use proto::api::{ElementStatus, NodeStatus};

use crate::commands::status::attempt_took;
use crate::show::out;
use crate::show::table::printable;

/// The most elements listed at a time.
const NAMED_MAX: usize = 10;

/// The elements already listed.
#[derive(Default)]
pub(crate) struct RemainingTasks(BTreeSet<String>);

impl RemainingTasks {
    /// Prints the elements that have not been listed yet to stderr.
    pub(crate) fn print_new(&mut self, node: &NodeStatus) {
        self.new_lines(node, system::now_ms()).iter().for_each(out::note);
    }

    /// A line per new element, and one for the rest if there are many.
    fn new_lines(&mut self, node: &NodeStatus, now_ms: u64) -> Vec<String> {
        let mut lines = Vec::new();
        let mut more = 0;
        for element in &node.elements {
            if !self.0.insert(element.id.clone()) {
                continue;
            }
            if lines.len() < NAMED_MAX {
                lines.push(describe(element, now_ms))
            } else {
                more += 1;
            }
        }
        if more > 0 {
            let name = printable(&node.name);
            lines
                .push(format!("and {more} more; `windlass node status {name}` lists what is left"));
        }
        lines
    }
}

fn describe(element: &ElementStatus, now_ms: u64) -> String {
    let took = element.attempts.last().map(|attempt| attempt_took(attempt, now_ms));
    let took = took.unwrap_or_default();
    format!("left: {} {} {took}", printable(&element.id), printable(&element.state))
        .trim_end()
        .to_owned()
}

#[cfg(test)]
mod tests {
    use proto::api::AttemptStatus;

    use super::*;

    #[test]
    fn each_element_is_listed_once() {
        let element = |index: u32| ElementStatus {
            id: format!("812/main[{index}]"),
            state: "running".into(),
            attempts: vec![AttemptStatus { started_us: 1_000_000, ..Default::default() }],
            ..Default::default()
        };
        let mut remaining = RemainingTasks::default();
        let mut new_lines = |elements: u32| {
            let elements = (0..elements).map(element).collect();
            remaining.new_lines(&NodeStatus { elements, ..Default::default() }, 3_000)
        };
        assert_eq!(new_lines(1), ["left: 812/main[0] running 2.0s"]);
        let lines = new_lines(14);
        assert_eq!(lines.len(), NAMED_MAX + 1);
        assert!(lines[NAMED_MAX].starts_with("and 3 more; "), "{lines:?}");
        assert!(new_lines(14).is_empty());
    }
}
