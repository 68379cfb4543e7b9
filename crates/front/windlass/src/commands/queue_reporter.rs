//! Tells a user at a terminal why a run is queued, once none of its elements has run for a second.
//! A script is told only of the long wait after a restore.
//!
//! This is optional information, so errors are ignored.

use std::io::IsTerminal;
use std::time::Duration;

use background::AbortOnDrop;
use client::Client;
use model::TaskState;
use model::words::shell_line;
use proto::api::{Reason, Why, WhyRequest};
use tokio::sync::mpsc::{self, Receiver};

use crate::show::out;
use crate::show::table::printable;

/// Runs that start sooner cost no extra call.
const FIRST_AFTER: Duration = Duration::from_secs(1);
/// A run may be queued again between attempts.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Longer than a recovery that waits for no more than the default lease.
const RECOVERY_AFTER: Duration = Duration::from_secs(40);

/// Polls `why` in the background.
pub(crate) struct QueueReporter {
    is_terminal: bool,
    source: Option<Source>,
}

struct Source {
    words: Receiver<String>,
    _task: AbortOnDrop,
}

impl QueueReporter {
    pub(crate) fn new() -> QueueReporter {
        QueueReporter { is_terminal: std::io::stderr().is_terminal(), source: None }
    }

    /// Starts polling for a run or some of its elements; `client` may be a new connection.
    pub(crate) fn begin(&mut self, client: &Client, id: &str) {
        let is_terminal = self.is_terminal;
        // Messages are not consumed while the user is being asked something. One buffered message is enough then.
        let (sender, words) = mpsc::channel(1);
        let mut rpc = client.rpc.clone();
        let id = id.to_owned();
        let task = background::Isolated.spawn("queue reporter", async move {
            let mut pause = if is_terminal { FIRST_AFTER } else { RECOVERY_AFTER };
            let mut last_kind = None;
            loop {
                tokio::time::sleep(pause).await;
                pause = POLL_INTERVAL;
                let Ok(answer) = rpc.why(WhyRequest { id: id.clone() }).await else { return };
                let groups = answer.into_inner().groups;
                let queued = queued(&groups);
                if !is_terminal && !queued.is_some_and(waits_for_recovery) {
                    return;
                }
                let kind = queued.map(kind);
                if kind != std::mem::replace(&mut last_kind, kind.clone())
                    && let Some(queued) = queued
                    && sender.send(message(&id, queued)).await.is_err()
                {
                    return;
                }
            }
        });
        self.source = Some(Source { words, _task: AbortOnDrop(task) });
    }

    /// Runs `work`, printing messages meanwhile.
    pub(crate) async fn notify_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        tokio::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                words = self.next() => out::note(words),
            }
        }
    }

    /// Waits for the next message.
    pub(crate) async fn next(&mut self) -> String {
        if let Some(source) = &mut self.source
            && let Some(words) = source.words.recv().await
        {
            return words;
        }
        self.source = None;
        std::future::pending().await
    }
}

/// The first queued group, if everything that has not ended is queued.
fn queued(groups: &[Why]) -> Option<&Why> {
    let ended =
        |why: &&Why| why.state.parse::<model::TaskState>().is_ok_and(|state| state.is_final());
    // What waits for other tasks of the run explains nothing.
    let follows =
        |why: &&Why| why.reasons.iter().any(|of| ["needs", "finally"].contains(&of.code.as_str()));
    let mut going = groups.iter().filter(|why| !ended(why) && !follows(why));
    let first = going.next().filter(|why| is_queued(why))?;
    going.all(is_queued).then_some(first)
}

fn is_queued(why: &Why) -> bool {
    why.state == TaskState::Queued || why.state == TaskState::Waiting
}

fn waits_for_recovery(why: &Why) -> bool {
    why.reasons.iter().any(|reason| reason.code == "recovering")
}

/// Identifies a set of reasons. A change in other details is not reported again.
fn kind(why: &Why) -> Vec<(String, String, u64)> {
    let kind = |reason: &Reason| (reason.code.clone(), reason.node.clone(), reason.until_ms);
    why.reasons.iter().map(kind).collect()
}

fn message(id: &str, why: &Why) -> String {
    let Some(first) = why.reasons.first() else { return format!("`{id}` is queued") };
    let holder = first.holders.first().map(|holder| match holder.name.as_str() {
        "" => format!(", held by run {}", holder.run),
        name => format!(", held by run {} ({name})", holder.run),
    });
    let text =
        printable(&first.text) + &holder.map(|holder| printable(&holder)).unwrap_or_default();
    let is_run = id.bytes().all(|byte| byte.is_ascii_digit());
    let what = if is_run { format!("run {id}") } else { format!("`{id}`") };
    let details = shell_line(["windlass", "why", id]);
    format!("{what} is {}: {text}; `{details}` shows the details", why.state)
}

#[cfg(test)]
mod tests {
    use proto::api::Holder;

    use super::*;

    fn why(state: &str, code: &str) -> Why {
        let holders = vec![Holder { run: 3, name: "hold".into(), ..Default::default() }];
        let reason = Reason {
            code: code.into(),
            text: "node n1 is full".into(),
            holders,
            ..Default::default()
        };
        Why { state: state.into(), reasons: vec![reason], ..Default::default() }
    }

    #[test]
    fn a_run_is_queued_only_if_nothing_of_it_runs() {
        let check = |states: &[&str], expected| {
            let groups: Vec<_> = states.iter().map(|state| why(state, "no_room")).collect();
            assert_eq!(queued(&groups).is_some(), expected, "{states:?}");
        };
        check(&["queued"], true);
        check(&["queued", "queued", "failed"], true);
        check(&["running", "queued"], false);
        check(&["scheduled"], false);
        check(&["succeeded"], false);
        check(&[], false);
    }

    #[test]
    fn the_message_names_the_blocking_run() {
        let full = why("queued", "no_room");
        assert_eq!(
            message("7", &full),
            "run 7 is queued: node n1 is full, held by run 3 (hold); `windlass why 7` shows the details"
        );
        let part = message("7/main[3]", &full);
        assert!(part.starts_with("`7/main[3]` is queued: "), "{part}");
        assert!(part.ends_with("`windlass why '7/main[3]'` shows the details"), "{part}");
        assert!(
            kind(&full) == kind(&why("queued", "no_room"))
                && kind(&full) != kind(&why("queued", "behind"))
        );
    }
}
