//! Reads a large document several times faster, if it uses only the basic features of YAML.
//!
//! The tree is built from tokens, without `serde`. With an anchor, a tag, an unusual
//! key or any fault, this gives up, and the complete reader decides what the document means.

use std::collections::BTreeSet;

use crate::fault::Position;
use crate::node::Node;
use crate::syntax;
use crate::tokens::{Token, parse_ahead};

/// Up to this many keys are compared one by one.
const KEYS_FEW_MAX: usize = 16;

type Take<'a> = &'a mut dyn FnMut(Node) -> Option<()>;

pub(crate) fn read(text: &str) -> Option<Node> {
    parse_ahead(text, |tokens| Reader { tokens, streamed: None }.document())
}

pub(crate) fn read_streamed(text: &str, key: &str, take: Take<'_>) -> Option<Node> {
    parse_ahead(text, |tokens| Reader { tokens, streamed: Some((key, take)) }.document())
}

struct Reader<'a, 'b, 'c> {
    tokens: &'b mut dyn Iterator<Item = (Position, Token<'a>)>,
    /// A key at the top, and what takes the items of its list.
    streamed: Option<(&'c str, Take<'c>)>,
}

impl<'a> Reader<'a, '_, '_> {
    fn document(&mut self) -> Option<Node> {
        let first = self.tokens.next()?;
        let root = self.node(first, 0)?;
        matches!(self.tokens.next()?.1, Token::EndOfFile).then_some(root)
    }

    fn node(&mut self, (position, token): (Position, Token<'a>), depth: usize) -> Option<Node> {
        match token {
            Token::Scalar { text, is_plain: true, .. } if is_null(&text) => {
                (text == "null").then_some(Node::Empty)
            }
            Token::Scalar { text, source, .. } => {
                syntax::check_scalar(source, position).ok()?;
                Some(Node::Value(text.into_owned()))
            }
            Token::ListStart => self.list(depth + 1, false),
            Token::MapStart => self.map(depth + 1),
            _ => None,
        }
    }

    fn list(&mut self, depth: usize, is_streamed: bool) -> Option<Node> {
        let mut items = Vec::new();
        loop {
            let (position, item) = match self.tokens.next()? {
                (_, Token::End) => return Some(Node::List(items)),
                item => (item.0, self.node(item, depth)?),
            };
            match &mut self.streamed {
                Some((_, take)) if is_streamed => take(item)?,
                _ => items.push((position, item)),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Option<Node> {
        let mut entries: Vec<(Position, String, Position, Node)> = Vec::new();
        loop {
            let (position, key) = match self.tokens.next()? {
                (_, Token::End) => break,
                (position, Token::Scalar { text, .. }) if is_word(&text) => (position, text),
                _ => return None,
            };
            let is_streamed = depth == 1 && self.streamed.as_ref().is_some_and(|of| of.0 == key);
            let (value_position, value) = match self.tokens.next()? {
                (at, Token::ListStart) if is_streamed => (at, self.list(depth + 1, true)?),
                value => (value.0, self.node(value, depth)?),
            };
            entries.push((position, key.into_owned(), value_position, value));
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::Node;

    /// Short texts are left to the complete reader.
    fn complete(text: &str) -> Option<Node> {
        crate::read(text, 1 << 20).ok()
    }

    const BASIC: [&str; 5] = [
        "# ä\nname: x # note\ntasks:\n  - name: \"t\\n1\"\n    needs: []\n    env: {A: 007, B: 'null', C: null}\n",
        "---\na: |\n  one\n  “two”\nb: >-\n  folded\n  text\nc: plain\n  again\nd:\n- [ü, 1.10, True, '']\r\n",
        "{\"$schema\": \"x\", \"tasks\": [{\"command\": [\"a\", 1e3, null], \"env\": {}}]}",
        "a:\n- b:\n  - c\n  d: [e, {f: g,},]\n- - h\n  - i\nj: k\n...\n",
        "- a: [\n    b, # note\n    c\n  ]\n\n-\n  ? d\n  : e\n",
    ];

    #[test]
    fn values_and_positions_are_those_of_the_complete_reader() {
        for text in BASIC {
            assert_eq!(super::read(text), Some(complete(text).unwrap()), "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::with_cases(2_000)
        })]

        #[test]
        fn a_mistyped_text_is_read_in_the_same_way_or_not_at_all(
            text in proptest::sample::select(&BASIC[..]),
            typos in proptest::collection::vec(
                (any::<prop::sample::Index>(), 0..3_usize, "[-:,?#&*!|>'\"\\[\\]{}a. \n\t]{0,2}"),
                1..3,
            ),
        ) {
            let mut text: Vec<char> = text.chars().collect();
            for (at, removed, inserted) in typos {
                let at = at.index(text.len());
                text.splice(at..text.len().min(at + removed), inserted.chars());
            }
            let text: String = text.into_iter().collect();
            if let Some(read) = super::read(&text) {
                prop_assert_eq!(Some(read), complete(&text), "{}", text);
            }
        }
    }

    #[test]
    fn only_the_items_of_the_list_at_the_top_are_streamed() {
        let items: String = (0..3_000).map(|at| format!("- {{tasks: [{at}]}}\n")).collect();
        let text = format!("before: [a]\ntasks:\n{items}after: {{tasks: [b]}}\n");
        let mut taken = Vec::new();
        let rest = super::read_streamed(&text, "tasks", &mut |item| {
            taken.push(item);
            Some(())
        });
        let Some(Node::Map(mut expected)) = super::read(&text) else { panic!("not a map") };
        let Node::List(items) = &mut expected[1].3 else { panic!("not a list") };
        assert!(taken.into_iter().eq(std::mem::take(items).into_iter().map(|(_, item)| item)));
        assert_eq!(rest, Some(Node::Map(expected)));

        assert_eq!(super::read_streamed(&text.repeat(20), "tasks", &mut |_| None), None);
        assert_eq!(super::read_streamed(&(text + "a: ["), "tasks", &mut |_| Some(())), None);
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
            "a: 1\n---\n",
            "a: 1\n--- &x\n",
            "a: “b”",
            "[a]: b",
        ] {
            assert_eq!(super::read(text), None, "{text}");
        }
    }
}
