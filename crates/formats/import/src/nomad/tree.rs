//! A job of Nomad as a tree with the names of HCL, whichever format it was read from.

use std::collections::BTreeSet;

use crate::choices::Flag;
use crate::go_cron::go_duration_ms;
use crate::outcome::{Objection, Outcome, all, decision, refusal};

/// An attribute or a block.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) name: String,
    /// The label of a block, such as the name of a task.
    pub(super) label: String,
    /// 0 if unknown.
    pub(super) line: u32,
    pub(super) value: Value,
}

#[derive(Clone)]
pub(super) enum Value {
    /// A string, a number or a boolean, which HCL converts into each other.
    Text(String),
    List(Vec<Value>),
    Block(Vec<Node>),
    Unknown(Unknown),
}

/// Why a value is not known.
#[derive(Clone)]
pub(super) enum Unknown {
    /// It needs these variables, which have no default.
    Variables(BTreeSet<String>),
    Because(String),
}

impl Unknown {
    fn objection(&self) -> Objection {
        match self {
            Unknown::Variables(names) => {
                let one = |name: &String| {
                    decision(format!("`{name}` has no known value"), Flag::Set.with(name))
                };
                Objection::Several(names.iter().map(one).collect())
            }
            Unknown::Because(why) => refusal(why),
        }
    }
}

impl Value {
    pub(super) fn text(&self) -> Outcome<&str> {
        match self {
            Value::Text(text) => Ok(text),
            Value::Unknown(why) => Err(why.objection()),
            Value::List(_) | Value::Block(_) => Err(refusal("must be a single value")),
        }
    }

    pub(super) fn texts(&self) -> Outcome<Vec<&str>> {
        match self {
            Value::List(values) => {
                all(values.iter().map(|value| value.text().map(drop)))?;
                values.iter().map(Value::text).collect()
            }
            Value::Unknown(why) => Err(why.objection()),
            Value::Text(_) | Value::Block(_) => Err(refusal("must be a list")),
        }
    }

    pub(super) fn nodes(&self) -> Outcome<&[Node]> {
        match self {
            Value::Block(nodes) => Ok(nodes),
            Value::Unknown(why) => Err(why.objection()),
            Value::Text(_) | Value::List(_) => Err(refusal("must be a block")),
        }
    }

    pub(super) fn number(&self) -> Outcome<u32> {
        self.text()?.parse().map_err(|_| refusal("must be a whole number"))
    }

    pub(super) fn boolean(&self) -> Outcome<bool> {
        self.text()?.parse().map_err(|_| refusal("must be `true` or `false`"))
    }

    /// A duration as Go writes it, or the nanoseconds of JSON.
    pub(super) fn duration_ms(&self) -> Outcome<u64> {
        go_duration_ms(self.text()?)
    }

    /// The attribute or block with this name.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.nodes().ok()?.iter().find(|node| node.name == name).map(|node| &node.value)
    }
}
