//! Follows a run to its end: prints its output, handles Ctrl-C, and reconnects after a restart of the node.
//!
//! A single call submits the job and streams everything else. If it breaks off, the same call is repeated. The
//! idempotency key makes sure that it refers to the same run, and repeated output is skipped. Once the cluster
//! may have forgotten the key, the run is followed by its number instead.

mod bar;
mod data;
mod events;
mod file_end;
mod interrupt;
mod skipped_nodes;

use bar::Bar;
use client::retry::Retry;
use client::{Client, Deferral};
use data::DataCheck;
use interrupt::Answer;
use json::Line;
use model::TaskState;
use proto::api::run_event::Kind;
use proto::api::{CancelRequest, RunEnd, RunEvent, SubmitRequest};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_stream::StreamExt;
use tonic::{Code, Status};

use crate::commands::queue_reporter::QueueReporter;
use crate::commands::wait::exit_code;
use crate::failure::{Failure, exit};
use crate::fetch::Destination;
use crate::show::output::Output;
use crate::show::{out, progress};
use crate::user;
use crate::working_dir;

/// How long a cluster is sure to remember an idempotency key.
const KEY_KEPT_MS: u64 = 24 * 3_600_000;

/// A run that is followed.
pub(super) struct Follow {
    client: Client,
    request: SubmitRequest,
    output: Output,
    data_check: DataCheck,
    json: bool,
    verbose: bool,
    run: Option<u64>,
    /// Until when the submission can be repeated without creating a second run, Unix milliseconds.
    repeatable_until_ms: u64,
    /// Whether an earlier call has broken off, and so may have submitted the job.
    may_be_submitted: bool,
    /// Whether an earlier command has submitted the run.
    is_repeated: bool,
    interrupts: Signal,
    cancel: Cancel,
    bar: Bar,
    queue_reporter: QueueReporter,
    /// Where the files of the run go, until that is noted.
    destination: Option<Destination>,
}

/// The progress of a cancellation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cancel {
    Unwanted,
    /// Ctrl-C was pressed, but the node has not been told yet.
    Wanted,
    Sent,
}

/// Why the stream ended.
enum Stop {
    Ended(Box<RunEnd>),
    Detached,
    /// Ctrl-C was pressed before an overloaded node had admitted the submission.
    Withdrawn,
    Lost(Status),
    Failed(Failure),
}

impl Follow {
    pub(super) fn new(
        client: Client,
        request: SubmitRequest,
        output: Output,
        json: bool,
        verbose: bool,
        bar_wanted: bool,
    ) -> Result<Follow, Failure> {
        let interrupts = signal(SignalKind::interrupt())
            .map_err(|error| Failure::new(format!("cannot watch for Ctrl-C: {error}")))?;
        Ok(Follow {
            data_check: DataCheck::new(output.keeps_order(), json),
            client,
            request,
            output,
            json,
            verbose,
            run: None,
            repeatable_until_ms: system::now_ms() + KEY_KEPT_MS,
            may_be_submitted: false,
            is_repeated: false,
            interrupts,
            cancel: Cancel::Unwanted,
            bar: Bar::new(bar_wanted),
            queue_reporter: QueueReporter::new(),
            destination: None,
        })
    }

    /// Notes where the files go as soon as the run exists, so that a rerun knows it even if this process is killed.
    pub(super) fn with_destination(self, destination: Option<Destination>) -> Follow {
        Follow { destination, ..self }
    }

    /// Follows this run, and submits nothing.
    pub(super) fn of_run(mut self, run: u64) -> Result<Follow, Failure> {
        self.repeatable_until_ms = 0;
        match self.submitted(run, &[]) {
            Some(Stop::Failed(failure)) => Err(failure),
            _ => Ok(self),
        }
    }

