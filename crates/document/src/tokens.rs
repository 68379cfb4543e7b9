//! Follows the tokens of a document that uses only the basic features of YAML.
//!
//! The library's scanner finds scalars, indentation and brackets. Its parser would take as long again
//! to check their order, which takes few rules without anchors, tags and omitted values.

use std::borrow::Cow;
use std::mem::replace;

use serde_saphyr::granit_parser::{Marker, ScalarStyle, Scanner, Span, StrInput, TokenType};

use crate::fault::Position;

/// The ways to write a list or a map.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Collection {
    FlowList,
    FlowMap,
    BlockList,
    BlockMap,
    /// A list whose dashes are right below its key. The scanner marks neither of its ends.
    UnindentedList,
}

impl Collection {
    pub(crate) fn is_map(self) -> bool {
        matches!(self, Collection::FlowMap | Collection::BlockMap)
    }
}

pub(crate) struct Scalar<'a> {
    pub(crate) text: Cow<'a, str>,
    /// As it is written, with any quotes.
    pub(crate) source: &'a str,
    pub(crate) is_plain: bool,
}

/// Each method gives up with `None` at a fault, and at anything that is not basic.
pub(crate) struct Tokens<'a> {
    text: &'a str,
    scanner: Scanner<'a, StrInput<'a>>,
    next: TokenType<'a>,
    /// Where it begins and ends.
    marks: [Marker; 2],
}

impl<'a> Tokens<'a> {
    /// Goes to the value of a document.
    pub(crate) fn new(text: &'a str) -> Option<Tokens<'a>> {
        let (scanner, next) = (Scanner::new(StrInput::new(text)), TokenType::StreamEnd);
        let mut tokens = Tokens { text, scanner, next, marks: Default::default() };
        tokens.advance()?;
        tokens.expect(&TokenType::StreamStart)?;
        tokens.skip(&TokenType::DocumentStart)?;
        Some(tokens)
    }

    /// Checks that nothing follows the value of the document.
    pub(crate) fn end(mut self) -> Option<()> {
        self.skip(&TokenType::DocumentEnd)?;
        (self.next == TokenType::StreamEnd).then_some(())
    }

    /// Where the next token is.
    pub(crate) fn position(&self) -> Position {
        let small = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Position {
            line: small(self.marks[0].line()),
            column: small(self.marks[0].col() + 1),
            width: small(self.span().len()),
        }
    }

    /// The byte at which a map begins, if one is next.
    pub(crate) fn map_offset(&self) -> Option<usize> {
        let is_map =
            matches!(self.next, TokenType::FlowMappingStart | TokenType::BlockMappingStart);
        self.marks[0].byte_offset().filter(|_| is_map)
    }

    pub(crate) fn is_scalar(&self) -> bool {
        matches!(self.next, TokenType::Scalar(..))
    }

    pub(crate) fn scalar(&mut self) -> Option<Scalar<'a>> {
        let source = self.span().slice(self.text)?;
        let TokenType::Scalar(style, text) = self.advance()? else { return None };
        Some(Scalar { text, source, is_plain: style == ScalarStyle::Plain })
    }

    /// A key with its colon.
    pub(crate) fn key(&mut self) -> Option<(Position, Cow<'a, str>)> {
        self.expect(&TokenType::Key)?;
        let key = (self.position(), self.scalar()?.text);
        self.expect(&TokenType::Value).map(|()| key)
    }

    /// Enters a list or a map, which is a value of `outer` or of the document.
    pub(crate) fn enter(&mut self, outer: Option<Collection>) -> Option<Collection> {
        let may_be_block = !matches!(outer, Some(Collection::FlowList | Collection::FlowMap));
        let collection = match self.next {
            TokenType::FlowSequenceStart => Collection::FlowList,
            TokenType::FlowMappingStart => Collection::FlowMap,
            TokenType::BlockSequenceStart if may_be_block => Collection::BlockList,
            TokenType::BlockMappingStart if may_be_block => Collection::BlockMap,
            TokenType::BlockEntry if outer == Some(Collection::BlockMap) => {
                return Some(Collection::UnindentedList);
            }
            _ => return None,
        };
        self.advance().map(|_| collection)
    }

    /// Goes to the next item or entry, or leaves the collection if there is none.
    pub(crate) fn has_more(&mut self, collection: Collection, is_first: bool) -> Option<bool> {
        match collection {
            Collection::FlowList => self.has_more_until(&TokenType::FlowSequenceEnd, is_first),
            Collection::FlowMap => self.has_more_until(&TokenType::FlowMappingEnd, is_first),
            Collection::BlockList if self.next != TokenType::BlockEntry => {
                self.expect(&TokenType::BlockEnd).map(|()| false)
            }
            Collection::BlockList | Collection::UnindentedList => self.skip(&TokenType::BlockEntry),
            Collection::BlockMap => Some(!self.skip(&TokenType::BlockEnd)?),
        }
    }

    /// Within brackets there are commas between items, and perhaps after the last.
    fn has_more_until(&mut self, end: &TokenType<'a>, is_first: bool) -> Option<bool> {
        match is_first || self.skip(&TokenType::FlowEntry)? {
            true => Some(!self.skip(end)?),
            false => self.expect(end).map(|()| false),
        }
    }

    fn expect(&mut self, wanted: &TokenType<'a>) -> Option<()> {
        self.skip(wanted)?.then_some(())
    }

    /// Skips what is next if it is `wanted`, and says whether it was.
    fn skip(&mut self, wanted: &TokenType<'a>) -> Option<bool> {
        if self.next != *wanted {
            return Some(false);
        }
        self.advance().map(|_| true)
    }

    /// Scans on, and returns what was next.
    fn advance(&mut self) -> Option<TokenType<'a>> {
        // A token is large. Moving it out of its `Result` would add a tenth to the time.
        let Some(Ok(token)) = &self.scanner.next() else { return None };
        self.marks = [token.span().start, token.span().end];
        Some(replace(&mut self.next, token.token_type().clone()))
    }

    fn span(&self) -> Span {
        Span::new(self.marks[0], self.marks[1])
    }
}
