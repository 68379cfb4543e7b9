//! The values of a document that uses only the basic features of YAML, in a form that is cheap to
//! pass on.
//!
//! The library's scanner finds scalars, indentation and brackets. Its parser would take as long again
//! to check their order, which takes few rules without anchors, tags and omitted values.

use std::borrow::Cow;
use std::mem::replace;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use serde_saphyr::granit_parser::{ScalarStyle, Scanner, Span, StrInput, TokenType};

use crate::fault::Position;

/// Tokens go from one thread to the other in batches of this size.
const BATCH_TOKENS: usize = 2_048;
/// How many batches the parser may be ahead.
const BATCHES_MAX: usize = 16;
/// How many lists and maps may be within each other.
const DEPTH_MAX: usize = 16;

pub(crate) enum Token<'a> {
    /// A scalar: its value, its source with any quotes, and whether it is without them.
    Scalar {
        text: Cow<'a, str>,
        source: &'a str,
        is_plain: bool,
    },
    ListStart,
    MapStart,
    /// The end of a list or a map.
    End,
    /// The end of the file.
    EndOfFile,
}

/// Lets `read` have the tokens of a text, up to a fault or anything that is not basic, while a thread
/// parses the next ones. That thread ends with the text or with `read`. `None` if it cannot be started.
pub(crate) fn parse_ahead<'a, T>(
    text: &'a str,
    read: impl FnOnce(&mut dyn Iterator<Item = (Position, Token<'a>)>) -> Option<T>,
) -> Option<T> {
    thread::scope(|scope| {
        let (sender, batches) = sync_channel(BATCHES_MAX);
        let parse = move || {
            let scanner = Scanner::new(StrInput::new(text));
            let (next, position) = (TokenType::StreamEnd, Position::default());
            Parser { text, scanner, next, position, source: "", batch: Vec::new(), sender }
                .document()
        };
        thread::Builder::new().name("yaml".to_owned()).spawn_scoped(scope, parse).ok()?;
        read(&mut batches.into_iter().flatten())
    })
}

/// Each method gives up with `None`.
struct Parser<'a> {
    text: &'a str,
    scanner: Scanner<'a, StrInput<'a>>,
    /// What the scanner has found last, where it is, and its source if it is a scalar.
    next: TokenType<'a>,
    position: Position,
    source: &'a str,
    batch: Vec<(Position, Token<'a>)>,
    sender: SyncSender<Vec<(Position, Token<'a>)>>,
}

impl<'a> Parser<'a> {
    fn document(mut self) -> Option<()> {
        self.advance()?;
        self.expect(&TokenType::StreamStart)?;
        self.skip(&TokenType::DocumentStart)?;
        self.value(0, true)?;
        self.skip(&TokenType::DocumentEnd)?;
        (self.next == TokenType::StreamEnd).then_some(())?;
        self.push(self.position, Token::EndOfFile)?;
        self.sender.send(self.batch).ok()
    }

    /// Within brackets, nothing `may_be_block`.
    fn value(&mut self, depth: usize, may_be_block: bool) -> Option<()> {
        let (start, items): (_, fn(&mut Self, usize) -> Option<()>) = match self.next {
            TokenType::Scalar(..) => return self.scalar(),
            TokenType::FlowSequenceStart => (Token::ListStart, Self::flow_list),
            TokenType::FlowMappingStart => (Token::MapStart, Self::flow_map),
            TokenType::BlockSequenceStart if may_be_block => (Token::ListStart, Self::block_list),
            TokenType::BlockMappingStart if may_be_block => (Token::MapStart, Self::block_map),
            _ => return None,
        };
        (depth < DEPTH_MAX).then_some(())?;
        self.push(self.position, start)?;
        self.advance()?;
        items(self, depth + 1)?;
        self.push(self.position, Token::End)
    }

    fn scalar(&mut self) -> Option<()> {
        let (position, source) = (self.position, self.source);
        let TokenType::Scalar(style, text) = self.advance()? else { return None };
        self.push(position, Token::Scalar { text, source, is_plain: style == ScalarStyle::Plain })
    }

    fn flow_list(&mut self, depth: usize) -> Option<()> {
        self.separated(&TokenType::FlowSequenceEnd, |parser| parser.value(depth, false))
    }

    fn flow_map(&mut self, depth: usize) -> Option<()> {
        self.separated(&TokenType::FlowMappingEnd, |parser| {
            parser.key()?;
            parser.value(depth, false)
        })
    }

    /// Items with commas between them, and perhaps after the last.
    fn separated(
        &mut self,
        end: &TokenType<'a>,
        item: impl Fn(&mut Self) -> Option<()>,
    ) -> Option<()> {
        while !self.skip(end)? {
            item(self)?;
            if !self.skip(&TokenType::FlowEntry)? {
                return self.expect(end);
            }
        }
        Some(())
    }

    fn block_list(&mut self, depth: usize) -> Option<()> {
        self.dashed_items(depth)?;
        self.expect(&TokenType::BlockEnd)
    }

    fn dashed_items(&mut self, depth: usize) -> Option<()> {
        while self.skip(&TokenType::BlockEntry)? {
            self.value(depth, true)?;
        }
        Some(())
    }

    fn block_map(&mut self, depth: usize) -> Option<()> {
        while !self.skip(&TokenType::BlockEnd)? {
            self.key()?;
            if self.next != TokenType::BlockEntry || depth == DEPTH_MAX {
                self.value(depth, true)?;
                continue;
            }
            // The scanner marks neither end of a list whose dashes are right below its key.
            self.push(self.position, Token::ListStart)?;
            self.dashed_items(depth + 1)?;
            self.push(self.position, Token::End)?;
        }
        Some(())
    }

    /// A key with its colon.
    fn key(&mut self) -> Option<()> {
        self.expect(&TokenType::Key)?;
        self.scalar()?;
        self.expect(&TokenType::Value)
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
        let (span, next) = self.scanner.next()?.ok()?.into_parts();
        self.position = position(&span);
        if let TokenType::Scalar(..) = next {
            self.source = span.slice(self.text)?;
        }
        Some(replace(&mut self.next, next))
    }

    fn push(&mut self, position: Position, token: Token<'a>) -> Option<()> {
        if self.batch.len() == BATCH_TOKENS {
            self.sender.send(replace(&mut self.batch, Vec::with_capacity(BATCH_TOKENS))).ok()?;
        }
        self.batch.push((position, token));
        Some(())
    }
}

fn position(span: &Span) -> Position {
    let small = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    Position {
        line: small(span.start.line()),
        column: small(span.start.col() + 1),
        width: small(span.len()),
    }
}