    /// Follows the run to its end; returns the exit code of the command, and unless it has
    /// detached, the connection and the run.
    pub(super) async fn run(mut self) -> Result<(u8, Option<(Client, u64)>), Failure> {
        self.client.discover_other_nodes();
        let mut backoff = Retry::new();
        loop {
            let status = match self.stream(&mut backoff).await {
                Stop::Ended(end) => {
                    let run = self.run.unwrap_or_default();
                    let checked =
                        self.data_check.finish(&mut self.client, run, &mut self.output).await;
                    let mut code = self.ended(&end)?;
                    // The files of the run are fetched all the same.
                    if let Err(failure) = checked {
                        out::failure(&failure);
                        if code == 0 {
                            code = exit::WINDLASS_ERROR;
                        }
                    }
                    if !self.json {
                        skipped_nodes::report(&mut self.client, &end).await;
                    }
                    return Ok((code, self.run.map(|run| (self.client, run))));
                }
                Stop::Detached => return Ok((self.detached(), None)),
                Stop::Withdrawn => {
                    out::note("nothing was submitted");
                    return Ok((exit::INTERRUPTED, None));
                }
                Stop::Failed(failure) => return Err(failure),
                Stop::Lost(status) => status,
            };
            self.may_be_submitted = true;

            if status.code() == Code::AlreadyExists && working_dir::resolve_links(&mut self.request)
            {
                continue;
            }

            self.bar.clear();
            let what = self.what();
            let failed = tokio::select! {
                waited = backoff.wait(&mut self.client, &what, &status) => waited.err(),
                _ = self.interrupts.recv() => match self.interrupted().await {
                    Some(_) => return Ok((self.detached(), None)),
                    None => None,
                },
            };
            if let Some(failure) = failed {
                // A node that refuses to wait is not away.
                if status.code() == Code::FailedPrecondition {
                    return Err(failure);
                }
                return Err(self.with_reconnect_hint(failure));
            }
            if backoff.is_long_outage() {
                // The cluster may return from a snapshot that is older than the run.
                self.repeatable_until_ms = 0;
            }
        }
    }

    /// Makes one call and handles its events until it ends.
    async fn stream(&mut self, backoff: &mut Retry) -> Stop {
        let rpc = self.client.rpc.clone();
        let deferral = Deferral::default();
        let mut request = tonic::Request::new(self.request.clone());
        request.extensions_mut().insert(deferral.clone());
        let run = self.run;
        let is_repeatable = system::now_ms() < self.repeatable_until_ms;
        let call = async move {
            match run {
                Some(run) if !is_repeatable => events::of_run(rpc, run).await,
                _ => events::of_submission(rpc, request).await,
            }
        };
        tokio::pin!(call);
        let mut events = loop {
            tokio::select! {
                answer = &mut call => match answer {
                    Ok(events) => break events,
                    Err(status) => return Stop::Lost(status),
                },
                _ = self.interrupts.recv() => {
                    if deferral.is_deferred() && !self.may_be_submitted {
                        return Stop::Withdrawn;
                    }
                    if let Some(stop) = self.interrupted().await {
                        return stop;
                    }
                }
            }
        };

        loop {
            tokio::select! {
                event = events.next() => {
                    let event = match event.transpose() {
                        Ok(Some(event)) => event,
                        Ok(None) => return Stop::Lost(Status::new(
                            Code::Unavailable, "the node closed the request before the run ended")),
                        Err(status) => return Stop::Lost(status),
                    };
                    backoff.reset();
                    backoff.follow_run();
                    if let Some(stop) = self.event(event).await {
                        return stop;
                    }
                }
                _ = self.interrupts.recv() => if let Some(stop) = self.interrupted().await {
                    return stop;
                },
                () = self.bar.step() => {}
                words = self.queue_reporter.next() => out::note(words),
            }

            if let Some(stop) = self.send_cancel().await {
                return stop;
            }
            if let Some(run) = self.run
                && let Some(destination) = self.destination.take()
            {
                destination.remember(&self.client, run).await;
            }
        }
    }

    async fn event(&mut self, event: RunEvent) -> Option<Stop> {
        match event.kind {
            Some(Kind::Submitted(answer)) => {
                self.is_repeated |= answer.repeated && !self.may_be_submitted;
                self.submitted(answer.run, &answer.warnings)
            }
            Some(Kind::Output(chunk)) => {
                let run = self.run.unwrap_or_default();
                if !self.data_check.admit(&mut self.client, run, &chunk).await {
                    return None;
                }
                let shown = progress::suspend_bar(|| self.output.show(chunk));
                shown.err().map(|error| Stop::Failed(self.cannot_show(&error)))
            }
            Some(Kind::Ended(end)) => Some(Stop::Ended(Box::new(end))),
            None => None,
        }
    }

    fn submitted(&mut self, run: u64, warnings: &[String]) -> Option<Stop> {
        self.bar.begin(&self.client, run);
        self.queue_reporter.begin(&self.client, &run.to_string());
        if self.run.replace(run).is_some() {
            return None;
        }
        self.output.set_run(run);
        warnings.iter().for_each(out::note);
        if self.verbose {
            out::note(format!("run {run} is submitted"));
        }
        if self.json
            && let Err(failure) = out::json_line(&Line::Submitted { run })
        {
            return Some(Stop::Failed(failure));
        }
        None
    }

