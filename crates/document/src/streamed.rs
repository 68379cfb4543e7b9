//! Reads the long list of a large document item by item, each half on its own thread.
//!
//! Where an item begins is only known once everything before it is read, so the middle is a guess.
//! The second thread reads the document as if the items before the middle were missing. Its result
//! counts only if the first thread finds an item there.

use std::panic::resume_unwind;
use std::thread;

use crate::basic::{self, Collection, Cursor};
use crate::node::Node;

/// How many bytes of its first key tell an item from what is within one.
const KEY_BYTES_MAX: usize = 64;

/// The items of a part of a list.
pub type Items<'a> = &'a mut dyn Iterator<Item = Node>;

pub(crate) fn read<T: Send>(
    text: &str,
    values_max: usize,
    key: &str,
    take: impl Fn(Items<'_>) -> Option<T> + Sync,
) -> Option<(Node, Vec<T>)> {
    basic::has_ordinary_characters(text).then_some(())?;
    let read = |text: &str, until: Option<Start>| {
        let mut taken = None;
        let rest = document(text, values_max, key, until, |list| {
            let all = take(list).filter(|_| list.state != State::Open)?;
            taken = Some((all, list.state));
            (list.state == State::Ended).then_some(())
        });
        Some((rest, taken?))
    };
    thread::scope(|scope| {
        let second = guess_middle(text, values_max, key).and_then(|(first, middle)| {
            let work = move || read(&[&text[..first], &text[middle.offset..]].concat(), None);
            let thread = thread::Builder::new().name("yaml".to_owned());
            Some((middle, thread.spawn_scoped(scope, work).ok()?))
        });
        let (rest, (first, state)) = read(text, second.as_ref().map(|(middle, _)| *middle))?;
        if state != State::Interrupted {
            return Some((rest?, vec![first]));
        }
        let (rest, (second, _)) = second?.1.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        Some((rest?, vec![first, second]))
    })
}

/// Where an item begins.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Start {
    offset: usize,
    /// The column, unless the list has brackets.
    indentation: Option<usize>,
}

/// The offset of the first item, and a place after the middle of the text that could replace it.
fn guess_middle(text: &str, values_max: usize, key: &str) -> Option<(usize, Start)> {
    let mut starts = Vec::new();
    document(text, values_max, key, None, |list| {
        while starts.len() < 2 && list.next().is_some() {
            starts.push(list.last_start?);
        }
        None
    });
    let [first, second] = starts[..] else { return None };
    // Such as `\n  - name:` or `, {"name":`.
    let separator = text[..second.offset].trim_end_matches([' ', '\n', '\r', '\t', '-', ',']).len();
    let colon = text[second.offset..].find(':').filter(|at| *at < KEY_BYTES_MAX)?;
    let pattern = &text[separator..=second.offset + colon];
    let half = text.ceil_char_boundary((first.offset + text.len()) / 2);
    let offset = half + text[half..].find(pattern)? + (second.offset - separator);
    Some((first.offset, Start { offset, ..first }))
}

/// Reads a document that is a map, but lets `read_list` read the list of `key`.
fn document(
    text: &str,
    values_max: usize,
    key: &str,
    until: Option<Start>,
    read_list: impl FnOnce(&mut List<'_, '_>) -> Option<()>,
) -> Option<Node> {
    let (mut cursor, mut read_list) = (Cursor::new(text, values_max), Some(read_list));
    let (_, root) = Collection::DOCUMENT.enter(&mut cursor).filter(|(_, root)| root.is_map())?;
    let rest = basic::map(&mut cursor, root, |cursor, name| {
        if name != key {
            return basic::value(cursor, root, 1);
        }
        let (position, collection) = root.enter(cursor).filter(|(_, list)| !list.is_map())?;
        let (state, is_first, last_start) = (State::Open, true, None);
        let values_left = cursor.values_left;
        let mut list = List { cursor, collection, values_max, until, state, is_first, last_start };
        read_list.take()?(&mut list)?;
        cursor.values_left = values_left;
        Some((position, Node::List(Vec::new())))
    })?;
    cursor.end().map(|()| rest)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    Ended,
    /// The other thread reads on from here.
    Interrupted,
    Faulty,
}

/// A list that is being read.
struct List<'a, 'b> {
    cursor: &'b mut Cursor<'a>,
    collection: Collection,
    /// The limit for each item.
    values_max: usize,
    until: Option<Start>,
    state: State,
    is_first: bool,
    last_start: Option<Start>,
}

