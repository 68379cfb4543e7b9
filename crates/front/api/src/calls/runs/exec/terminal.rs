//! The call that submits a task and is its terminal. Only the key of that call leads to the terminal again, so it
//! needs no further right.

use std::time::Duration;

use model::{Cause, Purpose, Refused, RunId};
use node_services::{ExecStreams, Handle};
use proto::api::terminal_event::Kind;
use proto::api::{TerminalEvent, TerminalRequest, TerminalRun, TerminalStart, terminal_request};
use proto::job::{ExecCommand, ExecInput, exec_input, exec_output};
use tokio::time::timeout;
use tonic::{Response, Status, Streaming};

use crate::auth::caller::Caller;
use crate::calls::{Service, convert};
use crate::reply::refusal::{invalid, status};
use crate::reply::streams::{ResponseSender, ResponseStream, stream_response};

/// The limit of `TERM`, and of the key.
const TEXT_BYTES_MAX: usize = 256;

/// How long the terminal outlasts the cancel, which thus gets to the task first, so that it does not count as failed.
const HANG_UP_DELAY: Duration = Duration::from_secs(1);
/// How long a caller has to come back if its call came through another node, which may be restarting. This is
/// longer than a client tries.
const RETURN_TIMEOUT: Duration = Duration::from_secs(45);

/// Cancels a run when it is dropped, unless that has ended, and then hangs up on it.
struct CancelOnDrop {
    run: Option<(Handle, RunId, Cause)>,
    streams: Option<ExecStreams>,
    /// Whether the caller may still be there although its call has ended.
    may_return: bool,
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        let Some((handle, run, cause)) = self.run.take() else { return };
        let mut streams = self.streams.take();
        let may_return = self.may_return;
        background::Isolated.spawn("terminal hang-up", async move {
            // The task closes these streams when another call gets its terminal.
            if may_return
                && let Some(streams) = &mut streams
                && timeout(RETURN_TIMEOUT, closed(streams)).await.is_ok()
            {
                return;
            }

            // If this fails, the task ends by itself: it is hung up on, or nobody attaches to it.
            let _ = handle.run_control().cancel(&run.to_string(), cause, false).await;
            let Some(mut streams) = streams else { return };
            let _ = timeout(HANG_UP_DELAY, closed(&mut streams)).await;
            let hang_up = ExecInput { kind: Some(exec_input::Kind::HangUp(true)) };
            let _ = streams.input.try_send(hang_up);
            let _ = timeout(HANG_UP_DELAY, closed(&mut streams)).await;
        });
    }
}

/// Discards output until there is no more.
async fn closed(streams: &mut ExecStreams) {
    while streams.output.recv().await.is_some() {}
}

/// Why a call no longer passes a terminal on.
enum End {
    /// The task has ended.
    Exited,
    /// The caller has said that it leaves.
    Left,
    /// The task was killed, another call has its terminal, or its node has stopped.
    CutOff,
}

impl Service {
    pub(crate) async fn at_terminal(
        &self,
        caller: &Caller,
        start: TerminalStart,
        is_forwarded: bool,
        requests: Streaming<TerminalRequest>,
    ) -> Result<Response<ResponseStream<TerminalEvent>>, Refused> {
        caller.require_submitter_or_task("submit a job")?;
        if start.term.len() > TEXT_BYTES_MAX || start.term.contains(char::is_control) {
            return Err(invalid("term: must be at most 256 bytes without control characters"));
        }

        let resumes = start.resumed_run > 0;
        let (announced, cause) = if resumes {
            self.resume_terminal(caller, &start).await?
        } else {
            self.submit_at_terminal(caller, &start).await?
        };
        let run = RunId(announced.run);
        let terminal = ExecCommand {
            words: Vec::new(),
            terminal: start.size,
            term: start.term,
            key: start.idempotency_key,
            resumes,
        };

        let handle = self.handle_for(caller);
        let cancel = (handle.clone(), run, cause);
        // A call that resumes may cancel the run only once the task has accepted its key.
        let mut unattended = CancelOnDrop {
            run: (!resumes).then(|| cancel.clone()),
            streams: None,
            may_return: is_forwarded,
        };
        Ok(stream_response(move |events| async move {
            send(&events, Kind::Submitted(announced)).await?;

            let attached = handle.execs().attach(run, terminal).await;
            // The caller may try again at another node, and another call may have the terminal.
            unattended.run = None;
            let Some((node, streams)) = attached.map_err(|refused| status(&refused))? else {
                return Ok(());
            };

            unattended.run = Some(cancel);
            let streams = unattended.streams.insert(streams);
            send(&events, Kind::Attached(node)).await?;
            let end = pass(requests, streams, &events).await?;
            unattended.finish(&end)
        }))
    }

