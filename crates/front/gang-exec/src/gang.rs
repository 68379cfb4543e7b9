//! Opens streams of `exec` to the members of this process's gang, and tells which failures are final.

use std::time::Duration;

use backoff::Backoff;
use client::failure::exit;
use client::{Client, Target};
use proto::api::{ExecRequest, ExecStart, exec_request};
use proto::job::{ExecCommand, ExecInput, ExecOutput, TerminalSize, exec_input, exec_output};
use tokio::sync::{OnceCell, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

use crate::bridge;

/// The first and the longest pause between two tries to reach a member.
pub(crate) const PAUSES: Backoff = Backoff::ms(20, 3_000);
/// How long the nodes may take to open a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Gang {
    pub(crate) target: Target,
    /// The member's token; `None` in a job of Slurm, whose token is in the usual variable.
    pub(crate) token: Option<String>,
    /// Distinguishes the keepers of one caller from all others.
    pub(crate) caller_id: String,
    /// Once it has connected, it connects again by itself.
    client: OnceCell<Client>,
}

/// A stream of `exec`.
pub(crate) struct Connection {
    pub(crate) requests: mpsc::Sender<ExecRequest>,
    pub(crate) outputs: Streaming<ExecOutput>,
}

/// Why a stream could not be opened, or has ended early.
pub(crate) enum Interruption {
    /// A node on the way is silent, or the member is just starting or ending.
    Unreachable,
    /// A node has reported an error, which may not last.
    Refused(String),
    /// The cluster has recorded the member's end, or the keeper is gone from a member that lives.
    Gone(String),
}

impl Gang {
    pub(crate) fn new(target: Target, token: Option<String>, caller_id: String) -> Gang {
        let target = Target { token_file: None, notify: |_| (), ..target };
        Gang { target, token, caller_id, client: OnceCell::new() }
    }

    /// The command line of a bridge to this caller's keeper in a member.
    pub(crate) fn bridge(&self, rank: u32, verb: &str) -> Vec<Vec<u8>> {
        let socket = format!("windlass-{}-{rank}", self.caller_id);
        let [program, name] = model::Gang::BRIDGE_COMMAND;
        [program, name, verb, socket.as_str()].map(Vec::from).into()
    }

    /// Starts a command in a member.
    pub(crate) async fn open(
        &self,
        rank: u32,
        words: Vec<Vec<u8>>,
        terminal: Option<TerminalSize>,
    ) -> Result<Connection, Interruption> {
        let client = self.client.get_or_try_init(|| self.connect()).await?;

        let variable = |name| std::env::var(name).unwrap_or_default();
        let id =
            format!("{}/{}[{rank}]", variable(task_variables::RUN), variable(task_variables::TASK));
        let command = Some(ExecCommand { words, terminal, ..ExecCommand::default() });
        let start = ExecStart { id, command, actor: String::new() };
        let (requests, sent) = mpsc::channel(4);
        let _ = requests.try_send(ExecRequest { kind: Some(exec_request::Kind::Start(start)) });

        let mut service = client.exec();
        match tokio::time::timeout(OPEN_TIMEOUT, service.exec(ReceiverStream::new(sent))).await {
            Ok(Ok(outputs)) => Ok(Connection { requests, outputs: outputs.into_inner() }),
            Ok(Err(status)) => Err(interruption(client, rank, &status)),
            Err(_) => Err(Interruption::Unreachable),
        }
    }

    /// Ends this caller's keeper in a member. It returns only when the member is known to be alive,
    /// or the cluster has recorded its end.
    pub(crate) async fn hang_up(&self, rank: u32) {
        let mut pauses = PAUSES;
        while let Err(Interruption::Unreachable | Interruption::Refused(_)) =
            self.try_hang_up(rank).await
        {
            tokio::time::sleep(pauses.failed()).await;
        }
    }

    async fn try_hang_up(&self, rank: u32) -> Result<(), Interruption> {
        let mut connection = self.open(rank, self.bridge(rank, bridge::HANG_UP), None).await?;
        loop {
            // A bridge that was killed proves nothing.
            if let exec_output::Kind::ExitCode(..128) = next_output(&mut connection.outputs).await?
            {
                return Ok(());
            }
        }
    }

    async fn connect(&self) -> Result<Client, Interruption> {
        let connected = match &self.token {
            Some(token) => Client::connect_as(&self.target, token.clone()).await,
            None => Client::connect(&self.target).await,
        };
        connected.map_err(|failure| match failure.exit {
            exit::UNREACHABLE => Interruption::Unreachable,
            _ => Interruption::Refused(failure.text()),
        })
    }
}

/// The next output or the exit code. It is cancel safe.
pub(crate) async fn next_output(
    outputs: &mut Streaming<ExecOutput>,
) -> Result<exec_output::Kind, Interruption> {
    let output = outputs.message().await.ok().flatten().unwrap_or_default();
    if output.has_no_process {
        return Err(Interruption::Unreachable);
    }
    match output.kind {
        Some(exec_output::Kind::Error(why)) => Err(Interruption::Refused(why)),
        Some(kind) => Ok(kind),
        None => Err(Interruption::Unreachable),
    }
}

pub(crate) fn stdin_request(bytes: Vec<u8>) -> ExecRequest {
    input_request(exec_input::Kind::Stdin(bytes))
}

pub(crate) fn input_request(kind: exec_input::Kind) -> ExecRequest {
    let input = ExecInput { kind: Some(kind) };
    ExecRequest { kind: Some(exec_request::Kind::Input(input)) }
}

fn interruption(client: &Client, rank: u32, status: &Status) -> Interruption {
    let is_transient = status.code() == Code::Unavailable || client::is_disconnected(status);
    if is_transient && !client::is_permanent(status) {
        return Interruption::Unreachable;
    }

    let why = client.failure(&format!("run a command in member {rank}"), status).message;
    if client::is_not_running(status) || status.code() == Code::NotFound {
        Interruption::Gone(why)
    } else {
        Interruption::Refused(why)
    }
}
