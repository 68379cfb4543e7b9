//! The column of the jobs that attempts had at other services. It lists only the rows that have one.

use model::RemoteJob;

use crate::bytes::{Decoder, Encoder};
use crate::fact::AttemptFact;

pub(super) fn column(rows: &[&AttemptFact]) -> Vec<u8> {
    let mut column = Encoder::default();
    for (at, row) in rows.iter().enumerate() {
        let Some(RemoteJob { id, interruption }) = row.outcome.remote.get() else { continue };
        column.number(at as u64);
        column.text(id);
        column.text(interruption);
    }
    column.0
}

/// `None` if the column is damaged.
pub(super) fn read(mut column: Decoder<'_>, rows: &mut [AttemptFact]) -> Option<()> {
    while !column.is_empty() {
        let row = rows.get_mut(usize::try_from(column.number()?).ok()?)?;
        row.outcome.remote = RemoteJob { id: column.text()?, interruption: column.text()? }.into();
    }
    Some(())
}