    async fn submit_at_terminal(
        &self,
        caller: &Caller,
        start: &TerminalStart,
    ) -> Result<(TerminalRun, Cause), Refused> {
        let mut job = convert::job(&start.job).map_err(invalid)?;
        self.admit(caller, &mut job).await?;
        let cause = cause_of_cancel(caller, &job.actor)?;
        let handle = self.handle_for(caller);
        let submitted =
            handle.submissions().submit_at_terminal(job, &start.idempotency_key).await?;
        Ok((TerminalRun { run: submitted.run.0, warnings: submitted.warnings }, cause))
    }

    /// It never submits: the cluster forgets a key after a while, and would run the command again.
    async fn resume_terminal(
        &self,
        caller: &Caller,
        start: &TerminalStart,
    ) -> Result<(TerminalRun, Cause), Refused> {
        if !(1..=TEXT_BYTES_MAX).contains(&start.idempotency_key.len()) {
            return Err(invalid(
                "idempotency_key: must be that of the call which submitted the run",
            ));
        }
        let run = start.resumed_run;
        let id = self
            .locate_own(
                caller,
                &run.to_string(),
                Purpose::Control,
                "use the terminal of another user's run",
            )
            .await?;
        let spec = self.handle.runs().job_spec(&id).await?;
        Ok((TerminalRun { run, warnings: Vec::new() }, cause_of_cancel(caller, &spec.actor)?))
    }
}

fn cause_of_cancel(caller: &Caller, actor: &str) -> Result<Cause, Refused> {
    caller.cause(actor, "its terminal is gone".to_owned())
}

impl CancelOnDrop {
    /// Returns how the call ends.
    fn finish(mut self, end: &End) -> Result<(), Status> {
        match end {
            End::Left => self.may_return = false,
            End::Exited => self.run = None,
            End::CutOff => {
                self.run = None;
                return Err(Status::unavailable("its task was killed, or its node has stopped"));
            }
        }
        Ok(())
    }
}

async fn pass(
    mut requests: Streaming<TerminalRequest>,
    ExecStreams { input, output }: &mut ExecStreams,
    events: &ResponseSender<TerminalEvent>,
) -> Result<End, Status> {
    let up = async {
        while let Ok(Some(TerminalRequest { kind: Some(terminal_request::Kind::Input(keys)) })) =
            requests.message().await
        {
            if let Some(exec_input::Kind::HangUp(_)) = keys.kind {
                return Ok(End::Left);
            }
            let _ = input.send(keys).await;
        }
        std::future::pending().await
    };
    let down = async {
        loop {
            match output.recv().await.and_then(|message| message.kind) {
                Some(exec_output::Kind::Stdout(bytes)) => send(events, Kind::Output(bytes)).await?,
                Some(_) => return Ok(End::Exited),
                None => return Ok(End::CutOff),
            }
        }
    };
    tokio::select! {
        end = down => end,
        end = up => end,
    }
}

async fn send(events: &ResponseSender<TerminalEvent>, kind: Kind) -> Result<(), Status> {
    events.send(TerminalEvent { kind: Some(kind) }).await
}
