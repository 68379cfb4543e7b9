//! Keeps assignments from filling the way to the workers of a large cluster.
//!
//! The leader can place work on thousands of nodes faster than the connections carry it. Heartbeats would then wait
//! behind it until sessions and leases end. So only so many sessions may have an unanswered assignment. The others wait
//! here, where the acknowledgement of a heartbeat overtakes them. All other messages keep their order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use proto::session::{ToWorker, to_worker::Kind};
use tokio::sync::{AcquireError, Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep_until};

/// A smaller cluster never waits.
const SESSIONS_MAX: usize = 512;
/// A worker that has not answered by then is taken to have nothing to say.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Shared by all sessions of the leader.
pub struct Window(Arc<Semaphore>);

impl Default for Window {
    fn default() -> Window {
        Window(Arc::new(Semaphore::new(SESSIONS_MAX)))
    }
}

type Wait = futures::future::BoxFuture<'static, Result<OwnedSemaphorePermit, AcquireError>>;

/// The messages for one worker.
pub(super) struct Outbox {
    window: Arc<Semaphore>,
    inbox: mpsc::UnboundedReceiver<ToWorker>,
    held: VecDeque<ToWorker>,
    /// It outlasts the acknowledgements that overtake, so the session keeps its place in the line.
    wait: Option<Wait>,
    turn: Option<(OwnedSemaphorePermit, Instant)>,
}

impl Outbox {
    pub(super) fn new(window: &Window, inbox: mpsc::UnboundedReceiver<ToWorker>) -> Outbox {
        Outbox { window: window.0.clone(), inbox, held: VecDeque::new(), wait: None, turn: None }
    }

    /// How many are not sent yet.
    pub(super) fn waiting(&self) -> usize {
        self.inbox.len() + self.held.len()
    }

    /// The next one that may be sent; `None` if no more will come. `answers` ends the session's turn.
    pub(super) async fn next(&mut self, answers: &Notify) -> Option<ToWorker> {
        loop {
            match self.held.front().map(|first| &first.kind) {
                Some(Some(Kind::Assign(_))) if self.turn.is_none() => {
                    self.wait.get_or_insert_with(|| Box::pin(self.window.clone().acquire_owned()));
                }
                Some(_) => return self.held.pop_front(),
                None => {}
            }
            let wait = &mut self.wait;
            let until = self.turn.as_ref().map(|(_, until)| *until);
            tokio::select! {
                biased;
                () = answers.notified() => self.turn = None,
                Some(permit) = async { wait.as_mut()?.await.ok() } => {
                    self.wait = None;
                    self.turn = Some((permit, Instant::now() + ANSWER_TIMEOUT));
                }
                message = self.inbox.recv() => match message? {
                    ack @ ToWorker { kind: Some(Kind::LeaseAck(_)) } => return Some(ack),
                    message => self.held.push_back(message),
                },
                Some(()) = async { sleep_until(until?).await; Some(()) } => self.turn = None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    struct Session(mpsc::UnboundedSender<ToWorker>, Outbox, Notify);

    impl Session {
        /// Adds these, and returns all that may be sent now.
        fn pass(&mut self, kinds: &[Kind]) -> Vec<Kind> {
            for kind in kinds {
                self.0.send(ToWorker { kind: Some(kind.clone()) }).unwrap();
            }
            std::iter::from_fn(|| self.1.next(&self.2).now_or_never()??.kind).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn assignments_wait_for_the_answers_of_others_but_leases_do_not() {
        let window = Window(Arc::new(Semaphore::new(1)));
        let [mut a, mut b, mut c] = [(); 3].map(|()| {
            let (sender, inbox) = mpsc::unbounded_channel();
            Session(sender, Outbox::new(&window, inbox), Notify::new())
        });
        let assign = || Kind::Assign(Default::default());
        let stop = || Kind::Stop(Default::default());
        let ack = || Kind::LeaseAck(Default::default());
        assert_eq!(a.pass(&[assign(), assign()]), [assign(), assign()]);
        assert_eq!(b.pass(&[stop(), assign(), stop(), ack()]), [stop(), ack()]);
        assert_eq!((c.pass(&[assign()]), b.pass(&[ack()])), (vec![], vec![ack()]));
        assert_eq!(b.1.waiting(), 2);

        a.2.notify_one();
        assert_eq!((a.pass(&[]), c.pass(&[])), (vec![], vec![]));
        assert_eq!(b.pass(&[]), [assign(), stop()]);
        tokio::time::advance(2 * ANSWER_TIMEOUT).await;
        assert_eq!((b.pass(&[]), c.pass(&[])), (vec![], vec![assign()]));
    }
}
