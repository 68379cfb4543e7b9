//! Who leads, as the journal reports it.

use std::sync::Arc;

use tokio::sync::watch;

use crate::{LeaderId, ProposeError};

/// The leadership as this node knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leadership {
    /// No leader is known; an election is running or about to start.
    Candidate,
    /// Another node leads, or this member cannot lead: it is a learner, or was removed from the group.
    Follower {
        /// The leader, if known.
        leader: Option<LeaderId>,
    },
    /// This node leads, with this id.
    Leader(LeaderId),
    /// The journal has stopped for good, for this reason.
    Dead(Arc<str>),
}

impl Leadership {
    /// Why the journal is dead, if it is.
    pub fn dead(&self) -> Option<Arc<str>> {
        match self {
            Leadership::Dead(reason) => Some(reason.clone()),
            _ => None,
        }
    }

    /// The leader, if known.
    pub fn leader(&self) -> Option<LeaderId> {
        match self {
            Leadership::Leader(leader) => Some(*leader),
            Leadership::Follower { leader } => *leader,
            Leadership::Candidate | Leadership::Dead(_) => None,
        }
    }

    /// Checks that `leader` is this node's current leadership, so that a proposal made under it may proceed.
    pub fn admit(&self, leader: LeaderId) -> Result<(), ProposeError> {
        match self {
            Leadership::Leader(current) if *current == leader => Ok(()),
            Leadership::Dead(reason) => Err(ProposeError::Dead { reason: reason.clone() }),
            other => Err(ProposeError::NotLeader { requested: leader, current: other.leader() }),
        }
    }
}

/// Starts `work` whenever this node becomes the leader, and drops it when that leadership ends.
///
/// Returns when the journal has stopped, or when the work returns. The node learns of a new leader with a
/// delay, so for a moment both may be at work.
pub async fn while_leading<F: Future<Output = ()>>(
    mut leadership: watch::Receiver<Leadership>,
    mut work: impl FnMut() -> F,
) {
    loop {
        let leads = match &*leadership.borrow_and_update() {
            Leadership::Dead(_) => return,
            now => matches!(now, Leadership::Leader(_)),
        };
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() { return },
            () = async { work().await }, if leads => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    fn leader(term: u64) -> Leadership {
        Leadership::Leader(LeaderId { term, node: 1 })
    }

    #[test]
    fn work_runs_once_in_each_term_and_never_outside_of_one() {
        let (leadership, seen) = watch::channel(Leadership::Candidate);
        let (starts, running) = (std::cell::Cell::new(0), Arc::new(()));
        let mut task = pin!(while_leading(seen, || {
            starts.set(starts.get() + 1);
            let running = running.clone();
            async move {
                let _running = running;
                std::future::pending().await
            }
        }));
        // How often the work has started, how many run now, and whether the task has returned.
        let mut after = |change| {
            leadership.send_replace(change);
            let ended = task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
            (starts.get(), Arc::strong_count(&running) - 1, ended)
        };
        assert_eq!(after(Leadership::Candidate), (0, 0, false));
        assert_eq!(after(leader(1)), (1, 1, false));
        assert_eq!(after(leader(3)), (2, 1, false));
        assert_eq!(after(Leadership::Follower { leader: None }), (2, 0, false));
        assert_eq!(after(leader(5)), (3, 1, false));
        assert_eq!(after(Leadership::Dead("the disk failed".into())), (3, 0, true));
    }
}
