//! Retries while a node does not respond or is overloaded.
//!
//! A restarted daemon is back within seconds and its tasks keep running, and a node that rejects a job for lack of
//! space says when to retry. Giving up at once would break scripts. If it stays unreachable, the client switches to
//! another one in the cluster. A command that follows a run keeps trying for as long as tasks may outlast the outage.

use std::io::IsTerminal;
use std::time::Duration;

use backoff::Backoff;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::{Client, is_disconnected, is_permanent, is_unresponsive};
use crate::failure::Failure;

/// Counted from the first failed attempt.
const GIVE_UP_AFTER: Duration = Duration::from_secs(30);
const DELAY_FIRST: Duration = Duration::from_millis(50);
const DELAY_MAX: Duration = Duration::from_secs(1);
/// Upper limit for the delay requested by a node.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);
/// Most restarts finish before anyone notices, so the user is notified only from this delay on.
const DELAY_NOTICE: Duration = Duration::from_millis(800);
/// A stream that stays open this long shows that the node was back, even without a message.
const STREAM_STEADY: Duration = Duration::from_secs(2);

/// How long the node has been failing, and the delay before the next attempt.
pub struct Retry {
    failing_since: Option<Instant>,
    stream_since: Option<Instant>,
    delays: Backoff,
    notified: bool,
    follows_run: bool,
    is_long_outage: bool,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry::new()
    }
}

impl Retry {
    /// For a node that has not failed yet.
    pub fn new() -> Retry {
        Retry {
            failing_since: None,
            stream_since: None,
            delays: Backoff::new(DELAY_FIRST, DELAY_MAX),
            notified: false,
            follows_run: false,
            is_long_outage: false,
        }
    }

    /// Call this when the node has answered a call that follows a run. From then on, an outage may last as long as
    /// the run's tasks may outlast it.
    pub fn follow_run(&mut self) {
        self.follows_run = true;
    }

    /// Whether a call that follows no run would have given up by now.
    pub fn is_long_outage(&self) -> bool {
        self.is_long_outage
    }

    /// Call this when the node has responded.
    pub fn reset(&mut self) {
        *self = Retry { follows_run: self.follows_run, ..Retry::new() };
    }

    /// Call this when the node has opened a stream that may stay silent.
    pub fn stream_opened(&mut self) {
        self.stream_since = Some(Instant::now());
    }

    /// Counts a failure, and returns how long they have been going on.
    fn fail(&mut self, now: Instant) -> Duration {
        if self.stream_since.take().is_some_and(|since| now - since >= STREAM_STEADY) {
            self.reset();
        }
        now - *self.failing_since.get_or_insert(now)
    }

    /// How long failures may go on, if tasks may run for `extension` beyond their lease.
    fn patience(&self, extension: Duration) -> Duration {
        if self.follows_run { GIVE_UP_AFTER + extension } else { GIVE_UP_AFTER }
    }

    /// Waits before the next attempt, or returns the failure if there should be none. `what` names the action for
    /// messages: `wait for 812`.
    pub async fn wait(
        &mut self,
        client: &mut Client,
        what: &str,
        status: &Status,
    ) -> Result<(), Failure> {
        let overloaded = status.code() == Code::ResourceExhausted && retry_after(status).is_some();
        let transient = status.code() == Code::Unavailable || is_disconnected(status) || overloaded;
        let failing = self.fail(Instant::now());
        let patience = self.patience(client.other_nodes.longest_extension());
        if !transient || is_permanent(status) || failing > patience {
            return Err(client.failure(what, status));
        }
        if failing > GIVE_UP_AFTER && !self.is_long_outage {
            self.is_long_outage = true;
            let total = model::text::duration_ms(patience.as_secs() * 1000);
            (client.notify_of_outage)(&format!(
                "the cluster is still unavailable, but long tasks outlast that; waiting for up to {total}"
            ));
        }
        if overloaded {
            self.overloaded(client, what, status).await;
            return Ok(());
        }

        // An unresponsive node has already been waited for.
        if is_disconnected(status)
            && (is_unresponsive(status) || self.delays.peek() >= DELAY_NOTICE)
        {
            let away = client.addr.clone();
            if client.switch_node().await {
                client.note(&format!("no node answers at {away}; continuing at {}", client.addr));
                self.delays.reset();
                return Ok(());
            }
        }

        if self.delays.peek() == DELAY_NOTICE {
            let seconds = GIVE_UP_AFTER.as_secs();
            let why = if is_disconnected(status) {
                format!("no node answers at {}", client.addr)
            } else {
                let why = status.message().lines().next().unwrap_or_default();
                format!("cannot {what} yet: {why}")
            };
            client.note(&format!("{why}; trying for {seconds} s"));
        }

        tokio::time::sleep(self.delays.failed()).await;
        Ok(())
    }

    /// Waits for the delay requested by the node.
    async fn overloaded(&mut self, client: &Client, what: &str, status: &Status) {
        let again = retry_after(status).unwrap_or(DELAY_MAX).clamp(DELAY_FIRST, RETRY_AFTER_MAX);
        if !std::mem::replace(&mut self.notified, true) && std::io::stderr().is_terminal() {
            let seconds = GIVE_UP_AFTER.as_secs();
            let why = status.message();
            client.note(&format!("cannot {what} yet: {why}; trying for {seconds} s"));
        }
        tokio::time::sleep(again).await;
    }
}

/// The delay requested by the node, if any.
pub(crate) fn retry_after(status: &Status) -> Option<Duration> {
    let seconds = status.metadata().get("retry-after")?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_that_follows_a_run_waits_for_extensions() {
        let extension = Duration::from_secs(600);
        let mut retry = Retry::new();
        assert_eq!(retry.patience(extension).as_secs(), 30);
        retry.follow_run();
        retry.reset();
        assert_eq!(retry.patience(extension).as_secs(), 630);
        assert_eq!(retry.patience(Duration::ZERO).as_secs(), 30);
    }

    #[test]
    fn patience_begins_anew_after_a_silent_stream_that_has_lasted() {
        let begun = Instant::now();
        let at = |seconds| begun + Duration::from_secs(seconds);
        let mut backoff = Retry::new();
        backoff.fail(at(0));
        backoff.stream_since = Some(at(3));
        assert_eq!(backoff.fail(at(4)).as_secs(), 4, "this one broke at once");
        backoff.stream_since = Some(at(5));
        assert_eq!(backoff.fail(at(100)).as_secs(), 0);
        assert_eq!(backoff.fail(at(110)).as_secs(), 10);
    }
}
