//! `windlass top`: a live view of runs, nodes and the queue, and of a task's output.
//!
//! The view is a pure function of a state, and the state changes only by inputs, so both can be tested without a
//! terminal. Around them are a task that polls the node, a thread that reads keys, and the terminal.

mod keys;
mod lines;
mod poller;
mod render;
mod screen;
mod state;

use std::ffi::OsStr;
use std::io::IsTerminal;
use std::time::Duration;

use client::{Client, Target};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::failure::Failure;
use poller::NodePoller;
use screen::Screen;
use state::{Effect, Input, State};

/// The minimum time between two frames, to save bandwidth on slow lines.
const FRAME: Duration = Duration::from_millis(200);
/// How often the node is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Inputs that may be queued before senders have to wait.
const INPUTS_MAX: usize = 64;

const KEYS: &str = "\
Keys: up and down (also j and k) select, enter opens a run, l shows output, c
cancels after a confirmation, / filters, esc goes back, ? shows help, q quits.

The screen is updated once a second. Only changes are sent to the terminal, so
that `top` can be used over a slow connection.";

#[derive(clap::Args, Debug)]
#[command(after_long_help = KEYS)]
pub(crate) struct Args {
    /// Only your own runs
    #[arg(long)]
    me: bool,
}

pub(crate) async fn execute(args: Args, target: Target) -> Result<u8, Failure> {
    if !std::io::stdin().is_terminal() || !std::io::stdout().is_terminal() {
        return Err(Failure::usage("`top` needs a terminal")
            .hint("`windlass ps --all` and `windlass node ls` print the same information once"));
    }
    if let Some(kind) = cannot_draw(std::env::var_os("TERM").as_deref()) {
        return Err(Failure::usage(format!("`top` cannot draw on a terminal {kind}"))
            .hint("set TERM to its type, such as `xterm`; `windlass ps --all` and `windlass node ls` print the same information once"));
    }
    let client = Client::connect(&target).await?;
    let owner = super::whoami::owner_if(args.me, &client).await?;
    let signals = Signals::watch()?;
    let screen = Screen::open()?;
    let result = Top::new(client, owner, screen).run(signals).await;
    // The error is returned after the terminal has been restored.
    result.map_err(|error| Failure::new(format!("cannot draw on the terminal: {error}")))
}

/// Describes a terminal that cannot move its cursor, such as one inside an editor.
fn cannot_draw(term: Option<&OsStr>) -> Option<&'static str> {
    match term {
        None => Some("of unknown type, because TERM is not set"),
        Some(term) if term.is_empty() => Some("of unknown type, because TERM is not set"),
        Some(term) if term == "dumb" => Some("of the type `dumb`"),
        Some(_) => None,
    }
}

/// Everything that exists while the view is open.
struct Top {
    state: State,
    screen: Screen,
    poller: NodePoller,
    inputs: mpsc::Receiver<Input>,
}

impl Top {
    fn new(client: Client, owner: String, screen: Screen) -> Top {
        let (sender, inputs) = mpsc::channel(INPUTS_MAX);
        keys::read(sender.clone());
        let state = State::new(client.addr.clone());
        Top { state, screen, poller: NodePoller::new(client, owner, sender), inputs }
    }

    /// Runs until the user quits; returns the exit code.
    async fn run(mut self, mut signals: Signals) -> std::io::Result<u8> {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut next_frame = Instant::now();
        let mut stale = true;

        loop {
            tokio::select! {
                input = self.inputs.recv() => {
                    let Some(input) = input else { return Ok(0) };
                    stale = true;
                    for effect in self.state.handle(input) {
                        if effect == Effect::Quit {
                            return Ok(0);
                        }
                        self.poller.perform(effect);
                    }
                }
                _ = ticks.tick() => {
                    stale = true;
                    self.state.handle(Input::Now(system::now_ms()));
                    self.poller.poll(self.state.open_run());
                }
                () = tokio::time::sleep_until(next_frame), if stale => {
                    stale = false;
                    self.screen.draw(&self.state)?;
                    next_frame = Instant::now() + FRAME;
                }
                code = signals.code() => return Ok(code),
            }
        }
    }
}

/// Signals that end the process. Without a handler the terminal would not be restored.
struct Signals {
    term: Signal,
    hangup: Signal,
    interrupt: Signal,
}

impl Signals {
    fn watch() -> Result<Signals, Failure> {
        let watch = |kind| {
            signal(kind).map_err(|error| Failure::new(format!("cannot watch for signals: {error}")))
        };
        Ok(Signals {
            term: watch(SignalKind::terminate())?,
            hangup: watch(SignalKind::hangup())?,
            interrupt: watch(SignalKind::interrupt())?,
        })
    }

    /// Waits for a signal and returns the exit code.
    async fn code(&mut self) -> u8 {
        tokio::select! {
            _ = self.term.recv() => 143,
            _ = self.hangup.recv() => 129,
            _ = self.interrupt.recv() => crate::failure::exit::INTERRUPTED,
        }
    }
}
