//! Commands that make a host use its journal as an operator, or the node itself, would.

use std::collections::BTreeSet;

/// A command for a host.
#[derive(Debug, Clone)]
pub(crate) enum HostCommand {
    /// Give up leadership.
    Resign,
    /// Make these hosts the voters.
    Vote(BTreeSet<u64>),
}
