//! The column of how long attempts have had their room, which follows that of remote jobs in a block
//! of attempts.
//!
//! Each row has a number with its flag, and with one bit for each value that is not 0; then those values.

use model::Occupancy;

use crate::bytes::{Decoder, Encoder};
use crate::fact::AttemptFact;

/// The column; empty if all rows have the default.
pub(super) fn column(rows: &[&AttemptFact]) -> Vec<u8> {
    let mut column = Encoder::default();
    if rows.iter().any(|row| row.occupancy != Occupancy::default()) {
        for row in rows {
            let Occupancy {
                is_since_placement,
                until_ms,
                shared_cpu_ms,
                raised_memory_bytes,
                extra_gpu_milli,
            } = row.occupancy;
            let values = [until_ms, shared_cpu_ms, raised_memory_bytes, extra_gpu_milli];
            let set = || (0..values.len()).filter(|at| values[*at] > 0);
            column.number(set().map(|at| 2 << at).sum::<u64>() | u64::from(is_since_placement));
            set().for_each(|at| column.number(values[at]));
        }
    }
    column.0
}

/// `None` if the column is damaged.
pub(super) fn read(mut column: Decoder<'_>, rows: &mut [AttemptFact]) -> Option<()> {
    if column.is_empty() {
        return Some(());
    }
    for row in rows {
        let bits = column.number()?;
        let mut value = |at: u32| if bits & 2 << at == 0 { Some(0) } else { column.number() };
        row.occupancy = Occupancy {
            is_since_placement: bits & 1 == 1,
            until_ms: value(0)?,
            shared_cpu_ms: value(1)?,
            raised_memory_bytes: value(2)?,
            extra_gpu_milli: value(3)?,
        };
    }
    column.is_empty().then_some(())
}
