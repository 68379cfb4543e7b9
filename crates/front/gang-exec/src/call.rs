//! Follows one command in another member to its end, over as many connections as that takes.

use std::time::Duration;

use proto::job::exec_output::Kind;
use proto::job::{TerminalSize, exec_input};
use proto::step::packet::Piece;
use proto::step::{Exit, Start};
use tokio::sync::mpsc;

use crate::bridge;
use crate::exchange::Exchange;
use crate::gang::{Connection, Gang, Interruption, PAUSES, next_output, stdin_request};

/// How much input is read ahead of the command.
const INPUT_BYTES_MAX: usize = 512 << 10;
/// How often a start is tried again after an error. A member that is ending causes errors for a moment.
const REFUSALS_MAX: u32 = 7;
/// How long to wait for a keeper to exit. After that, the watcher takes care of it.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// What to start.
#[derive(Default)]
pub(crate) struct Launch {
    pub(crate) words: Vec<Vec<u8>>,
    /// The size of its terminal; `None` for pipes.
    pub(crate) terminal: Option<TerminalSize>,
    /// Unless it is empty, the content of a file that is its standard input.
    pub(crate) input_file: Vec<u8>,
}

/// The standard streams of a command.
pub struct Streams {
    /// Pieces of at most [`crate::PIECE_BYTES_MAX`]. An empty one ends the input.
    pub input: mpsc::Receiver<Input>,
    /// It is closed when the command has ended.
    pub output: mpsc::Sender<Output>,
}

/// A piece of standard input, or a new size of the terminal.
pub type Input = exec_input::Kind;

/// What arrives from a command.
pub enum Output {
    /// Its member has answered. This comes first, and once.
    Reached,
    /// A piece of its standard output.
    Stdout(Vec<u8>),
    /// A piece of its standard error.
    Stderr(Vec<u8>),
}

pub(crate) struct Call<'a> {
    gang: &'a Gang,
    rank: u32,
    launch: Launch,
    streams: Streams,
    exchange: Exchange,
    /// Whether a keeper has answered and is not known to have exited.
    pub(crate) has_keeper: bool,
}

impl<'a> Call<'a> {
    pub(crate) fn new(gang: &'a Gang, rank: u32, launch: Launch, streams: Streams) -> Self {
        let mut exchange = Exchange::default();
        for part in launch.input_file.chunks(crate::PIECE_BYTES_MAX) {
            exchange.push(Piece::InputFile(part.to_vec()));
        }
        exchange.push(Piece::Start(Start { terminal: launch.terminal }));
        Call { gang, rank, launch, streams, exchange, has_keeper: false }
    }

    pub(crate) async fn run(&mut self) -> Result<u8, String> {
        let mut pauses = PAUSES;
        let mut refusals = 0;
        loop {
            match self.connect_and_follow().await {
                Ok(code) => return Ok(code as u8),
                Err(Interruption::Gone(why)) => {
                    self.has_keeper = false;
                    return Err(why);
                }
                Err(Interruption::Refused(why)) if !self.has_keeper => {
                    refusals += 1;
                    if refusals > REFUSALS_MAX {
                        return Err(why);
                    }
                }
                Err(Interruption::Refused(_) | Interruption::Unreachable) => {}
            }

            if self.exchange.is_greeted() {
                pauses.reset();
            }
            tokio::time::sleep(pauses.failed()).await;
        }
    }

    /// Passes the streams on for as long as one connection lasts.
    async fn connect_and_follow(&mut self) -> Result<u32, Interruption> {
        let words = if self.has_keeper {
            self.gang.bridge(self.rank, bridge::RESUME)
        } else {
            [self.gang.bridge(self.rank, bridge::START), self.launch.words.clone()].concat()
        };
        self.exchange.reconnect();
        let mut connection = self.gang.open(self.rank, words, None).await?;

        let mut complaint = String::new();
        loop {
            match self.send_until_output(&mut connection).await? {
                Kind::Stdout(bytes) => {
                    // Only a program that is no bridge writes anything else, and its exit code follows.
                    let _ = self.exchange.receive(&bytes);
                    if self.exchange.is_greeted() && !self.has_keeper {
                        self.has_keeper = true;
                        let _ = self.streams.output.send(Output::Reached).await;
                    }
                }
                Kind::Stderr(bytes) => complaint.push_str(&String::from_utf8_lossy(&bytes)),
                Kind::ExitCode(code) => return self.bridge_exited(code as u8, &complaint),
                _ => {}
            }

            if let Some(exit) = self.pass_output().await {
                self.close(connection, exit).await;
                return Ok(exit.code);
            }
        }
    }

    /// Sends input and acknowledgements until the next message arrives.
    async fn send_until_output(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Kind, Interruption> {
        loop {
            // A packet may start the command, so none is sent before `has_keeper` is set.
            let is_greeted = self.exchange.is_greeted();
            let has_room = self.exchange.unacknowledged_bytes() < INPUT_BYTES_MAX;
            tokio::select! {
                output = next_output(&mut connection.outputs) => return output,
                Ok(permit) = connection.requests.reserve(), if is_greeted && self.exchange.has_frame() => {
                    permit.send(stdin_request(self.exchange.next_frame()));
                }
                Some(input) = self.streams.input.recv(), if is_greeted && has_room => {
                    self.exchange.push(match input {
                        Input::Stdin(bytes) => Piece::Stdin(bytes),
                        Input::Resize(size) => Piece::Resize(size),
                        // Only the client of a task's own terminal says this.
                        Input::HangUp(_) => continue,
                    });
                }
            }
        }
    }

    /// Passes on the output that has arrived, and returns the command's end if that has too.
    async fn pass_output(&mut self) -> Option<Exit> {
        loop {
            let output = match self.exchange.take()? {
                Piece::Stdout(bytes) => Output::Stdout(bytes),
                Piece::Stderr(bytes) => Output::Stderr(bytes),
                Piece::Exit(exit) => return Some(exit),
                Piece::InputFile(_) | Piece::Start(_) | Piece::Stdin(_) | Piece::Resize(_) => {
                    continue;
                }
            };
            let _ = self.streams.output.send(output).await;
        }
    }

    /// Acknowledges the command's end, which lets the keeper exit.
    async fn close(&mut self, mut connection: Connection, exit: Exit) {
        let acknowledgement = stdin_request(self.exchange.next_frame());
        let closed = async move {
            let _ = connection.requests.send(acknowledgement).await;
            while let Ok(output) = next_output(&mut connection.outputs).await {
                if output == Kind::ExitCode(0) {
                    return true;
                }
            }
            false
        };
        self.has_keeper = !tokio::time::timeout(CLOSE_TIMEOUT, closed).await.unwrap_or(false);

        // The member that ends first decides the gang's result. So if the command has ended because
        // its node shuts down, the cluster has to know that before the caller's script goes on.
        if exit.member_may_end {
            self.gang.hang_up(self.rank).await;
            self.has_keeper = false;
        }
    }

    fn bridge_exited(&self, code: u8, complaint: &str) -> Result<u32, Interruption> {
        let killed = format!("the command's parent process in member {} was killed", self.rank);
        match code {
            bridge::NO_KEEPER if self.has_keeper => Err(Interruption::Gone(killed)),
            bridge::FAILED => Err(Interruption::Refused(complaint.trim_end().to_owned())),
            _ if self.has_keeper => Err(Interruption::Unreachable),
            0 | bridge::NO_KEEPER | 128.. => Err(Interruption::Refused(killed)),
            _ => Err(Interruption::Refused(complaint.trim_end().to_owned())),
        }
    }
}
