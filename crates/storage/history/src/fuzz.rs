//! Entry points for fuzzing what is read from disk.

use crate::block::{self, Attempts, HEADER_BYTES, Heads, Jobs, Meta, Names, Spans, Table};
use crate::bytes::Decoder;
use crate::ranges::Ranges;

/// Parses bytes as a block, and as the data behind its checksums. It must never panic, nor use more
/// memory than the data justifies.
pub fn block(bytes: &[u8]) {
    if let Some((header, payload)) = bytes.split_at_checked(HEADER_BYTES)
        && let Some(meta) = Meta::parse(header, 0)
    {
        let _ = meta.unpack(payload);
    }
    let _ = crate::sums::format::decode(bytes);

    let Some((&[kind, low, high], body)) = bytes.split_first_chunk::<3>() else { return };
    let rows = usize::from(u16::from_le_bytes([low, high])).min(body.len());
    match kind % 6 {
        0 => check::<Attempts>(body, rows),
        1 => check::<Spans>(body, rows),
        2 => check::<Heads>(body, rows),
        3 => check::<Jobs>(body, rows),
        4 => check::<Names>(body, rows),
        _ => _ = Ranges::read(&mut Decoder(body)),
    }
}

/// Whatever can be decoded can be encoded and decoded again.
fn check<T: Table>(body: &[u8], rows: usize) {
    let Some(found) = T::decode(body, rows) else { return };
    let references: Vec<&T::Row> = found.iter().collect();
    if references.is_empty() {
        return;
    }
    let (meta, packed) = block::pack_rows::<T>(&references, 0);
    let again = block::rows::<T>(&meta, &packed[HEADER_BYTES..]);
    assert_eq!(again.map(|again| again.len()), Some(found.len()), "encoded rows can be decoded");
}