impl List<'_, '_> {
    fn item(&mut self) -> Result<Node, State> {
        let is_first = std::mem::take(&mut self.is_first);
        if !self.collection.has_more(self.cursor, is_first).ok_or(State::Faulty)? {
            return Err(State::Ended);
        }
        let indentation = (!self.collection.has_brackets()).then(|| self.cursor.column());
        self.last_start = Some(Start { offset: self.cursor.offset(), indentation });
        if self.last_start == self.until {
            return Err(State::Interrupted);
        }
        self.cursor.values_left = self.values_max;
        let (_, item) = basic::value(self.cursor, self.collection, 2).ok_or(State::Faulty)?;
        Ok(item)
    }
}

impl Iterator for List<'_, '_> {
    type Item = Node;

    fn next(&mut self) -> Option<Node> {
        (self.state == State::Open).then_some(())?;
        self.item().map_err(|state| self.state = state).ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::tests::{mistyped, same_seed};

    /// Reads the list `t`, and puts its items back. Also says how many parts there were.
    fn joined(text: &str) -> Option<(Node, usize)> {
        let (mut rest, parts) = read(text, 1_000, "t", |items| Some(items.collect::<Vec<_>>()))?;
        let (count, Node::Map(entries)) = (parts.len(), &mut rest) else { panic!("not a map") };
        let entry = entries.iter_mut().find(|entry| entry.1 == "t").unwrap();
        assert_eq!(entry.3, Node::List(Vec::new()));
        entry.3 = Node::List(parts.concat().into_iter().map(|item| (entry.2, item)).collect());
        Some((rest, count))
    }

    fn is_read_as(text: &str, expected: &Node) -> bool {
        crate::read(text, 1 << 20).is_ok_and(|read| read.means_the_same(expected))
    }

    const HALVED: [&str; 5] = [
        "a: ä\nt:\n  - n: 1\n    t: [b]\n  - n: |\n      c\n  - n: 'ö'\n  - n: 4\n  - n: 5\n    d: e\nf: {t: [g]}\n",
        "t:\r\n- n: 1\r\n- n: 2\r\n- n: 3\r\n- n: 4\r\n  a:\r\n  - b\r\n- n: 5\r\nc: d\r\n",
        "t:\n- {n: 1}\n- {n: 2}\n- {n: 3}\n- {n: 4}\n- {n: 5}\n",
        "{\"t\":[{\"n\":1},{\"n\":[2]},{\"n\":3},{\"n\":4},{\"n\":5}],\"a\":1}",
        "t: [\n  {n: 1},\n  {n: 2},\n  {n: 3},\n  {n: 4},\n  {n: 5},\n ]\na: b\n",
    ];

    #[test]
    fn the_halves_of_a_list_have_all_of_it() {
        for text in HALVED {
            let (read, parts) = joined(text).unwrap();
            assert!(is_read_as(text, &read) && parts == 2, "{text}");
        }
    }

    #[test]
    fn what_only_looks_like_an_item_does_not_split_a_list() {
        for text in [
            "t:\n- n: 1\n- n: 2\nfinally:\n- n: 3\n- n: 4\n- n: 5\n",
            "t: [{n: 1}, {n: 2}, {n: [a, b, c, d, e, f, g, {n: 3}]}]",
            "t: [{n: 1}, {n: 2}, {n: 'and this is a text, {n: 3}, {n: 4'}]",
            "t:\n-   n: 1\n    a: b\n- n: 2\n- n: 3\n- n: 4\n- n: 5\n- n: 6\n  a: c\n",
            "t: [a, b]",
        ] {
            let (read, parts) = joined(text).unwrap();
            assert!(is_read_as(text, &read) && parts == 1, "{text}");
        }
    }

    #[test]
    fn nothing_is_returned_unless_everything_is_read() {
        let twice = "t:\n- n: 1\n- n: 2\nt:\n- n: 3\n- n: 4\n- n: 5\n";
        for text in [twice, &HALVED[2].replace('1', "["), &HALVED[2].replace('5', "["), "a: b"] {
            assert_eq!(joined(text), None, "{text}");
        }
        assert_eq!(read(HALVED[2], 1_000, "t", |items| items.next()), None);
        for refused in ["1", "5"].map(|text| Node::Value(text.to_owned())) {
            let is_good =
                |item: Node| !matches!(item, Node::Map(entries) if entries[0].3 == refused);
            let take = |mut items: Items<'_>| Iterator::all(&mut items, is_good).then_some(());
            assert_eq!(read(HALVED[2], 1_000, "t", take), None);
        }
    }

    proptest! {
        #![proptest_config(same_seed())]

        #[test]
        fn a_mistyped_text_is_read_in_the_same_way_or_not_at_all(text in mistyped(&HALVED)) {
            if let Some((read, _)) = joined(&text) {
                prop_assert!(is_read_as(&text, &read), "{}", text);
            }
        }
    }
}
