//! A run whose task has the caller's terminal. It is canceled when this process ends, however that happens.
//!
//! The session outlasts the restart of a node on the way.

use std::io::{self, Write};
use std::time::Duration;

use proto::api::terminal_event::Kind;
use proto::api::{TerminalEvent, TerminalRequest, TerminalRun, TerminalStart, terminal_request};
use proto::job::{ExecInput, exec_input};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::{RawMode, read_stdin, resized, size, unusable};
use crate::Client;
use crate::failure::Failure;
use crate::retry::Retry;

/// In place of the default. A shell ignores SIGTERM, so a cancel takes all of it.
const GRACE_MS: u64 = 3_000;
/// How long a caller that leaves waits until the node has heard of it.
const HANG_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// A run at the caller's terminal.
pub struct Session {
    start: TerminalStart,
    call: Call,
}

struct Call {
    submitted: TerminalRun,
    requests: mpsc::Sender<TerminalRequest>,
    events: Streaming<TerminalEvent>,
}

impl Session {
    /// Submits the job, exactly once for its `idempotency_key`.
    pub async fn submit(
        client: &mut Client,
        job: &model::JobSpec,
        idempotency_key: String,
    ) -> Result<Session, Failure> {
        let mut job = job.clone();
        for task in
            job.tasks.iter_mut().filter(|task| task.grace_ms == model::TaskSpec::GRACE_MS_DEFAULT)
        {
            task.grace_ms = GRACE_MS;
        }
        let start = TerminalStart {
            job: proto::encode_job(&job).into(),
            idempotency_key,
            size: Some(size()),
            term: std::env::var("TERM").unwrap_or_default(),
            resumed_run: 0,
        };
        Ok(Session { call: Call::repeat(client, &start).await?, start })
    }

    /// Its number, and what may not go as its job says.
    pub fn submitted(&self) -> &TerminalRun {
        &self.call.submitted
    }

    /// Waits for the start of the task, and returns the name of its node; `None` if the run has ended without.
    pub async fn started(&mut self, client: &mut Client) -> Result<Option<String>, Failure> {
        let what = format!("wait for run {}", self.submitted().run);
        let mut retry = Retry::new();
        loop {
            retry.stream_opened();
            match self.call.events.message().await.map(|event| event?.kind) {
                Ok(Some(Kind::Attached(node))) => return Ok(Some(node)),
                Ok(_) => return Ok(None),
                Err(status) => retry.wait(client, &what, &status).await?,
            }
            self.call = Call::repeat(client, &self.start).await?;
        }
    }

    /// Passes keys and output on until the task has ended, or returns the signal that ends the
    /// session first.
    pub async fn pass(mut self, client: &mut Client) -> Result<Option<i32>, Failure> {
        let mut departure = Departure::watch()?;
        let mut resizes = signal(SignalKind::window_change()).map_err(unusable)?;
        let mut raw = RawMode::enter()?;
        let mut keys = departure.read_keys();

        loop {
            let passed = tokio::select! {
                passed = self.call.pass(&mut keys, &mut resizes) => passed?,
                signal = departure.signal() => {
                    self.call.hang_up().await;
                    return Ok(Some(signal));
                }
            };
            let Err(status) = passed else { return Ok(None) };

            // Notes are readable meanwhile, and Ctrl-C ends the wait.
            drop(raw);
            let is_running = tokio::select! {
                resumed = self.resume(client, status) => resumed?,
                signal = departure.signal() => return Ok(Some(signal)),
            };
            if !is_running {
                return Ok(None);
            }
            raw = RawMode::enter()?;
        }
    }

    /// Gets the terminal back after the call has failed with `status`. Returns false if the run has ended.
    async fn resume(&mut self, client: &mut Client, mut status: Status) -> Result<bool, Failure> {
        let run = self.submitted().run;
        let what = format!("keep the terminal of run {run}");
        let start = TerminalStart { job: Vec::new(), resumed_run: run, ..self.start.clone() };

        let mut retry = Retry::new();
        loop {
            retry.wait(client, &what, &status).await?;
            let attached = async {
                let mut call = Call::make(client, start.clone()).await?;
                let event = call.events.message().await?;
                Ok((call, event.is_some()))
            };
            match attached.await {
                Ok((call, is_running)) => {
                    self.call = call;
                    return Ok(is_running);
                }
                Err(again) => status = again,
            }
        }
    }
}

