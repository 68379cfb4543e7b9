//! The control side of a session: separates messages for the reactor from output and tails.
//!
//! Output goes to its readers, and tails are stored. A report waits until the tails that preceded
//! it are stored, so that a client which sees the end of an attempt also finds its tail. The wait
//! has a limit, and it applies neither to heartbeats nor to attempts without output.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use proto::session::{ToControl, to_control};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::messages::{ends, may_overtake};
use crate::remote::NodeSession;
use crate::tails::TailReplicator;

/// How long a report waits for tails to be stored.
const HOLD_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of tail messages being stored, and of messages held back meanwhile.
const STORING_MAX: usize = 4;
const HELD_MAX: usize = 64;

/// The messages from a node in one session.
pub struct Inbound {
    session: NodeSession,
    replicator: Arc<TailReplicator>,
    storing: JoinSet<()>,
    /// Messages held back, in order. The first one waits for `storing`, until `deadline` at the
    /// latest.
    held: VecDeque<ToControl>,
    deadline: Option<Instant>,
    is_closed: bool,
}

impl Inbound {
    /// Handles a session, storing its tails with `replicator`.
    pub fn new(session: NodeSession, replicator: Arc<TailReplicator>) -> Inbound {
        Inbound {
            session,
            replicator,
            storing: JoinSet::new(),
            held: VecDeque::new(),
            deadline: None,
            is_closed: false,
        }
    }

    /// The next message for the reactor, or `None` at the end of the session. Cancel safe.
    pub async fn next(&mut self, messages: &mut mpsc::Receiver<ToControl>) -> Option<ToControl> {
        loop {
            if let Some(message) = self.next_released() {
                return Some(message);
            }
            if self.is_closed && self.held.is_empty() {
                return None;
            }

            let has_room = self.held.len() < HELD_MAX && self.storing.len() < STORING_MAX;
            let deadline = self.deadline.unwrap_or_else(Instant::now);
            let message = tokio::select! {
                biased;
                Some(_) = self.storing.join_next() => continue,
                () = tokio::time::sleep_until(deadline), if self.deadline.is_some() => {
                    tracing::warn!(target: crate::LOG_TARGET,
                        node = %self.session.node(),
                        "the end of some output was not stored in time: results are recorded without it"
                    );
                    // The tasks continue in the background.
                    self.storing.detach_all();
                    continue;
                }
                message = messages.recv(), if has_room && !self.is_closed => message,
            };

            match message {
                Some(ToControl { kind: Some(to_control::Kind::Output(output)) }) => {
                    self.session.deliver(output);
                }
                Some(ToControl { kind: Some(to_control::Kind::Tails(tails)) }) => {
                    let replicator = self.replicator.clone();
                    let node = self.session.node();
                    background::Isolated.spawn_in(&mut self.storing, "tail storage", async move {
                        replicator.keep(node, tails).await
                    });
                }
                Some(message) if may_overtake(&message, &self.held) => {
                    return Some(message);
                }
                Some(message) => self.held.push_back(message),
                None => self.is_closed = true,
            }
        }
    }

    /// The first message held back, if it does not have to wait any longer.
    fn next_released(&mut self) -> Option<ToControl> {
        let waits = !self.storing.is_empty() && self.held.front().is_some_and(has_output);
        if waits {
            self.deadline.get_or_insert_with(|| Instant::now() + HOLD_TIMEOUT);
            return None;
        }
        self.deadline = None;
        self.held.pop_front()
    }
}

fn has_output(message: &ToControl) -> bool {
    let output = |end: &proto::job::AttemptEnd| {
        end.outcome.as_ref().is_some_and(|outcome| outcome.output.is_some())
    };
    ends(message).iter().any(output)
}
