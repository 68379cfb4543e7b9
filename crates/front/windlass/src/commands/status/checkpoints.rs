//! The checkpoints of an element, and each time that it has continued on another node.

use model::text::size;
use proto::api::AttemptStatus;
use proto::job::{Artifacts, StopCause};

use super::attempt::because;
use crate::show::time;

/// If there are more moves, only the latest are shown.
const MOVES_MAX: usize = 20;

/// Names and values; none for an element without checkpoints.
pub(super) fn facts(attempts: &[AttemptStatus]) -> Vec<(&'static str, String)> {
    let at = |attempt: &AttemptStatus| time::human_utc_ms(attempt.ended_us / 1000);
    let all = || attempts.iter().filter_map(|attempt| Some((attempt, stored(attempt)?)));
    let Some((attempt, last)) = all().next_back() else { return Vec::new() };
    let saved = match all().count() {
        1 => format!("1 checkpoint, of {} at {}", size(last.bytes), at(attempt)),
        count => {
            format!("{count} checkpoints, the last of {} at {}", size(last.bytes), at(attempt))
        }
    };

    let first = attempts.iter().position(|attempt| stored(attempt).is_some()).unwrap_or(0);
    let pairs = attempts[first..].iter().zip(&attempts[first + 1..]);
    let moves: Vec<_> = pairs.filter(|(from, to)| from.node != to.node).collect();
    let skipped = moves.len().saturating_sub(MOVES_MAX);

    let mut facts = vec![("saved", saved)];
    if skipped > 0 {
        facts.push(("moved", format!("{skipped} times before these, see `--json`")));
    }
    for (from, to) in &moves[skipped..] {
        let why = Some(because(from.because.as_ref())).filter(|why| !why.is_empty());
        let why = why.unwrap_or(from.summary.clone());
        let when = time::human_utc_ms(to.placed_ms);
        facts.push(("moved", format!("from {} to {} at {when} ({why})", from.node, to.node)));
    }
    facts
}

/// The checkpoint that an attempt has ended with, unless it only passes on an earlier one.
pub(super) fn stored(attempt: &AttemptStatus) -> Option<&Artifacts> {
    let outcome = attempt.outcome.as_ref()?;
    let has_saved_at_timeout =
        || model::Outcome::try_from(outcome.clone()).is_ok_and(|end| end.has_saved_at_timeout());
    if outcome.stopped() != StopCause::Checkpoint && !has_saved_at_timeout() {
        return None;
    }
    outcome.results.as_ref()?.checkpoint.as_deref()
}
