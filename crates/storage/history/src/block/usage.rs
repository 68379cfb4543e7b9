//! The column of what attempts have used, which follows that of results in a block of attempts.
//!
//! Each row has one bit for each value that differs from the row before, and then those values.

use model::{Controllers, Oom, Usage};

use crate::bytes::{Decoder, Encoder};
use crate::fact::AttemptFact;

const VALUES: usize = 8;

/// The column; empty if no row has any usage.
pub(super) fn column(rows: &[&AttemptFact]) -> Vec<u8> {
    let mut column = Encoder::default();
    let mut last = [0; VALUES];
    if rows.iter().any(|row| row.outcome.usage.get().is_some()) {
        for values in rows.iter().map(|row| values(&row.outcome.usage)) {
            let changed = || (0..VALUES).filter(|at| values[*at] != last[*at]);
            column.number(changed().map(|at| 1 << at).sum());
            changed().for_each(|at| column.number(values[at]));
            last = values;
        }
    }
    column.0
}

/// `None` if the column is damaged.
pub(super) fn read(mut column: Decoder<'_>, rows: &mut [AttemptFact]) -> Option<()> {
    if column.is_empty() {
        return Some(());
    }
    let mut values = [0; VALUES];
    for row in rows {
        let changed = column.number()?;
        for at in (0..VALUES).filter(|at| changed >> at & 1 == 1) {
            values[at] = column.number()?;
        }
        row.outcome.usage = usage(values)?.into();
    }
    column.is_empty().then_some(())
}

fn values(usage: &Usage) -> [u64; VALUES] {
    let oom = match usage.oom {
        None => 0,
        Some(Oom::Limit) => 1,
        Some(Oom::Machine) => 2,
    };
    [
        usage.memory_peak_bytes,
        usage.memory_limit_bytes,
        usage.read_bytes,
        usage.written_bytes,
        oom,
        usage.pids_limit_reached,
        usage.unenforced.bits().into(),
        usage.exit_after_request_ms,
    ]
}

fn usage(values: [u64; VALUES]) -> Option<Usage> {
    Some(Usage {
        memory_peak_bytes: values[0],
        memory_limit_bytes: values[1],
        read_bytes: values[2],
        written_bytes: values[3],
        oom: *[None, Some(Oom::Limit), Some(Oom::Machine)].get(usize::try_from(values[4]).ok()?)?,
        pids_limit_reached: values[5],
        unenforced: Controllers::from_bits(values[6].try_into().ok()?),
        exit_after_request_ms: values[7],
    })
}
