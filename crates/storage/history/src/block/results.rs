//! The column of results, which follows the others in a block of attempts.
//!
//! It lists only the rows that have any.

use model::Results;

use crate::bytes::{Decoder, Encoder};
use crate::fact::AttemptFact;

pub(super) fn column(rows: &[&AttemptFact]) -> Vec<u8> {
    let mut column = Encoder::default();
    for (at, row) in rows.iter().enumerate() {
        let Some(Results { result, items, fault, .. }) = row.outcome.results.get() else {
            continue;
        };
        column.number(at as u64);
        for text in [result, items] {
            column.number(u64::from(text.is_some()));
            if let Some(text) = text {
                column.text(text);
            }
        }
        column.text(fault);
    }
    column.0
}

/// `None` if the column is damaged.
pub(super) fn read(mut column: Decoder<'_>, rows: &mut [AttemptFact]) -> Option<()> {
    while !column.is_empty() {
        let row = rows.get_mut(usize::try_from(column.number()?).ok()?)?;
        let mut text = || match column.number()? {
            0 => Some(None),
            _ => Some(Some(column.str()?.into())),
        };
        let result = text()?;
        let items = text()?;
        row.outcome.results =
            Results { result, items, fault: column.text()?, ..Results::default() }.into();
    }
    Some(())
}
