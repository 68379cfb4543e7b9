//! The events of the parser for the basic features of YAML, in a form that is cheap to pass on.

use std::borrow::Cow;
use std::sync::mpsc::sync_channel;
use std::thread;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, Span};

use crate::fault::Position;

/// Tokens go from one thread to the other in batches of this size.
const BATCH_TOKENS: usize = 2_048;
/// How many batches the parser may be ahead.
const BATCHES_MAX: usize = 16;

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

/// The tokens of a text, up to a fault or anything that is not basic.
pub(crate) fn tokens(text: &str) -> impl Iterator<Item = (Position, Token<'_>)> {
    let events = Parser::new_from_str(text).filter(|event| {
        !matches!(
            event,
            Ok((Event::StreamStart | Event::DocumentStart(_, None) | Event::DocumentEnd, _))
        )
    });
    events.map_while(|event| {
        let (event, span) = event.ok()?;
        let token = match event {
            Event::Scalar(value, style, 0, None) => Token::Scalar {
                text: value,
                source: span.slice(text)?,
                is_plain: style == ScalarStyle::Plain,
            },
            Event::SequenceStart(_, 0, None) => Token::ListStart,
            Event::MappingStart(_, 0, None) => Token::MapStart,
            Event::SequenceEnd | Event::MappingEnd => Token::End,
            Event::StreamEnd => Token::EndOfFile,
            _ => return None,
        };
        Some((position(span), token))
    })
}

/// Lets `read` have the tokens of a text while a thread parses the next ones. That thread ends with
/// the text or with `read`. `None` if it cannot be started.
pub(crate) fn parse_ahead<'a, T>(
    text: &'a str,
    read: impl FnOnce(&mut dyn Iterator<Item = (Position, Token<'a>)>) -> Option<T>,
) -> Option<T> {
    thread::scope(|scope| {
        let (sender, batches) = sync_channel(BATCHES_MAX);
        let parse = move || {
            let mut tokens = tokens(text);
            loop {
                let mut batch = Vec::with_capacity(BATCH_TOKENS);
                batch.extend(tokens.by_ref().take(BATCH_TOKENS));
                let is_last = batch.len() < BATCH_TOKENS;
                if sender.send(batch).is_err() || is_last {
                    return;
                }
            }
        };
        thread::Builder::new().name("yaml".to_owned()).spawn_scoped(scope, parse).ok()?;
        read(&mut batches.into_iter().flatten())
    })
}

fn position(span: Span) -> Position {
    let small = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    Position {
        line: small(span.start.line()),
        column: small(span.start.col() + 1),
        width: small(span.len()),
    }
}
