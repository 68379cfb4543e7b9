//! Commands inside of running attempts.
//!
//! ```text
//! client ──> control node ──(leader)── OpenExec in the session ──> worker part ── Describe ──> supervisor
//!                 ^                                                     │
//!                 └────────── a stream that the worker opens ───────── process in the attempt's cgroups
//! ```
//!
//! The worker opens the stream, so it may be behind NAT, and nothing of it delays its session. Nothing here is kept or
//! repeated: if a node on the way fails, the command is hung up on.

use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use model::NodeId;
use peer::Dialer;
use proto::frame::{self, Decoder};
use proto::job::ExecOutput;
use proto::job::exec_output::Kind;
use proto::session::OpenExec;
use proto::supervisor::{Describe, Description, ExecOrder, ToSupervisor, to_supervisor};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;

use node_cluster::session::tickets::{Ends, Tickets};

/// Commands that run on a node at once.
const RUNNING_MAX: usize = 64;
/// How long the process for a command may stay after its client has gone.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// The commands of a worker part.
pub struct LocalExecs {
    way: Way,
    /// Those that wait for the supervisor's description of their attempt.
    asked: VecDeque<OpenExec>,
    running: Arc<Semaphore>,
}

/// How this node reaches the client of a command.
#[derive(Clone)]
struct Way {
    own: NodeId,
    dialer: Arc<Dialer>,
    /// `None` unless this is a control node.
    tickets: Option<Arc<Tickets>>,
}

impl LocalExecs {
    pub fn new(own: NodeId, dialer: Arc<Dialer>, tickets: Option<Arc<Tickets>>) -> LocalExecs {
        LocalExecs {
            way: Way { own, dialer, tickets },
            asked: VecDeque::new(),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
        }
    }

    /// Takes a request, and returns the question to the supervisor.
    pub(crate) fn open(&mut self, open: OpenExec) -> ToSupervisor {
        let describe = Describe { attempt: open.attempt };
        if self.asked.len() >= RUNNING_MAX {
            self.asked.pop_front();
        }
        self.asked.push_back(open);
        ToSupervisor { kind: Some(to_supervisor::Kind::Describe(describe)) }
    }

    /// Starts the command that has waited for this.
    pub(crate) fn described(&mut self, attempt: Description) {
        let at = self.asked.iter().rposition(|open| open.attempt == attempt.attempt);
        let Some(open) = at.and_then(|at| self.asked.remove(at)) else { return };
        let (way, permit) = (self.way.clone(), self.running.clone().try_acquire_owned());
        tokio::spawn(async move {
            let Some(ends) = way.connect(&open).await else { return };
            let output = ends.1.clone();
            let ran = match permit {
                Err(_) => Err(io::Error::other("its node runs 64 such commands already")),
                Ok(_) if attempt.pid == 0 => Err(io::Error::other(model::refused::NOT_STARTED)),
                Ok(_permit) => {
                    run(ExecOrder { attempt: Some(attempt), command: open.command }, ends).await
                }
            };
            if let Err(error) = ran {
                let _ =
                    output.send(ExecOutput { kind: Some(Kind::Error(error.to_string())) }).await;
            }
        });
    }
}

impl Way {
    async fn connect(self, open: &OpenExec) -> Option<Ends> {
        let via = NodeId::from_bytes(&open.via)?;
        if via == self.own {
            return self.tickets?.redeem(via, open.ticket.clone());
        }
        let ((to_command, input), (output, from_command)) = (mpsc::channel(1), mpsc::channel(1));
        output.try_send(ExecOutput { kind: Some(Kind::Ticket(open.ticket.clone())) }).ok()?;
        let called = self.dialer.exec(via, ReceiverStream::new(from_command)).await;
        let mut inputs = called
            .inspect_err(
                |error| tracing::warn!(%error, "the client of a command cannot be reached"),
            )
            .ok()?;
        tokio::spawn(async move {
            // The call must stay open until the last output has been taken.
            while let Some(Ok(input)) = inputs.next().await {
                let _ = to_command.send(input).await;
            }
        });
        Some((input, output))
    }
}

async fn run(order: ExecOrder, (mut input, output): Ends) -> io::Result<()> {
    let (own, other) = std::os::unix::net::UnixStream::pair()?;
    own.set_nonblocking(true)?;
    let (other, mut stream) = (OwnedFd::from(other), UnixStream::from_std(own)?);
    // The file of this program may have been replaced.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("windlass").arg(runner::exec::EXEC).env_clear().process_group(0);
    let mut child = command.stdin(other.try_clone()?).stdout(other).spawn()?;
    drop(command);
    let (mut from_process, mut to_process) = stream.split();
    let up = async {
        let mut is_open = to_process.write_all(&frame::encode(&order)).await.is_ok();
        while let Some(message) = input.recv().await {
            is_open = is_open && to_process.write_all(&frame::encode(&message)).await.is_ok();
        }
    };
    let down = async {
        let (mut decoder, mut buffer) = (Decoder::<ExecOutput>::new(), vec![0; 64 << 10]);
        while let Ok(length @ 1..) = from_process.read(&mut buffer).await {
            decoder.push(&buffer[..length]);
            while let Ok(Some(message)) = decoder.next_message() {
                let _ = output.send(message).await;
            }
        }
    };
    tokio::select! {
        () = up => {}
        () = down => {}
        () = output.closed() => {}
    }
    drop(stream);
    tokio::spawn(async move {
        tokio::time::sleep(EXIT_TIMEOUT).await;
        let _ = child.kill();
        let _ = tokio::task::spawn_blocking(move || child.wait()).await;
    });
    Ok(())
}
