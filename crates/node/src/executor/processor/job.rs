//! Follows one attempt on a processor, from the request for it to its end.
//!
//! An attempt ends only when the processor has said that it does not run. A 404 does not say that, since
//! a gateway before the processor answers the same while it has no route.

use std::sync::Arc;
use std::time::Duration;

use model::{Attempt, Ending, NodeId, NotStarted, Outcome, StopCause, TaskSpec};
use processor::{Client, Command, Error, Job, State, Status, Verdict};
use proto::supervisor::Start;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::endpoint::Endpoint;
use crate::traces::now_us;

/// The pause between two looks at a job: an eighth of the time since anything happened, within these bounds.
const PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_secs(2));
/// How much of a log is fetched to learn its size, if its processor does not say it.
const COUNTED_BYTES_MAX: u64 = 64 << 20;
const MESSAGE_CHARS_MAX: usize = 300;
/// How long a job that was known is asked for again after a 404, before it is killed.
const ASK_AGAIN: Duration = Duration::from_secs(30);
/// How long its status must stay 404 after the kill was accepted.
const AFTER_KILL: Duration = Duration::from_secs(5);

/// What the executor is told.
pub(super) enum News {
    Started(Attempt, u64),
    /// Whether the processor answers for this attempt, or for `None` to the probe.
    Answer(Option<Attempt>, Result<(), String>),
    Ended(Attempt, Box<Outcome>),
}

/// What is known of a job on its processor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Knowledge {
    Unsent,
    /// The only request for it was refused.
    Refused,
    /// It may have been asked for.
    MayExist,
    Exists,
    /// It was seen to run, at this time.
    Started(u64),
}

/// What a processor is asked for.
pub(super) struct Request {
    job: Job,
    /// Why it cannot be asked for.
    refusal: Option<NotStarted>,
    start_timeout_ms: u64,
    timeout_ms: u64,
}

impl Request {
    pub(super) fn new(
        node: NodeId,
        attempt: Attempt,
        start: &Start,
        item: Option<&[u8]>,
    ) -> Result<Request, NotStarted> {
        // An older leader may have placed it here.
        if !start.run_as.is_empty() {
            return Err(NotStarted::Transient("a processor cannot run it as its user".to_owned()));
        }
        let spec = start.spec.clone().unwrap_or_default();
        let item = item.map(|item| String::from_utf8(item.to_vec())).transpose();
        let item = item.map_err(|_| {
            NotStarted::Refused("a processor takes only items that are UTF-8".to_owned())
        })?;
        if spec.items.is_some() && item.is_none() {
            return Err(NotStarted::Transient(
                "its item cannot be read: its list is damaged or gone".to_owned(),
            ));
        }
        let (index, replace) =
            (attempt.element.index.to_string(), spec.process.unwrap_or_default().replace);
        let fill = |word: String| {
            if replace.is_empty() {
                word
            } else {
                word.replace(&replace, item.as_ref().unwrap_or(&index))
            }
        };
        let exec = spec.command.into_iter().map(fill).collect();
        let own = [
            ("WINDLASS_NODE_ID", Some(node.to_string())),
            ("WINDLASS_ELEMENT", Some(attempt.element.uuid().to_string())),
            ("WINDLASS_INDEX", Some(index)),
            ("WINDLASS_ATTEMPT", Some(attempt.number.to_string())),
            ("WINDLASS_FENCE", Some(start.fence.to_string())),
            ("WINDLASS_ITEM", item),
            ("WINDLASS_RESULT", Some("/dev/null".to_owned())),
        ];
        let own = own.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let given = spec
            .env
            .into_iter()
            .chain(start.env.clone())
            .map(|variable| (variable.name, variable.value));
        let grace_ms = spec.grace_ms.filter(|ms| *ms != TaskSpec::GRACE_MS_DEFAULT);
        let job = Job {
            commands: vec![Command { exec }],
            environment: given.chain(own).collect(),
            request_id: Endpoint::job_id(node, attempt),
            grace_seconds: grace_ms.map(|ms| ms.div_ceil(1000).try_into().unwrap_or(u32::MAX)),
        };
        Ok(Request {
            job,
            refusal: None,
            start_timeout_ms: spec.start_timeout_ms,
            timeout_ms: spec.timeout_ms,
        })
    }

    /// For an attempt that only an earlier executor could have asked for.
    pub(super) fn impossible(node: NodeId, attempt: Attempt, why: NotStarted) -> Request {
        let job = Job { request_id: Endpoint::job_id(node, attempt), ..Job::default() };
        Request { job, refusal: Some(why), start_timeout_ms: 0, timeout_ms: 0 }
    }
}

