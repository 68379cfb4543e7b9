//! Reads keys and scalars.
//!
//! Most are a piece of one line, and are taken as they are written. Escapes, blocks and folded lines
//! are left to the library's scanner.

use std::iter::repeat_n;

use serde_saphyr::granit_parser::{BufferedInput, ScalarStyle, Scanner, TokenType};

use super::collection::Collection;
use super::cursor::Cursor;
use super::verbatim;
use crate::fault::Position;
use crate::node::Node;
use crate::syntax::{self, is_null};

/// The scanner reads the indentation again for each scalar, so the time would be quadratic.
const INDENTATION_MAX: usize = 200;

/// The next value of `outer`, which is no list or map.
pub(super) fn value(cursor: &mut Cursor<'_>, outer: Collection) -> Option<(Position, Node)> {
    outer.holds_next(cursor).then_some(())?;
    if let Some(found) = verbatim::scalar(cursor.rest(), outer.has_brackets()) {
        let mut after = cursor.clone();
        let position = after.pass(found.source.len());
        let is_separator = outer.has_brackets() && matches!(after.peek(), Some(b',' | b']' | b'}'));
        let goes_on = after.is_first_in_line() && outer.holds_next(&after) && !is_separator;
        if !goes_on {
            *cursor = after;
            syntax::check_scalar(found.source, position).ok()?;
            return Some((position, node(found.text.to_owned(), found.is_plain())?));
        }
    }
    scanned(cursor, outer)
}

/// The next key of `map`, with its colon.
pub(super) fn key<'a>(cursor: &mut Cursor<'a>, map: Collection) -> Option<(Position, &'a str)> {
    let found = verbatim::key(cursor.rest(), map.has_brackets())?;
    let position = cursor.pass(found.source.len());
    syntax::check_scalar(found.source, position).ok()?;
    (is_word(found.text) && cursor.skip(b':')).then_some((position, found.text))
}

/// Lets the library read the next scalar, as the value of a key that is indented like `outer`.
fn scanned(cursor: &mut Cursor<'_>, outer: Collection) -> Option<(Position, Node)> {
    // The scanner would pass over these, and read a later scalar.
    (!matches!(cursor.peek()?, b'\t' | b'#' | b':')).then_some(())?;
    (outer.indentation <= INDENTATION_MAX).then_some(())?;
    let mut before: String = match outer.indentation.checked_sub(1) {
        Some(spaces) => repeat_n(" ", spaces).chain(["k: "]).collect(),
        None => "--- ".to_owned(),
    };
    if outer.has_brackets() {
        // After a key without quotes, the scanner would allow one column less of indentation.
        before.push_str("{'k': ");
    }
    let scanner = Scanner::new(BufferedInput::new(before.chars().chain(cursor.rest().chars())));
    let token =
        scanner.map_while(Result::ok).find(|token| token.span().end.index() > before.len())?;
    let (span, TokenType::Scalar(style, text)) = token.into_parts() else { return None };
    // A block begins in the line after its `|`.
    cursor.pass_characters(span.start.index().checked_sub(before.len())?);
    let (position, start) = (cursor.position(span.len()), cursor.rest());
    cursor.pass_characters(span.len());
    syntax::check_scalar(&start[..start.len() - cursor.rest().len()], position).ok()?;
    cursor.skip_space();
    Some((position, node(text.into_owned(), style == ScalarStyle::Plain)?))
}

fn node(text: String, is_plain: bool) -> Option<Node> {
    if is_plain && is_null(&text) {
        return (text == "null").then_some(Node::Empty);
    }
    Some(Node::Value(text))
}

/// Whether a key can only be taken as text.
fn is_word(key: &str) -> bool {
    key.starts_with(|c: char| c.is_ascii_alphabetic() || c == '$')
        && key.is_ascii()
        && !is_null(key)
}
