//! The call that submits a task and is its terminal. Nothing else leads to that terminal, so it needs no further right.

use std::time::Duration;

use model::{Cause, Refused, RunId};
use node_services::{ExecStreams, Handle};
use proto::api::terminal_event::Kind;
use proto::api::{TerminalEvent, TerminalRequest, TerminalRun, TerminalStart, terminal_request};
use proto::job::{ExecCommand, exec_output};
use tonic::{Response, Status, Streaming};

use crate::auth::caller::Caller;
use crate::calls::{Service, convert};
use crate::reply::refusal::{invalid, status};
use crate::reply::streams::{ResponseSender, ResponseStream, stream_response};

const TERM_BYTES_MAX: usize = 256;

/// How long the terminal outlasts the cancel, which thus gets to the task first, so that it does not count as failed.
const HANG_UP_DELAY: Duration = Duration::from_secs(1);

/// Cancels a run when it is dropped, unless that has ended, and then hangs up on it.
struct CancelOnDrop {
    run: Option<(Handle, RunId, Cause)>,
    streams: Option<ExecStreams>,
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        let Some((handle, run, cause)) = self.run.take() else { return };
        let streams = self.streams.take();
        background::Isolated.spawn("terminal hang-up", async move {
            // If this fails, the task ends by itself: it is hung up on, or nobody attaches to it.
            let _ = handle.run_control().cancel(&run.to_string(), cause, false).await;
            let Some(mut streams) = streams else { return };
            let ended = async { while streams.output.recv().await.is_some() {} };
            let _ = tokio::time::timeout(HANG_UP_DELAY, ended).await;
        });
    }
}

impl Service {
    pub(crate) async fn at_terminal(
        &self,
        caller: &Caller,
        TerminalStart { job, idempotency_key, size, term }: TerminalStart,
        requests: Streaming<TerminalRequest>,
    ) -> Result<Response<ResponseStream<TerminalEvent>>, Refused> {
        caller.require_submitter_or_task("submit a job")?;
        if term.len() > TERM_BYTES_MAX || term.contains(char::is_control) {
            return Err(invalid("term: must be at most 256 bytes without control characters"));
        }

        let mut job = convert::job(&job).map_err(invalid)?;
        self.admit(caller, &mut job).await?;
        let cause = caller.cause(&job.actor, "its terminal is gone".to_owned())?;
        let handle = self.handle_for(caller);
        let submitted = handle.submissions().submit_at_terminal(job, &idempotency_key).await?;
        let run = submitted.run;

        let mut unattended =
            CancelOnDrop { run: Some((handle.clone(), run, cause)), streams: None };
        Ok(stream_response(|events| async move {
            let announced = TerminalRun { run: run.0, warnings: submitted.warnings };
            send(&events, Kind::Submitted(announced)).await?;

            let terminal = ExecCommand { terminal: size, term, ..ExecCommand::default() };
            let attached = handle.execs().attach(run, terminal).await;
            // The caller may try again at another node, and another call may have the terminal.
            let attached = attached
                .inspect_err(|_| unattended.disarm())
                .map_err(|refused| status(&refused))?;
            if let Some((node, streams)) = attached {
                let streams = unattended.streams.insert(streams);
                send(&events, Kind::Attached(node)).await?;
                pass(requests, streams, &events).await?;
            }

            unattended.disarm();
            Ok(())
        }))
    }
}

impl CancelOnDrop {
    fn disarm(&mut self) {
        self.run = None;
    }
}

async fn pass(
    mut requests: Streaming<TerminalRequest>,
    ExecStreams { input, output }: &mut ExecStreams,
    events: &ResponseSender<TerminalEvent>,
) -> Result<(), Status> {
    let up = async {
        while let Ok(Some(TerminalRequest { kind: Some(terminal_request::Kind::Input(keys)) })) =
            requests.message().await
        {
            let _ = input.send(keys).await;
        }
        std::future::pending().await
    };
    let down = async {
        loop {
            match output.recv().await.and_then(|message| message.kind) {
                Some(exec_output::Kind::Stdout(bytes)) => send(events, Kind::Output(bytes)).await?,
                Some(_) => return Ok(()),
                None => return Err(Status::aborted("its task was killed, or a node has stopped")),
            }
        }
    };
    tokio::select! {
        passed = down => passed,
        never = up => never,
    }
}

async fn send(events: &ResponseSender<TerminalEvent>, kind: Kind) -> Result<(), Status> {
    events.send(TerminalEvent { kind: Some(kind) }).await
}