struct Follower {
    request: Request,
    knowledge: Knowledge,
    begun_us: u64,
    stopped: Option<StopCause>,
    /// The processor has accepted the kill that `stopped` calls for.
    is_killed: bool,
    missing: Option<Missing>,
    /// It was killed because it was missing, so its status does not tell how it would have ended.
    is_given_up: bool,
}

/// The status of a job has been 404 since some time.
struct Missing {
    since: Instant,
    /// When the processor has accepted a kill since.
    killed: Option<Instant>,
}

pub(super) async fn follow(
    endpoint: Arc<Endpoint>,
    attempt: Attempt,
    request: Request,
    knowledge: Knowledge,
    mut stop: watch::Receiver<Option<StopCause>>,
    news: mpsc::UnboundedSender<News>,
) {
    let mut job = Follower {
        request,
        knowledge,
        begun_us: now_us(),
        stopped: None,
        is_killed: false,
        missing: None,
        is_given_up: false,
    };
    let (mut changed, mut is_silent) = (Instant::now(), false);
    loop {
        let before = (job.knowledge, job.is_killed);
        job.stopped = job
            .stopped
            .or(*stop.borrow_and_update())
            .or(job.is_overdue().then_some(StopCause::Timeout));
        let step = async { job.step(&endpoint.client()?).await }.await;
        if std::mem::replace(&mut is_silent, step.is_err()) != step.is_err() {
            let answer = step.as_ref().map(drop).map_err(ToString::to_string);
            let _ = news.send(News::Answer(Some(attempt), answer));
            changed = Instant::now();
        }
        let outcome = match step {
            Err(error) if job.knowledge == Knowledge::Unsent => Some(job.outcome(
                Ending::NotStarted(NotStarted::Transient(format!("its processor: {error}"))),
            )),
            step => step.ok().flatten(),
        };
        if let Some(outcome) = outcome {
            return drop(news.send(News::Ended(attempt, Box::new(outcome))));
        }
        if before != (job.knowledge, job.is_killed) {
            changed = Instant::now();
        }
        if let (Knowledge::Started(at_us), true) = (job.knowledge, before.0 != job.knowledge) {
            let _ = news.send(News::Started(attempt, at_us));
        }
        let pause = (changed.elapsed() / 8).clamp(PAUSE.0, PAUSE.1);
        let _ = tokio::time::timeout(pause, stop.changed()).await;
    }
}

impl Follower {
    fn is_overdue(&self) -> bool {
        let (since_us, limit_ms) = match self.knowledge {
            Knowledge::Started(at_us) => (at_us, self.request.timeout_ms),
            _ => (self.begun_us, self.request.start_timeout_ms),
        };
        limit_ms > 0 && now_us().saturating_sub(since_us) / 1000 >= limit_ms
    }

    /// Sends what is due and looks at the job; returns its outcome once it has one.
    async fn step(&mut self, client: &Client) -> Result<Option<Outcome>, Error> {
        let id = self.request.job.request_id.clone();
        if self.stopped.is_some() && self.knowledge == Knowledge::Unsent {
            return Ok(Some(self.outcome(Ending::NotStarted(NotStarted::Withdrawn))));
        }
        if self.stopped.is_some() && !self.is_killed {
            // It may have ended by itself while nobody looked.
            if let Some(status) =
                client.status(&id).await?.filter(|status| status.state == State::Stopped)
            {
                self.stopped = None;
                return self.ended(client, status).await.map(Some);
            }
            self.is_killed = client.kill(&id).await?;
        }
        let is_unconfirmed = matches!(self.knowledge, Knowledge::Unsent | Knowledge::MayExist);
        if is_unconfirmed && self.stopped.is_none() && self.request.refusal.is_none() {
            self.ask(client).await?;
        }
        let Some(status) = client.status(&id).await? else {
            return self.not_found(client).await.map(Some);
        };
        self.knowledge = match (status.state, self.knowledge) {
            (State::Stopped, _) => return self.ended(client, status).await.map(Some),
            (_, started @ Knowledge::Started(_)) => started,
            (State::Running, _) => Knowledge::Started(now_us()),
            _ => Knowledge::Exists,
        };
        self.missing = None;
        Ok(None)
    }

    fn is_known(&self) -> bool {
        matches!(self.knowledge, Knowledge::Exists | Knowledge::Started(_))
    }

