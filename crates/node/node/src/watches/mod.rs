//! Starts the looks of watches while this node leads, and commits the new keys in their output.
//!
//! A look stays in the state until its end is committed, so the next leader reads what this one has not.

mod keys;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use journal::{Leadership, while_leading};
use model::definition::Watch;
use model::{JobId, Moment, Refused, TaskState};
use node_cluster::commit::Committer;
use node_services::parts::Parts;
use node_services::triggers::change;
use node_services::{Handle, LogsRequest, Streams};
use proto::record::Look;
use proto::record::change_triggers::Kind;
use query::View;
use state_machine::triggers::Triggers;
use system::blocking::in_place;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Keeps this task from waking for every commit.
const PAUSE: Duration = Duration::from_millis(200);
/// How many outputs are in memory at once.
const READS_MAX: usize = 4;
/// How much of the end of stderr explains a failure, in bytes.
const STDERR_BYTES_MAX: usize = 500;

pub(crate) struct Watches {
    views: watch::Receiver<Arc<View>>,
    committer: Committer,
    handle: Handle,
    reads: Semaphore,
}

impl Watches {
    pub(crate) fn new(parts: &Parts, handle: Handle) -> Arc<Watches> {
        Arc::new(Watches {
            views: parts.views.clone(),
            committer: parts.peers.committer.clone(),
            handle,
            reads: Semaphore::new(READS_MAX),
        })
    }

    /// Runs until the journal ends.
    pub(crate) async fn run(self: Arc<Self>, leadership: watch::Receiver<Leadership>) {
        while_leading(leadership, || self.clone().lead()).await;
    }

    async fn lead(self: Arc<Self>) {
        let mut views = self.views.clone();
        let mut busy = BTreeSet::new();
        let mut looks = JoinSet::new();
        loop {
            let view = views.borrow_and_update().clone();
            let all = view.state.triggers().clone();
            let mut next_ms = None;
            let now_ms = view.state.cluster_time().time_at(system::now_ms());
            drop(view);

            for (id, triggers) in &all {
                if busy.contains(id) {
                    continue;
                }
                let due_ms = if triggers.watch.run > 0 { Some(0) } else { triggers.next_look_ms() };
                let Some(due_ms) = due_ms else { continue };
                if due_ms <= now_ms {
                    busy.insert(id.clone());
                    background::Essential.spawn_in(
                        &mut looks,
                        "watch check",
                        self.clone().look(id.clone()),
                    );
                } else if next_ms.is_none_or(|next_ms| due_ms < next_ms) {
                    next_ms = Some(due_ms);
                }
            }

            let wait = Duration::from_millis(next_ms.unwrap_or(0).saturating_sub(now_ms));
            let changed = async {
                sleep(PAUSE).await;
                views.changed().await
            };
            tokio::select! {
                Some(Ok(id)) = looks.join_next() => drop(busy.take(&id)),
                () = sleep(wait), if next_ms.is_some() => {}
                changed = changed => if changed.is_err() { return },
            }
        }
    }

    async fn look(self: Arc<Self>, id: JobId) -> JobId {
        if !matches!(self.try_to_look(&id).await, Ok(true)) {
            sleep(PAUSE).await;
        }
        id
    }

    /// Returns whether there was a look.
    async fn try_to_look(&self, id: &JobId) -> Result<bool, Refused> {
        if self.triggers_of(id).await?.watch.run == 0 {
            let job = self.handle.jobs().find(id, None).await?;
            self.committer.commit_done(change(&job, Kind::StartLook(true))).await?;
        }
        let run = self.triggers_of(id).await?.watch.run;
        if run == 0 {
            return Ok(false);
        }

        let ended = self.last_attempt(run).await;
        let _permit = self.reads.acquire().await;
        let output = match ended {
            Ok(attempt) => self.output(&attempt).await,
            Err(why) => Err(why),
        };

        let known = self.triggers_of(id).await?;
        let job = self.handle.jobs().find(id, None).await?;
        let watch = job.definition.watch.clone().unwrap_or_default();
        let (parts, mut last) = match output {
            Ok(output) => in_place(|| keys::parts(&output, &known, &watch)),
            Err(error) => (Vec::new(), Look { is_last: true, error, ..Look::default() }),
        };

        let commit = async |part| {
            self.committer.commit_done(change(&job, Kind::Look(Look { run, ..part }))).await
        };
        let now = Moment { at_ms: system::now_ms(), offset_s: 0 };
        for mut part in parts {
            let refusal =
                in_place(|| keys::remove_unsuitable(&mut part.keys, &job.definition, now));
            if last.refusal.is_empty() {
                last.refusal = refusal.unwrap_or_default();
            }
            if part == Look::default() {
                continue;
            }

            commit(part).await?;
            // A full queue would refuse all the others too, at each look again.
            if !self.triggers_of(id).await?.watch.refusal.is_empty() {
                break;
            }
        }
        commit(last).await?;

        // Waits until the view shows that the look has ended.
        self.triggers_of(id).await?;
        Ok(true)
    }

    /// The state of a job's triggers, with everything that is committed.
    async fn triggers_of(&self, id: &JobId) -> Result<Arc<Triggers>, Refused> {
        let view = self.handle.state().view().await?;
        Ok(view.state.triggers().get(id).cloned().unwrap_or_default())
    }

    /// Waits for the end of a look. Returns the id of the attempt that has succeeded, or why none has.
    async fn last_attempt(&self, run: u64) -> Result<String, String> {
        let id = run.to_string();
        let runs = self.handle.runs();
        let end = runs.wait(&id, |_| {}).await.map_err(|why| why.to_string())?;
        let detail = runs.get(&id, &[], 1).await.map_err(|why| why.to_string())?;
        let last = detail
            .elements
            .first()
            .and_then(|element| Some((&element.id, element.attempts.last()?)));
        let Some((element, last)) = last else { return Err(end.summary) };
        let attempt = format!("{element}#{}", last.number);
        if last.state != TaskState::Succeeded {
            let said = runs
                .end_of_output(&attempt, Streams::Stderr, STDERR_BYTES_MAX)
                .await
                .unwrap_or_default();
            let said = String::from_utf8_lossy(&said);
            return Err([&end.summary, said.trim()].join(": ").trim_end_matches(": ").to_owned());
        }
        if last.outcome.as_ref().is_some_and(|outcome| outcome.output_truncated) {
            Err("a part of its output was dropped".to_owned())
        } else {
            Ok(attempt)
        }
    }

    /// All of its stdout: a part could end in the middle of a key.
    async fn output(&self, attempt: &str) -> Result<Vec<u8>, String> {
        let unread = |why: &dyn std::fmt::Display| format!("its output cannot be read: {why:.300}");
        let request = LogsRequest { streams: Streams::Stdout, ..LogsRequest::default() };
        let mut logs =
            self.handle.runs().logs(attempt, request).await.map_err(|why| unread(&why))?;
        let mut output = Vec::new();
        while let Some(chunk) = logs.next().await {
            let chunk = chunk.map_err(|why| unread(&why))?;
            if chunk.stream != 1 {
                return Err(unread(&String::from_utf8_lossy(&chunk.data).trim()));
            } else if output.len() + chunk.data.len() > Watch::OUTPUT_BYTES_MAX {
                return Err("it has printed more than 64 MiB".to_owned());
            }
            output.extend(chunk.data);
        }
        Ok(output)
    }
}
