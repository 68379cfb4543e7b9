//! The columns of artifacts, which follow that of usage in a block of attempts. They list only the
//! rows that have any.

use model::Artifacts;

use crate::bytes::{Decoder, Encoder};
use crate::fact::AttemptFact;

pub(super) fn column(rows: &[&AttemptFact]) -> Vec<u8> {
    let mut column = Encoder::default();
    for (at, row) in rows.iter().enumerate() {
        let Some(Artifacts { tree, files, bytes, .. }) = row.outcome.results.artifacts else {
            continue;
        };
        column.number(at as u64);
        column.bytes(&tree);
        column.number(files);
        column.number(bytes);
    }
    column.0
}

/// `None` if the column is damaged.
pub(super) fn read(mut column: Decoder<'_>, rows: &mut [AttemptFact]) -> Option<()> {
    while !column.is_empty() {
        let row = rows.get_mut(usize::try_from(column.number()?).ok()?)?;
        let tree = column.bytes()?.try_into().ok()?;
        row.outcome.results.artifacts = Some(Artifacts {
            tree,
            attributes: None,
            files: column.number()?,
            bytes: column.number()?,
        });
    }
    Some(())
}

/// The trees with the times and modes of artifacts, and what was left out of them.
pub(super) fn details_column(rows: &[&AttemptFact]) -> Vec<u8> {
    let mut column = Encoder::default();
    for (at, row) in rows.iter().enumerate() {
        let results = &row.outcome.results;
        let Some(Artifacts { attributes, .. }) = &results.artifacts else { continue };
        if attributes.is_some() || !results.left_out.is_empty() {
            column.number(at as u64);
            column.bytes(attributes.as_slice().as_flattened());
            column.text(&results.left_out);
        }
    }
    column.0
}

/// `None` if the column is damaged.
pub(super) fn read_details(mut column: Decoder<'_>, rows: &mut [AttemptFact]) -> Option<()> {
    while !column.is_empty() {
        let row = rows.get_mut(usize::try_from(column.number()?).ok()?)?;
        row.outcome.results.artifacts.as_mut()?.attributes = match column.bytes()? {
            [] => None,
            tree => Some(tree.try_into().ok()?),
        };
        row.outcome.results.left_out = column.text()?;
    }
    Some(())
}
