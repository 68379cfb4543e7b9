//! Reads the state from a snapshot of the journal.

use std::io::Read;

use journal::SnapshotReader;
use state_machine::{State, snapshot};

/// Bytes that are read at once.
const PIECE_BYTES: usize = 256 << 10;

/// Reads the state. Blocks. An error says why the snapshot cannot be used.
pub(crate) fn read_state(mut reader: SnapshotReader) -> Result<State, String> {
    let mut state = snapshot::Reader::new();
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        match reader.read(&mut piece).map_err(|error| error.to_string())? {
            0 => return state.finish().map_err(|error| error.to_string()),
            count => state.push(&piece[..count]).map_err(|error| error.to_string())?,
        }
    }
}
