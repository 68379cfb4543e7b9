//! What a task requires of its node, apart from free CPUs and memory.

use std::collections::BTreeMap;
use std::fmt;

use super::checkpoint::Checkpoint;
use super::container::Container;
use crate::controllers::Controllers;
use crate::counted::Counted;
use crate::text::InvalidAmount;

/// Which nodes may run a task, and which should.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeSelection {
    /// The labels of the node must meet all of these.
    pub constraints: Vec<Constraint>,
    /// Nodes whose labels meet all of these are preferred.
    pub prefer: Vec<Constraint>,
    /// The names or ids of the nodes that may run it; empty for any.
    pub names: Vec<String>,
    /// Whether it may run on a node that is drained, which then does not stop it.
    pub allow_drained: bool,
}

/// A condition on the labels of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Constraint {
    /// `KEY=VALUE`: the label has this value.
    Is(String, String),
    /// `KEY!=VALUE`: the label is missing, or has another value.
    IsNot(String, String),
    /// `KEY`: the node has this label.
    Has(String),
    /// `!KEY`: the node does not have this label.
    Lacks(String),
}

/// All requirements of a task that most tasks do not have. Tasks with the same requirements, of the
/// same size and priority, are placed alike.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirements {
    /// Which nodes may run it.
    pub nodes: NodeSelection,
    /// The counted resources that an element reserves.
    pub counted: Counted,
    /// The locks that an element holds.
    pub locks: Counted,
    /// The level that the node has to support.
    pub level: u32,
    /// Whether it reads a file from standard input, or has an image, checkpoints, or a directory with more
    /// than the files of one element.
    pub has_files: bool,
    /// Whether its attempts have a directory or a container of their own, however little is in it.
    pub has_own_files: bool,
    /// The limits that the node has to enforce.
    pub enforced: Controllers,
    /// Whether it is the node's container engine that has to enforce them.
    pub is_enforced_by_engine: bool,
}

impl Requirements {
    /// Whether its elements may wait on a node for free CPUs and memory. Counted resources
    /// and locks are taken when an element is placed, and files would take up the node's memory or
    /// disk. A drained node takes nothing in advance.
    pub fn allow_prefetch(&self) -> bool {
        self.counted.is_empty()
            && self.locks.is_empty()
            && !self.has_files
            && !self.nodes.allow_drained
    }
}

impl Constraint {
    /// Parses `gpu=a100`, `gpu!=a100`, `gpu` or `!gpu`.
    pub fn parse(text: &str) -> Result<Constraint, InvalidAmount> {
        let constraint = match text.split_once('=') {
            Some((key, value)) => match key.strip_suffix('!') {
                Some(key) => Constraint::IsNot(key.to_owned(), value.to_owned()),
                None => Constraint::Is(key.to_owned(), value.to_owned()),
            },
            None => match text.strip_prefix('!') {
                Some(key) => Constraint::Lacks(key.to_owned()),
                None => Constraint::Has(text.to_owned()),
            },
        };
        let key = constraint.key();
        let is_key =
            !key.is_empty() && !key.contains(['!', ' ']) && !text.contains(char::is_control);
        is_key.then_some(constraint).ok_or_else(|| InvalidAmount {
            text: text.to_owned(),
            expected: "a condition on a label of the node: `gpu=a100`, `gpu!=a100`, `gpu` or `!gpu`",
        })
    }

    /// Those that a task has without naming them.
    pub(super) fn implied(
        container: &Container,
        checkpoint: &Option<Box<Checkpoint>>,
    ) -> impl Iterator<Item = Constraint> + use<> {
        let has_image = !container.image.is_empty();
        let criu = if has_image { Checkpoint::CRIU_ENGINE_LABEL } else { Checkpoint::CRIU_LABEL };
        let criu = checkpoint.as_ref().is_some_and(|own| own.criu).then_some(criu);
        let keys = has_image.then_some(Container::ENGINE_LABEL).into_iter().chain(criu);
        keys.map(|key| Constraint::Has(key.to_owned()))
    }

    /// Whether it is the one that every task with an image has.
    pub fn is_for_engine(&self) -> bool {
        matches!(self, Constraint::Has(key) if key == Container::ENGINE_LABEL)
    }

    /// Whether it is one that tasks have without naming it.
    pub fn is_implied(&self) -> bool {
        let keys = [Container::ENGINE_LABEL, Checkpoint::CRIU_LABEL, Checkpoint::CRIU_ENGINE_LABEL];
        matches!(self, Constraint::Has(key) if keys.contains(&key.as_str()))
    }

    fn key(&self) -> &str {
        match self {
            Constraint::Is(key, _) | Constraint::IsNot(key, _) => key,
            Constraint::Has(key) | Constraint::Lacks(key) => key,
        }
    }

    /// Whether these labels meet it.
    pub fn is_met(&self, labels: &BTreeMap<String, String>) -> bool {
        let label = labels.get(self.key());
        match self {
            Constraint::Is(_, value) => label == Some(value),
            Constraint::IsNot(_, value) => label != Some(value),
            Constraint::Has(_) => label.is_some(),
            Constraint::Lacks(_) => label.is_none(),
        }
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Constraint::Is(key, value) => write!(f, "{key}={value}"),
            Constraint::IsNot(key, value) => write!(f, "{key}!={value}"),
            Constraint::Has(key) => f.write_str(key),
            Constraint::Lacks(key) => write!(f, "!{key}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constraints_are_conditions_on_labels() {
        let labels: BTreeMap<_, _> = [("gpu".to_owned(), "a100".to_owned())].into();
        let check = |text: &str, met: bool| {
            let constraint = Constraint::parse(text).unwrap();
            assert_eq!((constraint.to_string().as_str(), constraint.is_met(&labels)), (text, met));
        };
        check("gpu=a100", true);
        check("gpu=h100", false);
        check("gpu!=a100", false);
        check("gpu!=h100", true);
        check("disk!=ssd", true);
        check("disk=", false);
        check("gpu", true);
        check("!gpu", false);
        check("!disk", true);
        for bad in ["", "=x", "!", "!=x", "!gpu=a", "a b", "gpu=a\n"] {
            assert!(Constraint::parse(bad).is_err(), "{bad}");
        }
    }
}
