//! The advice for a task that CRIU would dump, where no node has what that takes.

use model::{Checkpoint, Constraint};

/// For a constraint that `checkpoint: criu` implies: what a node lacks that does not meet it, and the cure.
pub fn lack_of_criu(constraint: &Constraint) -> Option<(&'static str, &'static str)> {
    match constraint {
        Constraint::Has(key) if key == Checkpoint::CRIU_LABEL => Some((
            "a CRIU that works",
            "install CRIU, and start the node again as root; its log says why the test of CRIU fails",
        )),
        Constraint::Has(key) if key == Checkpoint::CRIU_ENGINE_LABEL => Some((
            "a Docker that supports checkpoints",
            "install CRIU, start Docker with `--experimental`, and start the node again as root",
        )),
        _ => None,
    }
}