    /// Handles Ctrl-C. The user is asked what to do; without a terminal the run is canceled. A second Ctrl-C detaches.
    async fn interrupted(&mut self) -> Option<Stop> {
        let line_is_empty = self.bar.clear();
        if self.cancel != Cancel::Unwanted {
            return Some(Stop::Detached);
        }
        if self.run.is_some() && interrupt::can_ask() {
            match interrupt::ask(&mut self.interrupts, line_is_empty).await {
                Answer::Cancel => {}
                Answer::Leave => return Some(Stop::Detached),
                Answer::Wait => return None,
            }
        }
        self.cancel = Cancel::Wanted;
        match self.run {
            Some(run) => out::note(format!(
                "canceling run {run}; press Ctrl-C again to exit without waiting"
            )),
            None => out::note("canceling; press Ctrl-C again to exit without waiting"),
        }
        None
    }

    async fn send_cancel(&mut self) -> Option<Stop> {
        if self.cancel != Cancel::Wanted {
            return None;
        }
        let run = self.run?;

        let mut rpc = self.client.rpc.clone();
        let call = rpc.cancel(CancelRequest {
            ids: vec![run.to_string()],
            reason: "Ctrl-C".to_owned(),
            actor: user::actor(),
            ..CancelRequest::default()
        });
        tokio::select! {
            answer = call => match answer {
                Ok(_) => {
                    self.cancel = Cancel::Sent;
                    None
                }
                Err(status) => Some(Stop::Lost(status)),
            },
            _ = self.interrupts.recv() => Some(Stop::Detached),
        }
    }

    fn ended(&mut self, end: &RunEnd) -> Result<u8, Failure> {
        self.bar.clear();
        self.output
            .finish()
            .map_err(|error| Failure::new(format!("cannot show the output: {error}")))?;
        if self.json {
            out::json_line(&Line::Ended(end.into()))?;
        } else if !is_self_explanatory(end) {
            let run = self.run.unwrap_or_default();
            out::note(format!("run {run} {}{}", end.summary, element_counts(end)));
        }

        if self.has_missed_output() {
            let run = self.run.unwrap_or_default();
            let message = format!("run {run} {}, but its output is incomplete", end.summary);
            out::failure(
                &Failure::new(message).hint(
                    "the note in the output says why; `--output FILE` keeps output of any size",
                ),
            );
            return Ok(exit::WINDLASS_ERROR);
        }
        Ok(exit_code(end))
    }

    /// A snapshot has no output. A task that is repeated after a restore must still get past the
    /// children that its earlier attempt has followed.
    fn has_missed_output(&self) -> bool {
        let is_in_task = std::env::var_os(task_variables::ATTEMPT).is_some();
        let is_earlier_child = is_in_task && self.is_repeated && !self.output.has_task_output();
        self.output.gaps().is_certain && !is_earlier_child
    }

    fn detached(&mut self) -> u8 {
        self.bar.clear();
        let _ = self.output.finish();
        match self.run {
            Some(run) => out::note(format!(
                "no longer following run {run}; follow it with `windlass logs -f {run}`, end it with `windlass cancel {run}`"
            )),
            None => out::note("no longer waiting; `windlass ps` shows whether it was submitted"),
        }
        exit::INTERRUPTED
    }

    fn what(&self) -> String {
        match self.run {
            Some(run) => format!("follow run {run}"),
            None => "submit".to_owned(),
        }
    }

    /// The run continues even if its output cannot be printed.
    fn cannot_show(&self, error: &std::io::Error) -> Failure {
        let failure = Failure::new(format!("cannot show the output: {error}"));
        match self.run {
            Some(run) => failure.hint(format!(
                "run {run} continues: `windlass wait {run}`, or `windlass cancel {run}` to end it"
            )),
            None => failure,
        }
    }

    fn with_reconnect_hint(&self, failure: Failure) -> Failure {
        match self.run {
            Some(run) => {
                let message = format!("{}; run {run} may continue", failure.message);
                Failure { message, ..failure }.hint(format!(
                    "when the node is back: `windlass logs -f {run}`, `windlass wait {run}`"
                ))
            }
            None => failure,
        }
    }
}

/// For arrays, the number of elements by state.
fn element_counts(end: &RunEnd) -> String {
    let Some(run) = end.run.as_ref().filter(|run| run.elements > 1) else { return String::new() };
    let counts: Vec<_> =
        run.counts.iter().map(|count| format!("{} {}", count.count, count.state)).collect();
    format!(" ({})", counts.join(", "))
}

/// Whether the exit code tells everything: the run succeeded, or it is a single element that chose its own exit code.
pub(super) fn is_self_explanatory(end: &RunEnd) -> bool {
    let run = end.run.clone().unwrap_or_default();
    let has_run = run.counts.iter().all(|count| count.state != TaskState::UpstreamFailed);
    let says_only_the_code = end.summary == format!("failed: exit code {}", end.exit_code);
    match run.state.parse() {
        Ok(TaskState::Succeeded) => true,
        Ok(TaskState::Failed) => {
            run.elements == 1 && has_run && says_only_the_code && end.exit_code < 125
        }
        _ => false,
    }
}
