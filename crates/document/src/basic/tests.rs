//! Compares what is read with the result of the complete reader.

use proptest::prelude::*;

use super::{Collection, Cursor, has_ordinary_characters};
use crate::Node;
use crate::tests::{mistyped, same_seed};

fn read(text: &str) -> Option<Node> {
    let mut cursor = has_ordinary_characters(text).then(|| Cursor::new(text, usize::MAX))?;
    let (_, root) = Collection::DOCUMENT.enter(&mut cursor)?;
    let root = super::contents(&mut cursor, root, 1)?;
    cursor.end().map(|()| root)
}

fn complete(text: &str) -> Option<Node> {
    crate::read(text, 1 << 20).ok()
}

const BASIC: [&str; 13] = [
    "# ä\nname: x # note\ntasks:\n  - name: \"t\\n1\"\n    needs: []\n    env: {A: 007, B: 'null', C: null}\n",
    "---\na: |\n  one\n  “two”\nb: >-\n  folded\n  text\nc: plain\n  again\nd:\n- [ü, 1.10, True, '']\r\n",
    "{\"$schema\": \"x\", \"tasks\": [{\"command\": [\"a\", 1e3, null], \"env\": {}}]}",
    "a:\n- b:\n  - c\n  d: [e, {f: g,},]\n- - h\n  - i\nj: k\n...\n",
    "- a: [\n    b, # note\n    c\n  ]\n\n-\n  d: e\n",
    "{\n\t\"a\":\"ü\",\n\t\"b\" : [\"\\\"c\\u00e4\",-1,\n\t\t2\n\t]\n}\n",
    "a: [sh, -c, echo a:b  c#d, --e=f, 'it''s', \"g\th\"]\nb: http://c/d?e[0]={f}, g\nh: -i",
    "- a: 'one\n\n    two'\n  b: \"c \\\n    d\"\n  e: [f\n    g, 'h\n    i']\n- j\n  k\n\n- l\n",
    "a:\r\n  b: |+ # note\r\n    c\r\n\r\n  # d\r\n  e: |2-\r\n      f\r\n  g:\r\n    h\r\n",
    "- |\n # a\n\n- >\n  b\n\n   c\n- \"d\" # e\n- 'f': g\n  \"h\" : i\n- |-\n  j",
    "--- # a\n  b:   c  \n\n # d\n  e:\n    [f]\n  g:\n  # h\n   - i\n",
    "[a, {b: c d}, [\n], e\n f\n, \"g\"\n]",
    "a:\n  b: [\n{c: d},\n  {e: [f]},\n {g: ':h'}\n]\n  i: [:j, ?k]\n",
];

/// What random texts are made of.
const PIECES: [&str; 48] = [
    "a: ", "b: ", "c:", "d:\n", "\"e\":", "'f': ", "- ", "- ", "-", "-\n", "\n", "\n", "\n ",
    "\n  ", "\n  ", "\n    ", "\r\n", " ", "\t", "[", "]", "{", "}", ",", ", ", "g", "h i", "ä",
    "1.0", "null", "~", "'j'", "\"k\"", "'", "\"", "\\", " #", "#", ":", "?", "|\n", ">-\n", "---",
    "...", "\r", "\u{85}", "\u{a0}", "“",
];

/// A text that is mostly not YAML at all, within one that is.
fn jumbled() -> impl Strategy<Value = String> {
    let around = [("", ""), ("x: ", ""), ("x:\n- ", "\ny: z"), ("x: [", "]"), ("{x: ", "}")];
    let pieces = prop::collection::vec(prop::sample::select(&PIECES[..]), 1..7);
    (prop::sample::select(around.to_vec()), pieces)
        .prop_map(|((before, after), pieces)| [before, &pieces.concat(), after].concat())
}

#[test]
fn values_and_positions_are_those_of_the_complete_reader() {
    for text in BASIC {
        assert_eq!(read(text), Some(complete(text).unwrap()), "{text}");
    }
}

proptest! {
    #![proptest_config(same_seed())]

    #[test]
    fn a_mistyped_text_is_read_in_the_same_way_or_not_at_all(text in mistyped(&BASIC)) {
        if let Some(read) = read(&text) {
            prop_assert_eq!(Some(read), complete(&text), "{:?}", text);
        }
    }

    #[test]
    fn a_jumbled_text_is_read_in_the_same_way_or_not_at_all(text in jumbled()) {
        if let Some(read) = read(&text) {
            prop_assert_eq!(Some(read), complete(&text), "{:?}", text);
        }
    }
}

#[test]
fn everything_else_is_left_to_the_complete_reader() {
    let many: String = (0..20).map(|at| format!("k{}: 1\n", at % 19)).collect();
    let deep = "[".repeat(17) + &"]".repeat(17);
    let far = format!("a{}: b", " ".repeat(1_024));
    let indented = format!("{}a: \"\\n\"", " ".repeat(200));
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
        &far,
        &indented,
        "a: [#\n b]",
        "[:\n a]",
        "[a,\n--- b]",
        "[a, -]",
        "a: ['b\n\t']",
        "a:\n- \tb",
        "a: [",
        "a: 1\n---\nb: 2",
        "a: 1\n---\n",
        "a: 1\n--- &x\n",
        "a: “b”",
        "[a]: b",
        "? a\n: b",
        "a:\n\tb: c",
        "a: b\rc: d",
        "a: b\u{7}",
        "a: b # \u{7}",
        "a: b\u{feff}c",
    ] {
        assert_eq!(read(text), None, "{text}");
    }
}
