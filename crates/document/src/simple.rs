//! Reads a large document several times faster, if it uses only the basic features of YAML.
//!
//! The tree is built from tokens, without `serde`. With an anchor, a tag, an unusual
//! key or any fault, this gives up, and the complete reader decides what the document means.

use std::collections::BTreeSet;

use crate::fault::Position;
use crate::node::Node;
use crate::syntax;
use crate::tokens::{Collection, Scalar, Tokens};

/// How many lists and maps may be within each other.
const DEPTH_MAX: usize = 16;
/// Up to this many keys are compared one by one.
const KEYS_FEW_MAX: usize = 16;

pub(crate) fn read(text: &str) -> Option<Node> {
    let mut tokens = Tokens::new(text)?;
    let root = value(&mut tokens, None, 0)?;
    tokens.end().map(|()| root)
}

/// The next value, which is within `depth` lists and maps.
pub(crate) fn value(
    tokens: &mut Tokens<'_>,
    outer: Option<Collection>,
    depth: usize,
) -> Option<Node> {
    if tokens.is_scalar() {
        return scalar(tokens.position(), tokens.scalar()?);
    }
    let collection = tokens.enter(outer).filter(|_| depth < DEPTH_MAX)?;
    let inner = |tokens: &mut Tokens<'_>| value(tokens, Some(collection), depth + 1);
    if collection.is_map() {
        return map(tokens, collection, |tokens, _| inner(tokens));
    }
    let mut items = Vec::new();
    while tokens.has_more(collection, items.is_empty())? {
        items.push((tokens.position(), inner(tokens)?));
    }
    Some(Node::List(items))
}

/// The entries of a map that has been entered. `value` reads the value of a key.
pub(crate) fn map<'a>(
    tokens: &mut Tokens<'a>,
    collection: Collection,
    mut value: impl FnMut(&mut Tokens<'a>, &str) -> Option<Node>,
) -> Option<Node> {
    let mut entries: Vec<(Position, String, Position, Node)> = Vec::new();
    while tokens.has_more(collection, entries.is_empty())? {
        let (position, key) = tokens.key().filter(|(_, key)| is_word(key))?;
        let (value_position, value) = (tokens.position(), value(tokens, &key)?);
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

fn scalar(position: Position, Scalar { text, source, is_plain }: Scalar<'_>) -> Option<Node> {
    if is_plain && is_null(&text) {
        return (text == "null").then_some(Node::Empty);
    }
    syntax::check_scalar(source, position).ok()?;
    Some(Node::Value(text.into_owned()))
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
    use crate::tests::{mistyped, same_seed};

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
        #![proptest_config(same_seed())]

        #[test]
        fn a_mistyped_text_is_read_in_the_same_way_or_not_at_all(text in mistyped(&BASIC)) {
            if let Some(read) = super::read(&text) {
                prop_assert_eq!(Some(read), complete(&text), "{}", text);
            }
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
            "a: 1\n---\n",
            "a: 1\n--- &x\n",
            "a: “b”",
            "[a]: b",
        ] {
            assert_eq!(super::read(text), None, "{text}");
        }
    }
}
