//! The column of checkpoints, which follows those of artifacts in a block of attempts. It lists only
//! the rows that have one.

use model::Artifacts;

use crate::bytes::{Decoder, Encoder};
use crate::fact::AttemptFact;

pub(super) fn column(rows: &[&AttemptFact]) -> Vec<u8> {
    let mut column = Encoder::default();
    for (at, row) in rows.iter().enumerate() {
        let Some(checkpoint) = row.outcome.results.checkpoint.as_deref() else { continue };
        let Artifacts { tree, attributes, files, bytes } = checkpoint;
        column.number(at as u64);
        column.bytes(tree);
        column.bytes(attributes.as_slice().as_flattened());
        column.number(*files);
        column.number(*bytes);
    }
    column.0
}

/// `None` if the column is damaged.
pub(super) fn read(mut column: Decoder<'_>, rows: &mut [AttemptFact]) -> Option<()> {
    while !column.is_empty() {
        let row = rows.get_mut(usize::try_from(column.number()?).ok()?)?;
        row.outcome.results.checkpoint = Some(Box::new(Artifacts {
            tree: column.bytes()?.try_into().ok()?,
            attributes: match column.bytes()? {
                [] => None,
                tree => Some(tree.try_into().ok()?),
            },
            files: column.number()?,
            bytes: column.number()?,
        }));
    }
    Some(())
}
