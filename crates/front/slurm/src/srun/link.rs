//! The way to the process that runs the tasks of a step on one node.
//!
//! On this node it is a child, which needs no daemon. On another it is a command inside of that
//! member of the job, and ends if a node on the way does.

use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use backoff::Backoff;
use client::Client;
use proto::api::{ExecRequest, ExecStart, exec_request};
use proto::frame::{self, Decoder};
use proto::job::{ExecCommand, ExecInput, exec_input, exec_output};
use proto::released_texts;
use proto::step::{FromStep, Order, ToStep, to_step};
use tokio::sync::mpsc::{Sender, UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Code;

use crate::step::STEP;

/// This program, on whichever node.
const PROGRAM: &str = "/proc/self/exe";
/// The most that a node takes in one message of input.
const INPUT_BYTES_MAX: usize = 64 << 10;
/// How long another member may take to start, and the first and the longest pause between two tries.
const START_TIMEOUT: Duration = Duration::from_secs(600);
const PAUSES: Backoff = Backoff::ms(20, 2_000);

/// What comes from the link at this position: a message, or at the end why there are no more.
pub(super) type Event = (usize, Result<FromStep, String>);

/// The messages to a node. They are few, since a piece of standard input waits for the one before.
pub(super) struct Link(UnboundedSender<Vec<u8>>);

impl Link {
    pub(super) fn send(&self, kind: to_step::Kind) {
        let _ = self.0.send(encode(kind));
    }

    pub(super) fn local(order: Order, at: usize, events: Sender<Event>) -> io::Result<Link> {
        let mut child = Command::new(PROGRAM)
            .arg0("windlass")
            .arg(STEP)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut input = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;

        #[expect(clippy::disallowed_methods, reason = "signals, and one piece of input")]
        let (sender, mut frames) = unbounded_channel::<Vec<u8>>();
        std::thread::Builder::new().name("to-step".to_owned()).spawn(move || {
            while frames.blocking_recv().is_some_and(|frame| input.write_all(&frame).is_ok()) {}
        })?;

        std::thread::Builder::new().name("from-step".to_owned()).spawn(move || {
            let mut decoder = Decoder::new();
            let mut buffer = vec![0; 64 << 10];
            while let Ok(length @ 1..) = output.read(&mut buffer) {
                decoder.push(&buffer[..length]);
                while let Ok(Some(message)) = decoder.next_message() {
                    let _ = events.blocking_send((at, Ok(message)));
                }
            }
            let why = child.wait().map_or_else(
                |error| error.to_string(),
                |status| format!("their parent has ended: {status}"),
            );
            let _ = events.blocking_send((at, Err(why)));
        })?;

        let link = Link(sender);
        link.send(to_step::Kind::Order(order));
        Ok(link)
    }

    /// `member` is the id of the element that holds the job's room on that node.
    pub(super) fn remote(
        order: Order,
        at: usize,
        events: Sender<Event>,
        client: Client,
        member: String,
    ) -> Link {
        #[expect(clippy::disallowed_methods, reason = "signals, and one piece of input")]
        let (sender, mut frames) = unbounded_channel();
        let order = encode(to_step::Kind::Order(order));
        background::Isolated.spawn("step link", async move {
            let begun = Instant::now();
            let mut pauses = PAUSES;
            let why = loop {
                match exec(&client, &member, &order, &mut frames, at, &events).await {
                    End::NotStarted(_) if begun.elapsed() < START_TIMEOUT => {
                        tokio::time::sleep(pauses.failed()).await
                    }
                    End::NotStarted(why) | End::Over(why) => break why,
                }
            };
            let _ = events.send((at, Err(why))).await;
        });
        Link(sender)
    }
}

enum End {
    /// The order has not reached any process, so it may be given again.
    NotStarted(String),
    Over(String),
}

async fn exec(
    client: &Client,
    member: &str,
    order: &[u8],
    frames: &mut UnboundedReceiver<Vec<u8>>,
    at: usize,
    events: &Sender<Event>,
) -> End {
    #[expect(clippy::disallowed_methods, reason = "the order, signals, and one piece of input")]
    let (requests, sent) = unbounded_channel();
    let request = |kind| _ = requests.send(ExecRequest { kind: Some(kind) });
    let command =
        Some(ExecCommand { words: vec![PROGRAM.into(), STEP.into()], ..ExecCommand::default() });
    request(exec_request::Kind::Start(ExecStart {
        id: member.to_owned(),
        command,
        actor: String::new(),
    }));
    let mut outputs = match client.exec().exec(UnboundedReceiverStream::new(sent)).await {
        Ok(outputs) => outputs.into_inner(),
        Err(status) if status.code() == Code::Unavailable => {
            return End::NotStarted(status.message().to_owned());
        }
        Err(status) => return End::Over(client.failure("start them", &status).message),
    };

    let write = |frame: &[u8]| {
        for piece in frame.chunks(INPUT_BYTES_MAX) {
            request(exec_request::Kind::Input(ExecInput {
                kind: Some(exec_input::Kind::Stdin(piece.to_vec())),
            }));
        }
    };
    write(order);

    let mut decoder = Decoder::new();
    let mut has_answered = false;
    loop {
        let output = tokio::select! {
            Some(frame) = frames.recv(), if has_answered => {
                write(&frame);
                continue;
            }
            output = outputs.message() => output,
        };

        let output = output.ok().flatten().unwrap_or_default();
        let has_no_process = released_texts::has_no_process(&output);
        match output.kind {
            Some(exec_output::Kind::Stdout(bytes)) => decoder.push(&bytes),
            Some(exec_output::Kind::Stderr(bytes)) => _ = io::stderr().write_all(&bytes),
            Some(exec_output::Kind::Error(why)) if has_no_process => {
                return End::NotStarted(why);
            }
            Some(exec_output::Kind::Error(why)) => return End::Over(why),
            _ => {
                return End::Over(
                    "they were cut off: their job is ending, or a node has stopped".to_owned(),
                );
            }
        }

        while let Ok(Some(message)) = decoder.next_message() {
            has_answered = true;
            let _ = events.send((at, Ok(message))).await;
        }
    }
}

fn encode(kind: to_step::Kind) -> Vec<u8> {
    frame::encode(&ToStep { kind: Some(kind) })
}
