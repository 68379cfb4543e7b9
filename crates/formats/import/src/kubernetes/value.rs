//! The values of a manifest, as Kubernetes reads them.

use document::Node;

use crate::outcome::{Outcome, refusal};

const UNITS: [(&str, f64); 11] = [
    ("Ki", 1024.0),
    ("Mi", (1_u64 << 20) as f64),
    ("Gi", (1_u64 << 30) as f64),
    ("Ti", (1_u64 << 40) as f64),
    ("Pi", (1_u64 << 50) as f64),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("", 1.0),
];

#[derive(Clone, Copy)]
pub(super) struct Value<'a>(pub(super) &'a Node);

impl<'a> Value<'a> {
    pub(super) fn text(self) -> Outcome<&'a str> {
        match self.0 {
            Node::Value(text) => Ok(text),
            Node::Empty => Ok(""),
            Node::List(_) | Node::Map(_) => Err(refusal("must be a single value")),
        }
    }

    pub(super) fn list(self) -> Outcome<Vec<Value<'a>>> {
        match self.0 {
            Node::List(items) => Ok(items.iter().map(|(_, item)| Value(item)).collect()),
            _ => Err(refusal("must be a list")),
        }
    }

    /// The fields that say anything, each with its line. The server adds many that are empty.
    pub(super) fn fields(self) -> Outcome<Vec<(u32, &'a str, Value<'a>)>> {
        let Node::Map(entries) = self.0 else { return Err(refusal("must be a map")) };
        let says_nothing = |node: &Node| match node {
            Node::Map(entries) => entries.is_empty(),
            Node::List(items) => items.is_empty(),
            node => *node == Node::Empty,
        };
        let given = entries.iter().filter(|(.., node)| !says_nothing(node));
        Ok(given.map(|(at, name, _, node)| (at.line, name.as_str(), Value(node))).collect())
    }

    /// All entries of a map whose keys are the user's own.
    pub(super) fn entries(self) -> Outcome<Vec<(&'a str, Value<'a>)>> {
        let Node::Map(entries) = self.0 else { return Err(refusal("must be a map")) };
        Ok(entries.iter().map(|(_, key, _, node)| (key.as_str(), Value(node))).collect())
    }

    /// A field, unless it is missing or `null`.
    pub(super) fn get(self, name: &str) -> Option<Value<'a>> {
        let Node::Map(entries) = self.0 else { return None };
        let (.., node) = entries.iter().find(|(_, key, ..)| key == name)?;
        (*node != Node::Empty).then_some(Value(node))
    }

    pub(super) fn text_or(self, name: &str, default: &'a str) -> Outcome<&'a str> {
        self.get(name).map_or(Ok(default), Value::text)
    }

    pub(super) fn is_true(self, name: &str) -> Outcome<bool> {
        self.get(name).map_or(Ok(false), Value::boolean)
    }

    /// The mode of a file, which is octal only with a leading zero.
    pub(super) fn mode(self) -> Outcome<u32> {
        let Some(digits) = self.text()?.strip_prefix('0') else { return self.number() };
        let mode = u32::from_str_radix(&format!("0{}", digits.trim_start_matches('o')), 8);
        mode.map_err(|_| refusal("has a mode that is not a number such as `0644`"))
    }

    /// The text of a field that must be there.
    pub(super) fn text_of(self, name: &str) -> Outcome<&'a str> {
        self.get(name).ok_or_else(|| refusal(format!("needs a `{name}`")))?.text()
    }

    pub(super) fn number(self) -> Outcome<u32> {
        self.text()?.parse().map_err(|_| refusal("must be a whole number"))
    }

    pub(super) fn seconds_in_ms(self) -> Outcome<u64> {
        Ok(u64::from(self.number()?) * 1000)
    }

    pub(super) fn boolean(self) -> Outcome<bool> {
        match self.text()?.to_lowercase().as_str() {
            "true" | "yes" | "on" | "y" => Ok(true),
            "false" | "no" | "off" | "n" => Ok(false),
            _ => Err(refusal("must be `true` or `false`")),
        }
    }

    /// A quantity such as `250m` or `1.5Gi`, in parts of which `parts` make a whole.
    pub(super) fn quantity(self, parts: f64) -> Outcome<u64> {
        let text = self.text()?;
        let scaled = |(unit, factor): &(&str, f64)| {
            Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * factor)
        };
        let amount =
            UNITS.iter().find_map(scaled).filter(|amount| amount.is_finite() && *amount >= 0.0);
        amount
            .map(|amount| (amount * parts).round() as u64)
            .ok_or_else(|| refusal(format!("`{text}` is not a quantity")))
    }
}
