//! Reads a large document several times faster, if it uses only the basic features of YAML.
//!
//! At an anchor, a tag, an unusual key, an omitted value or any fault, each function gives up with
//! `None`, and the complete reader decides what the document means. So this may refuse anything,
//! but what it accepts must be what that reader makes of it, with the same positions.

mod collection;
mod cursor;
mod scalar;
#[cfg(test)]
mod tests;
mod verbatim;

use std::collections::BTreeSet;

pub(crate) use collection::Collection;
pub(crate) use cursor::{Cursor, has_ordinary_characters};

use crate::fault::Position;
use crate::node::Node;
use crate::size::MAP_VALUES;

/// How many lists and maps may be within each other.
const DEPTH_MAX: usize = 16;
/// Up to this many keys are compared one by one.
const KEYS_FEW_MAX: usize = 16;

/// The next value of `outer`, which is within `depth` lists and maps.
pub(crate) fn value(
    cursor: &mut Cursor<'_>,
    outer: Collection,
    depth: usize,
) -> Option<(Position, Node)> {
    cursor.count(1)?;
    match outer.enter(cursor) {
        Some((position, inner)) => Some((position, contents(cursor, inner, depth + 1)?)),
        None => scalar::value(cursor, outer),
    }
}

/// What is in a list or a map that has been entered.
fn contents(cursor: &mut Cursor<'_>, collection: Collection, depth: usize) -> Option<Node> {
    (depth <= DEPTH_MAX).then_some(())?;
    if collection.is_map() {
        return map(cursor, collection, |cursor, _| value(cursor, collection, depth));
    }
    let mut items = Vec::new();
    while collection.has_more(cursor, items.is_empty())? {
        items.push(value(cursor, collection, depth)?);
    }
    Some(Node::List(items))
}

/// The entries of a map that has been entered. `value` reads the value of a key.
pub(crate) fn map<'a>(
    cursor: &mut Cursor<'a>,
    map: Collection,
    mut value: impl FnMut(&mut Cursor<'a>, &str) -> Option<(Position, Node)>,
) -> Option<Node> {
    let mut entries: Vec<(Position, String, Position, Node)> = Vec::new();
    cursor.count(MAP_VALUES - 1)?;
    while map.has_more(cursor, entries.is_empty())? {
        let (position, key) = scalar::key(cursor, map)?;
        cursor.count(1)?;
        let (value_position, value) = value(cursor, key)?;
        entries.push((position, key.to_owned(), value_position, value));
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
