//! Elements that ended without an attempt: one row per range of ordinals.

use std::sync::Arc;

use model::Cause;

use super::table::{Key, Kind, Table};
use crate::bytes::{Decoder, Encoder};
use crate::codes;
use crate::fact::{ElementsEnd, StateSet};

/// The table of spans, ordered by run, task and first ordinal.
pub(crate) struct Spans;

/// Consecutive elements that ended together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) run: u64,
    pub(crate) task: u32,
    pub(crate) first: u32,
    pub(crate) last: u32,
    pub(crate) end: ElementsEnd,
}

impl Table for Spans {
    type Row = Span;
    const KIND: Kind = Kind::Spans;

    fn key(row: &Span) -> Key {
        Key { run: row.run, task: row.task, ordinal: row.first, number: 0 }
    }

    fn last(row: &Span) -> Key {
        Key { run: row.run, task: row.task, ordinal: row.last, number: u32::MAX }
    }

    fn states(row: &Span) -> StateSet {
        StateSet::default().with(Some(row.end.state))
    }

    fn memory_bytes(_: &Span) -> usize {
        std::mem::size_of::<Span>()
    }

    fn encode(rows: &[&Span]) -> Vec<u8> {
        let mut out = Encoder::default();
        let mut run = 0;
        let mut at = 0;
        let mut latest: Option<&Cause> = None;
        for row in rows {
            out.number(row.run.wrapping_sub(run));
            out.number(u64::from(row.task));
            out.delta(at, u64::from(row.first));
            out.number(u64::from(row.last - row.first));
            out.number(u64::from(codes::state_code(row.end.state)));
            out.number(row.end.ended_ms);
            // A cause is stored once, however many spans it ended.
            let same = latest == Some(&*row.end.because);
            codes::write_cause(&mut out, (!same).then_some(&*row.end.because));
            run = row.run;
            at = u64::from(row.last);
            latest = Some(&*row.end.because);
        }
        out.0
    }

    fn decode(bytes: &[u8], rows: usize) -> Option<Vec<Span>> {
        let mut bytes = Decoder(bytes);
        let mut run = 0u64;
        let mut at = 0;
        let mut latest: Option<Arc<Cause>> = None;
        let mut found = Vec::with_capacity(rows);
        for _ in 0..rows {
            run = run.wrapping_add(bytes.number()?);
            let task = bytes.number32()?;
            let first = u32::try_from(bytes.delta(at)?).ok()?;
            let last = first.checked_add(bytes.number32()?)?;
            let state = codes::state(bytes.number()?)?;
            let ended_ms = bytes.number()?;
            latest = codes::read_cause(&mut bytes)?.or(latest);
            let end = ElementsEnd { state, because: latest.clone()?, ended_ms };
            at = u64::from(last);
            found.push(Span { run, task, first, last, end });
        }
        bytes.is_empty().then_some(found)
    }
}
