//! Reads a large document several times faster, if it uses only the basic features of YAML.
//!
//! The tree is built from the events of the parser, without `serde`. With an anchor, a tag, an unusual
//! key or any fault, this gives up, and the complete reader decides what the document means.

use std::collections::BTreeSet;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, ScanError, Span};

use crate::fault::Position;
use crate::node::Node;
use crate::syntax;

const DEPTH_MAX: usize = 16;
/// Up to this many keys are compared one by one.
const KEYS_FEW_MAX: usize = 16;

pub(crate) fn read(text: &str) -> Option<Node> {
    let mut reader = Reader { text, events: Parser::new_from_str(text) };
    let (Event::StreamStart, Event::DocumentStart(_, None)) = (reader.next()?.0, reader.next()?.0)
    else {
        return None;
    };
    let first = reader.next()?;
    let root = reader.node(first, 0)?;
    matches!((reader.next()?.0, reader.next()?.0), (Event::DocumentEnd, Event::StreamEnd))
        .then_some(root)
}

struct Reader<'a, E> {
    text: &'a str,
    events: E,
}

impl<'a, E: Iterator<Item = Result<(Event<'a>, Span), ScanError>>> Reader<'a, E> {
    fn next(&mut self) -> Option<(Event<'a>, Span)> {
        self.events.next()?.ok()
    }

    fn node(&mut self, (event, span): (Event<'a>, Span), depth: usize) -> Option<Node> {
        match event {
            Event::Scalar(text, ScalarStyle::Plain, 0, None) if is_null(&text) => {
                (text == "null").then_some(Node::Empty)
            }
            Event::Scalar(text, _, 0, None) => {
                syntax::check_scalar(span.slice(self.text)?, position(span)).ok()?;
                Some(Node::Value(text.into_owned()))
            }
            Event::SequenceStart(_, 0, None) if depth < DEPTH_MAX => self.list(depth + 1),
            Event::MappingStart(_, 0, None) if depth < DEPTH_MAX => self.map(depth + 1),
            _ => None,
        }
    }

    fn list(&mut self, depth: usize) -> Option<Node> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Some(Node::List(items)),
                item => items.push((position(item.1), self.node(item, depth)?)),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Option<Node> {
        let mut entries: Vec<(Position, String, Position, Node)> = Vec::new();
        loop {
            let (key, span) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, _, 0, None), span) if is_word(&key) => (key, span),
                _ => return None,
            };
            let value = self.next()?;
            entries.push((
                position(span),
                key.into_owned(),
                position(value.1),
                self.node(value, depth)?,
            ));
        }
        let keys = || entries.iter().map(|entry| &entry.1);
        let are_unique = match entries.len() {
            ..=KEYS_FEW_MAX => {
                keys().enumerate().all(|(at, key)| keys().take(at).all(|other| other != key))
            }
            count => keys().collect::<BTreeSet<_>>().len() == count,
        };
        are_unique.then_some(Node::Map(entries))
    }
}

fn is_null(text: &str) -> bool {
    text.is_empty() || text == "~" || text.eq_ignore_ascii_case("null")
}

/// Whether a key can only be taken as text.
fn is_word(key: &str) -> bool {
    key.starts_with(|c: char| c.is_ascii_alphabetic() || c == '$')
        && key.is_ascii()
        && !is_null(key)
}

fn position(span: Span) -> Position {
    let small = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    Position {
        line: small(span.start.line()),
        column: small(span.start.col() + 1),
        width: small(span.len()),
    }
}

#[cfg(test)]
mod tests {
    /// Short texts are left to the complete reader.
    fn complete(text: &str) -> Option<crate::Node> {
        crate::read(text, 1 << 20).ok()
    }

    #[test]
    fn values_and_positions_are_those_of_the_complete_reader() {
        for text in [
            "# ä\nname: x # note\ntasks:\n  - name: \"t\\n1\"\n    needs: []\n    env: {A: 007, B: 'null', C: null}\n",
            "---\na: |\n  one\n  “two”\nb: >-\n  folded\n  text\nc: plain\n  again\nd:\n- [ü, 1.10, True, '']\r\n",
            "{\"$schema\": \"x\", \"tasks\": [{\"command\": [\"a\", 1e3, null], \"env\": {}}]}",
        ] {
            assert_eq!(super::read(text), Some(complete(text).unwrap()), "{text}");
        }
    }

    #[test]
    fn everything_else_is_left_to_the_complete_reader() {
        let many: String = (0..20).map(|at| format!("k{}: 1\n", at % 19)).collect();
        let deep = "[".repeat(17) + &"]".repeat(17);
        for text in [
            "",
            "a: &x 1",
            "<<: {a: 1}",
            "a: !!str 1",
            "a:",
            "a: ~",
            "1: a",
            "a: 1\na: 2",
            &many,
            &deep,
            "a: [",
            "a: 1\n---\nb: 2",
            "a: “b”",
            "[a]: b",
        ] {
            assert_eq!(super::read(text), None, "{text}");
        }
    }
}