/// The ways in which the caller leaves: SIGTERM, SIGHUP, and a terminal that is closed.
struct Departure {
    terminations: Signal,
    hang_ups: Signal,
    close: mpsc::Sender<()>,
    closed: mpsc::Receiver<()>,
}

impl Departure {
    fn watch() -> Result<Departure, Failure> {
        let (close, closed) = mpsc::channel(1);
        Ok(Departure {
            terminations: signal(SignalKind::terminate()).map_err(unusable)?,
            hang_ups: signal(SignalKind::hangup()).map_err(unusable)?,
            close,
            closed,
        })
    }

    /// Reads what is typed. A raw terminal has no end of input, unless it is closed. Passing that on would be a
    /// Ctrl-D for the task.
    fn read_keys(&self) -> mpsc::Receiver<ExecInput> {
        let (typed, keys) = mpsc::channel(16);
        let close = self.close.clone();
        read_stdin(move |piece| match &piece.kind {
            Some(exec_input::Kind::Stdin(bytes)) if bytes.is_empty() => close.try_send(()).is_ok(),
            _ => typed.blocking_send(piece).is_ok(),
        });
        keys
    }

    /// Waits until the caller leaves, and returns the signal that stands for that.
    async fn signal(&mut self) -> i32 {
        let kind = tokio::select! {
            _ = self.terminations.recv() => SignalKind::terminate(),
            _ = self.hang_ups.recv() => SignalKind::hangup(),
            _ = self.closed.recv() => SignalKind::hangup(),
        };
        kind.as_raw_value()
    }
}

impl Call {
    /// Passes keys and output on until the task has ended. The inner error is that of the call.
    async fn pass(
        &mut self,
        keys: &mut mpsc::Receiver<ExecInput>,
        resizes: &mut Signal,
    ) -> Result<Result<(), Status>, Failure> {
        let up = async {
            let mut next = resized();
            while self.requests.send(input(next)).await.is_ok() {
                next = tokio::select! {
                    Some(piece) = keys.recv() => piece,
                    _ = resizes.recv() => resized(),
                };
            }
            std::future::pending().await
        };
        let down = async {
            loop {
                let bytes = match self.events.message().await.map(|event| event?.kind) {
                    Ok(Some(Kind::Output(bytes))) => bytes,
                    ended => return Ok(ended.map(drop)),
                };
                let mut stdout = io::stdout();
                stdout.write_all(&bytes).and_then(|()| stdout.flush()).map_err(unusable)?;
            }
        };
        tokio::select! {
            passed = down => passed,
            never = up => never,
        }
    }

    /// Tells the node that the caller does not come back, so that it cancels the run at once.
    async fn hang_up(&mut self) {
        let hang_up = ExecInput { kind: Some(exec_input::Kind::HangUp(true)) };
        let heard = async {
            let _ = self.requests.send(input(hang_up)).await;
            while let Ok(Some(_)) = self.events.message().await {}
        };
        let _ = tokio::time::timeout(HANG_UP_TIMEOUT, heard).await;
    }

    async fn repeat(client: &mut Client, start: &TerminalStart) -> Result<Call, Failure> {
        let mut retry = Retry::new();
        loop {
            match Call::make(client, start.clone()).await {
                Ok(call) => return Ok(call),
                Err(status) => retry.wait(client, "submit", &status).await?,
            }
        }
    }

    async fn make(client: &Client, start: TerminalStart) -> Result<Call, Status> {
        let (requests, sent) = mpsc::channel(16);
        let _ =
            requests.try_send(TerminalRequest { kind: Some(terminal_request::Kind::Start(start)) });
        let mut events =
            client.exec().run_at_terminal(ReceiverStream::new(sent)).await?.into_inner();
        match events.message().await?.and_then(|event| event.kind) {
            Some(Kind::Submitted(submitted)) => Ok(Call { submitted, requests, events }),
            _ => Err(Status::unavailable("the node ended the call")),
        }
    }
}

fn input(input: ExecInput) -> TerminalRequest {
    TerminalRequest { kind: Some(terminal_request::Kind::Input(input)) }
}