    /// Handles a 404 for its status. That counts as no answer for as long as the job may run.
    async fn not_found(&mut self, client: &Client) -> Result<Outcome, Error> {
        let (id, is_known) = (&self.request.job.request_id, self.is_known());
        if self.knowledge == Knowledge::Refused {
            // A request that is still on its way must not start it after all.
            client.kill(id).await?;
            return Ok(self.outcome(self.never_found()));
        }
        let missing = self.missing.get_or_insert(Missing { since: Instant::now(), killed: None });
        let is_wanted = is_known && self.stopped.is_none() && missing.since.elapsed() < ASK_AGAIN;
        if missing.killed.is_none() && !is_wanted && client.kill(id).await? {
            missing.killed = Some(Instant::now());
            self.is_given_up |= self.stopped.is_none();
        }
        match missing.killed.is_some_and(|killed| killed.elapsed() >= AFTER_KILL) {
            true => Ok(self.outcome(self.never_found())),
            false => Err(Error::Unknown(format!("it answers 404 for the job `{id}`"))),
        }
    }

    /// The ending of a job of which the processor has no trace.
    fn never_found(&self) -> Ending {
        let why = || self.request.refusal.clone().unwrap_or(NotStarted::Withdrawn);
        if self.is_known() { Ending::Gone } else { Ending::NotStarted(why()) }
    }

    /// A refusal counts only once the processor has confirmed that it does not know the job.
    async fn ask(&mut self, client: &Client) -> Result<(), Error> {
        let error = match client.start(&self.request.job).await {
            Ok(()) => {
                self.knowledge = Knowledge::Exists;
                return Ok(());
            }
            Err(error @ Error::Unreachable(_)) => return Err(error),
            Err(error) => error,
        };
        let is_first =
            std::mem::replace(&mut self.knowledge, Knowledge::MayExist) == Knowledge::Unsent;
        let why = format!("its processor does not take it: {error}");
        self.request.refusal = match error {
            Error::Refused { status: 429 | 503 | 507, .. } => Some(NotStarted::Transient(why)),
            Error::Refused { status: 400 | 403 | 413 | 415 | 422, .. } => {
                Some(NotStarted::Refused(why))
            }
            error => return Err(error),
        };
        if is_first {
            self.knowledge = Knowledge::Refused;
        }
        Ok(())
    }

    async fn ended(&mut self, client: &Client, status: Status) -> Result<Outcome, Error> {
        let code = status.exit_code.map(i32::from);
        let was_missing = self.missing.is_some() || matches!(self.knowledge, Knowledge::Started(_));
        let ending = match status.status {
            // This is what a kill leaves of an id that is unknown, also the kill of an earlier leader.
            _ if status.started == Some(false) && was_missing => self.never_found(),
            _ if status.started == Some(false) && self.stopped.is_some() => {
                Ending::NotStarted(NotStarted::Withdrawn)
            }
            _ if status.started == Some(false) => {
                let said = status
                    .message
                    .as_deref()
                    .unwrap_or("it gives no reason")
                    .chars()
                    .filter(|c| !c.is_control());
                Ending::NotStarted(NotStarted::Refused(format!(
                    "its processor has not started it: {}",
                    said.take(MESSAGE_CHARS_MAX).collect::<String>()
                )))
            }
            _ if status.lost || self.is_given_up => Ending::Gone,
            Verdict::Good => Ending::Exited { code: code.unwrap_or(0) },
            Verdict::Error => Ending::Exited { code: code.filter(|code| *code != 0).unwrap_or(1) },
            Verdict::Unknown => code.map_or(Ending::Gone, |code| Ending::Exited { code }),
        };
        let mut output_bytes = status.log_bytes.unwrap_or(0).min(1 << 50);
        while status.log_bytes.is_none() && output_bytes < COUNTED_BYTES_MAX {
            match client
                .log(&self.request.job.request_id, output_bytes)
                .await?
                .unwrap_or_default()
                .len()
            {
                0 => break,
                more => output_bytes += more as u64,
            }
        }
        if !matches!(
            (&ending, self.knowledge),
            (Ending::NotStarted(_), _) | (_, Knowledge::Started(_))
        ) {
            self.knowledge = Knowledge::Started(self.begun_us);
        }
        let output_truncated = status.log_bytes.is_none() && output_bytes >= COUNTED_BYTES_MAX;
        Ok(Outcome { output_bytes, output_truncated, ..self.outcome(ending) })
    }

    fn outcome(&self, ending: Ending) -> Outcome {
        let started_us = if let Knowledge::Started(at_us) = self.knowledge { at_us } else { 0 };
        Outcome {
            stopped: self.stopped,
            started_us,
            ended_us: now_us().max(started_us),
            ..Outcome::from_ending(ending)
        }
    }
}
