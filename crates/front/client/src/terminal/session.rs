//! A run whose task has the caller's terminal. It is canceled when this process ends, however that happens.

use std::io::{self, Write};

use proto::api::terminal_event::Kind;
use proto::api::{TerminalEvent, TerminalRequest, TerminalRun, TerminalStart, terminal_request};
use proto::job::{ExecInput, exec_input};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::{RawMode, read_stdin, resized, size, unusable};
use crate::Client;
use crate::failure::Failure;
use crate::retry::Retry;

/// In place of the default. A shell ignores SIGTERM, so a cancel takes all of it.
const GRACE_MS: u64 = 3_000;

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
    pub async fn pass(self, client: &Client) -> Result<Option<i32>, Failure> {
        let Call { submitted, requests, mut events } = self.call;
        let watch = |kind| signal(kind).map_err(unusable);
        let mut resizes = watch(SignalKind::window_change())?;
        let mut ends = watch(SignalKind::terminate())?;
        let _raw = RawMode::enter()?;
        let _ = requests.try_send(input(resized()));

        let keys = requests.clone();
        // A raw terminal has no end of input, unless it is closed. Passing that on would be a Ctrl-D for the task.
        let (close, mut closed) = mpsc::channel(1);
        read_stdin(move |piece| match &piece.kind {
            Some(exec_input::Kind::Stdin(bytes)) if bytes.is_empty() => close.try_send(()).is_ok(),
            _ => keys.blocking_send(input(piece)).is_ok(),
        });

        loop {
            let event = tokio::select! {
                event = events.message() => event,
                _ = ends.recv() => return Ok(Some(SignalKind::terminate().as_raw_value())),
                Some(()) = closed.recv() => return Ok(Some(SignalKind::hangup().as_raw_value())),
                _ = resizes.recv() => {
                    let _ = requests.try_send(input(resized()));
                    continue;
                }
            };

            let cut_off = |status| {
                client.failure(&format!("keep the terminal of run {}", submitted.run), &status)
            };
            let Some(Kind::Output(bytes)) = event.map_err(cut_off)?.and_then(|event| event.kind)
            else {
                return Ok(None);
            };
            io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush()).map_err(unusable)?;
        }
    }
}

impl Call {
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
