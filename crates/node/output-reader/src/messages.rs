//! What both sides of a session need to know of its messages to keep them in order.

use std::collections::VecDeque;

use proto::job::AttemptEnd;
use proto::session::{ToControl, to_control};

/// Whether a message may overtake those that are held back. A heartbeat may overtake reports, but
/// not a hello, which can invalidate earlier messages.
pub(crate) fn may_overtake(message: &ToControl, held: &VecDeque<ToControl>) -> bool {
    let is_report = |held: &ToControl| matches!(held.kind, Some(to_control::Kind::Report(_)));
    matches!(message.kind, Some(to_control::Kind::Heartbeat(_))) && held.iter().all(is_report)
}

/// The ends of attempts in a message.
pub(crate) fn ends(message: &ToControl) -> &[AttemptEnd] {
    match &message.kind {
        Some(to_control::Kind::Report(report)) => &report.ends,
        Some(to_control::Kind::Hello(hello)) => &hello.recovered,
        _ => &[],
    }
}
