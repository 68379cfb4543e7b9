//! Parses a document into a tree of values with their positions.

use std::borrow::Cow;

use crate::compose::{Composer, Taken};
use crate::fault::{Fault, Position};
use crate::node::Node;
use crate::syntax;

/// The limit for a document that is read as a whole.
const VALUES_MAX: usize = 1_000_000;

/// How large a document may be.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The size of its text.
    pub bytes_max: usize,
    /// The number of values in each item of its long list, and in the rest of it. Keys count, a map
    /// counts as [`crate::MAP_VALUES`], and an alias as what it stands for.
    pub values_max: usize,
}

/// Parses a document of at most `bytes_max` bytes.
pub fn read(text: &str, bytes_max: usize) -> Result<Node, Fault> {
    let text = prepare(text, bytes_max)?;
    Ok(Composer::new(&text, VALUES_MAX, None).document()?.unwrap_or(Node::Empty))
}

/// Parses a document, and passes each item of its list `key` to `take` as soon as it is read.
/// Returns the document with the items that `take` has kept, or `None` if that has stopped.
///
/// A list with an anchor or from an alias is not passed on, but stays in the document.
pub fn read_items(
    text: &str,
    limits: Limits,
    key: &str,
    mut take: impl FnMut(Position, Node) -> Taken,
) -> Result<Option<Node>, Fault> {
    let text = prepare(text, limits.bytes_max)?;
    Composer::new(&text, limits.values_max, Some((key, &mut take))).document()
}

/// The text as the parser needs it.
fn prepare(text: &str, bytes_max: usize) -> Result<Cow<'_, str>, Fault> {
    if text.len() > bytes_max {
        let problem =
            format!("the file has {} bytes, which exceeds the limit of {bytes_max}", text.len());
        return Err(Fault::at(Position::default(), problem));
    }
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    syntax::check_text(text)?;
    Ok(syntax::escape_json(text))
}
