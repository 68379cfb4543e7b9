//! Tells the user that a command has changed somebody else's run, which its id does not show.

use proto::api::RunOwner;

use crate::show::out;

/// Prints a note for each run.
pub(super) fn note(runs: &[RunOwner]) {
    for RunOwner { run, owner } in runs {
        out::note(format!("run {run} belongs to `{owner}`"));
    }
}
