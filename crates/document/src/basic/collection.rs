//! Finds where lists and maps begin, go on and end.

use super::cursor::Cursor;
use super::verbatim;
use crate::fault::Position;

/// A list or a map that is being read, or the document around them.
#[derive(Clone, Copy)]
pub(crate) struct Collection {
    pub(super) kind: Kind,
    /// The column of its keys or dashes, or of those around its brackets. Without any, it is 0.
    pub(super) indentation: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Document,
    FlowList,
    FlowMap,
    BlockList,
    BlockMap,
}

impl Collection {
    pub(crate) const DOCUMENT: Collection = Collection { kind: Kind::Document, indentation: 0 };

    pub(crate) fn is_map(self) -> bool {
        matches!(self.kind, Kind::FlowMap | Kind::BlockMap)
    }

    pub(crate) fn has_brackets(self) -> bool {
        matches!(self.kind, Kind::FlowList | Kind::FlowMap)
    }

    /// Whether what is next is indented enough to be within it. Generated lists in brackets often
    /// have a map at the start of each line, which the complete reader allows.
    pub(super) fn holds_next(self, cursor: &Cursor<'_>) -> bool {
        !cursor.is_first_in_line()
            || (cursor.column() > self.indentation && !cursor.is_at_end())
            || (self.kind == Kind::FlowList && cursor.peek() == Some(b'{'))
    }

    /// Enters its next value, if that is a list or a map.
    pub(crate) fn enter(self, cursor: &mut Cursor<'_>) -> Option<(Position, Collection)> {
        let block = |kind| Collection { kind, indentation: cursor.column() };
        if !self.holds_next(cursor) {
            // The dashes of a list may be right below its key.
            let is_list = self.kind == Kind::BlockMap
                && cursor.column() == self.indentation
                && cursor.is_at_word("-");
            return is_list.then(|| (after_dash(cursor), block(Kind::BlockList)));
        }
        let may_be_block =
            self.kind == Kind::BlockList || (cursor.is_first_in_line() && !self.has_brackets());
        let kind = match cursor.peek()? {
            b'[' => return Some((cursor.pass(1), Collection { kind: Kind::FlowList, ..self })),
            b'{' => return Some((cursor.pass(1), Collection { kind: Kind::FlowMap, ..self })),
            _ if may_be_block && cursor.is_at_word("-") => Kind::BlockList,
            _ if may_be_block && verbatim::key(cursor.rest(), false).is_some() => Kind::BlockMap,
            _ => return None,
        };
        Some((cursor.position(0), block(kind)))
    }

    /// Goes to its next item or entry, or leaves it if there is none.
    pub(crate) fn has_more(self, cursor: &mut Cursor<'_>, is_first: bool) -> Option<bool> {
        if self.has_brackets() {
            return self.has_more_in_brackets(cursor, is_first);
        }
        if !is_first {
            if cursor.is_at_end() {
                return Some(false);
            }
            if self.holds_next(cursor) {
                return None;
            }
        }
        let is_aligned = cursor.column() == self.indentation;
        Some(is_aligned && (self.is_map() || (cursor.is_at_word("-") && cursor.skip(b'-'))))
    }

    /// There are commas between the items, and perhaps after the last.
    fn has_more_in_brackets(self, cursor: &mut Cursor<'_>, is_first: bool) -> Option<bool> {
        let may_go_on = is_first || (self.holds_next(cursor) && cursor.skip(b','));
        if cursor.skip(if self.is_map() { b'}' } else { b']' }) {
            return Some(false);
        }
        (may_go_on && self.holds_next(cursor)).then_some(true)
    }
}

/// Where the complete reader places a list whose dashes are below its key: after the first dash, and
/// after the spaces and any comment in its line.
fn after_dash(cursor: &Cursor<'_>) -> Position {
    let line = &cursor.rest()[1..];
    let content = line.trim_start_matches(' ');
    let comment = content.lines().next().filter(|content| content.starts_with('#'));
    let skipped = 1 + line.len() - content.len() + comment.unwrap_or_default().chars().count();
    let dash = cursor.position(0);
    Position { column: dash.column.saturating_add(skipped as u32), ..dash }
}
