//! A job of Nomad as a tree with the names of HCL, whichever format it was read from.

use crate::fields::{Outcome, refusal};
use crate::job::duration_ms;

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
    /// Why the value is not known.
    Unknown(String),
}

impl Value {
    pub(super) fn text(&self) -> Outcome<&str> {
        match self {
            Value::Text(text) => Ok(text),
            Value::Unknown(why) => Err(refusal(why)),
            Value::List(_) | Value::Block(_) => Err(refusal("must be a single value")),
        }
    }

    pub(super) fn texts(&self) -> Outcome<Vec<&str>> {
        match self {
            Value::List(values) => values.iter().map(Value::text).collect(),
            Value::Unknown(why) => Err(refusal(why)),
            Value::Text(_) | Value::Block(_) => Err(refusal("must be a list")),
        }
    }

    pub(super) fn nodes(&self) -> Outcome<&[Node]> {
        match self {
            Value::Block(nodes) => Ok(nodes),
            Value::Unknown(why) => Err(refusal(why)),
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
        let unit_ms = |unit: &str| match unit {
            "" | "ns" => Some(1e-6),
            "us" | "µs" => Some(1e-3),
            "ms" => Some(1.0),
            "s" => Some(1e3),
            "m" => Some(60e3),
            "h" => Some(3_600e3),
            _ => None,
        };
        duration_ms(self.text()?, unit_ms)
            .ok_or_else(|| refusal("must be a duration such as `30s`"))
    }

    /// The attribute or block with this name.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.nodes().ok()?.iter().find(|node| node.name == name).map(|node| &node.value)
    }
}
