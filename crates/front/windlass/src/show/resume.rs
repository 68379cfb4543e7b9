//! Tells where to resume a stream.

use super::out;
use crate::failure::Failure;

/// Ends a command so that the index to resume after is its last line on stderr, also after an error.
pub(crate) fn last_line(
    command: &str,
    after: u64,
    ended: Result<u8, Failure>,
) -> Result<u8, Failure> {
    if after == 0 {
        return ended;
    }
    let exit = ended.unwrap_or_else(|failure| {
        out::failure(&failure);
        failure.exit
    });
    out::note(format!("to continue from here: `windlass {command} --after {after}`"));
    Ok(exit)
}
