//! The event loop's state: every process, pipe, deadline, and the connection to the daemon.
//!
//! The loop never blocks. It never opens, reads or writes a file on a disk, except `/etc/passwd`
//! when a job names a user. While nothing runs and no daemon is there, it also looks whether its socket still exists.

mod attended;
mod describe;
mod directories;
mod ends;
mod health;
mod lifecycle;
mod messages;
mod pipes;
mod staging;
mod starts;
mod stops;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::io;
use std::path::PathBuf;

use model::slots::{LastAssignment, Slots};
use model::{Attempt, Resources, SupervisorId};
use rustix::event::epoll::EventFlags;

use super::daemon::Daemon;
use super::disk_probe::DiskProbe;
use super::end_batch::EndBatch;
use super::held::{HeldAttempts, State};
use super::host_state::HostState;
use super::lease::LeaseTimer;
use super::meter::Meter;
use super::pending_starts::PendingStarts;
use super::poll::{LOOP_TIMER, Poll, Timers, Token, Waiter};
use super::prepared_task::Host;
use super::running::RunningTable;
use super::stdin_files::StdinFiles;
use super::threads::Threads;
use super::{clock, log};
use crate::containment::Containment;
use health::Health;
use segments::Writer;

/// How long an idle supervisor waits for its first daemon.
const FIRST_DAEMON_US: u64 = 20_000_000;
/// How long it waits for the next daemon, so that a restarting one finds it.
const NEXT_DAEMON_US: u64 = 2_000_000;
/// The size of the buffer for everything that is read.
const BUFFER_BYTES: usize = 64 << 10;

/// What a thread does after its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Wait { nonblocking: bool },
    Exit,
}

/// Who this supervisor is, and where its tasks write.
pub(super) struct Identity {
    pub(super) supervisor_id: SupervisorId,
    pub(super) host: Host,
}

/// The threads that use the data disk on behalf of the loop.
pub(super) struct Disk {
    pub(super) writer: Writer,
    pub(super) probe: DiskProbe,
}

/// The state that the threads of the loop share.
pub(super) struct EventLoop {
    identity: Identity,
    socket: PathBuf,
    daemon: Daemon,

    // Attempts, from their assignment until the daemon has committed their ends.
    held: HeldAttempts,
    stdin_files: StdinFiles,
    seen: LastAssignment,
    slots: Slots,
    pending_starts: PendingStarts,
    running: RunningTable,
    running_max: usize,
    /// Attempts whose pipes are not watched yet: when to watch them, key and generation.
    unwatched: VecDeque<(u64, usize, u32)>,
    /// Pipes that are not read until the writer has room, in the order of their next turns.
    paused_pipes: VecDeque<Token>,
    /// How many threads wait for a process of their own, and how many of those have ended so far.
    attended: usize,
    attended_ends: u32,
    /// More no-op attempts are ready to end than one turn handles.
    more_noops: bool,
    /// `None` only after the loop has ended.
    containment: Option<Containment>,
    writer: Writer,

    // What ends attempts, or says how the node is.
    lease: LeaseTimer,
    meter: Meter,
    /// Attempts with `on_lost: wait`, which an expired lease does not end.
    lease_exempt: BTreeSet<Attempt>,
    /// The timeouts that were changed for attempts which had not started.
    new_timeouts_ms: HashMap<Attempt, u64>,
    /// The attempts that wait for an output file, as last reported.
    stalled_files: BTreeSet<Attempt>,
    host_state: HostState,
    shutting_down: bool,
    health: Health,

    // The loop itself.
    threads: Threads,
    poll: Poll,
    timers: Timers,
    /// Event sources that had more to handle than one turn allows.
    requeued: Vec<Token>,
    /// Events that this turn has yet to handle.
    remaining: VecDeque<Token>,
    buffer: Vec<u8>,
    exiting: bool,
    /// When to exit, or with attempts that wait for a daemon, when to look whether one can come.
    exit_at: Option<u64>,
    /// When to look for orphans next; used only without cgroups, where reaping any child could reap
    /// a main process.
    reap_orphans_at: Option<u64>,
    end_batch: EndBatch,
}

impl EventLoop {
    /// A loop without any attempt, which may run `running_max` at once.
    pub(super) fn new(
        identity: Identity,
        socket: PathBuf,
        daemon: Daemon,
        poll: Poll,
        disk: Disk,
        containment: Containment,
        running_max: usize,
    ) -> EventLoop {
        EventLoop {
            identity,
            socket,
            daemon,
            held: HashMap::new(),
            new_timeouts_ms: HashMap::new(),
            stdin_files: StdinFiles::default(),
            seen: LastAssignment::default(),
            slots: Slots::new(Resources::default()),
            pending_starts: PendingStarts::default(),
            running: RunningTable::default(),
            running_max,
            unwatched: VecDeque::new(),
            paused_pipes: VecDeque::new(),
            attended: 0,
            attended_ends: 0,
            more_noops: false,
            containment: Some(containment),
            writer: disk.writer,
            lease: LeaseTimer::default(),
            meter: Meter::default(),
            lease_exempt: BTreeSet::new(),
            host_state: HostState::default(),
            shutting_down: false,
            stalled_files: BTreeSet::new(),
            health: Health::new(disk.probe),
            threads: Threads::default(),
            poll,
            timers: Timers::default(),
            requeued: Vec::new(),
            remaining: VecDeque::new(),
            buffer: vec![0; BUFFER_BYTES],
            exiting: false,
            exit_at: None,
            reap_orphans_at: None,
            end_batch: EndBatch::default(),
        }
    }

    /// Registers the loop's own event sources; call it before the first turn.
    pub(super) fn begin(&mut self) -> io::Result<()> {
        self.daemon.watch(&self.poll)?;
        self.poll.add(self.writer.wake_fd(), Token::Writer, EventFlags::IN)?;
        self.exit_at = Some(clock::boot_us() + FIRST_DAEMON_US);
        Ok(())
    }

    /// Handles the events in `tokens`, and empties it.
    ///
    /// Epoll reports each event only once. Events left over when a handler panics are therefore
    /// kept for the next turn.
    pub(super) fn handle_events(&mut self, tokens: &mut Vec<Token>) {
        self.remaining.extend(self.requeued.drain(..).chain(tokens.drain(..)));
        while let Some(token) = self.remaining.pop_front() {
            self.dispatch(token);
        }
    }

    /// Does what every turn ends with, and says how to go on. `will_spawn`: whether the calling
    /// thread spawns a process before its next turn.
    pub(super) fn finish_turn(&mut self, will_spawn: bool) -> io::Result<Next> {
        let now = clock::boot_us();
        self.enforce_lease(now);
        self.handle_host_shutdown(now);
        self.watch_pipes(now);
        if self.is_writer_hung() {
            self.resume_pipes();
        }
        self.flush_ends(now);
        self.check_slow_starts(now);
        self.kill_slow_starts(now);
        self.send_deferred_output();
        self.daemon.flush(&self.poll);
        if self.exiting || self.may_exit() {
            self.stop_threads();
            return Ok(Next::Exit);
        }
        self.set_loop_timer(now);
        self.poll.arm(self.timers.first())?;
        self.poll.watch_children(self.must_watch_children())?;
        let remaining = !self.requeued.is_empty() || self.more_noops;
        if remaining && will_spawn {
            self.poll.wake();
        }
        Ok(Next::Wait { nonblocking: remaining })
    }

    /// A handle for another thread to wait with.
    pub(super) fn waiter(&self) -> io::Result<Waiter> {
        self.poll.waiter()
    }

    /// Whether another thread is needed; if so, it is counted from now on.
    pub(super) fn needs_thread(&mut self) -> bool {
        let hanging = self.pending_starts.hanging(clock::boot_us());
        self.threads.add_if_needed(hanging)
    }

    /// Records that a thread that was counted could not be started.
    pub(super) fn thread_start_failed(&mut self) {
        self.threads.start_failed();
    }

    /// Makes every thread leave the loop.
    pub(super) fn stop_threads(&mut self) {
        self.exiting = true;
        self.poll.wake();
    }

    fn dispatch(&mut self, token: Token) {
        match token {
            Token::Listener => self.accept(),
            Token::Connection { generation } => self.receive(generation),
            Token::Writer => {
                self.handle_written();
                self.resume_pipes();
            }
            Token::Children => {
                self.poll.clear_children();
                self.reap();
            }
            Token::Timer => self.handle_timer(),
            Token::Terminate => _ = self.must_delay_ends(),
            Token::Wake if self.exiting => {}
            Token::Wake => self.poll.clear_wake(),
            Token::Pipe { pipe_index, key, generation } => {
                if self.running.get(key).is_some_and(|running| running.generation == generation) {
                    self.read_pipe(key, pipe_index);
                    self.report_printed(key);
                    self.advance_if_ending(key);
                }
            }
            Token::Tree { key, generation } => {
                if self.running.get(key).is_some_and(|running| running.generation == generation) {
                    self.advance(key);
                }
            }
        }
    }

    /// Handles the deadlines that have passed.
    fn handle_timer(&mut self) {
        self.poll.disarm();
        let now = clock::boot_us();
        for key in self.timers.due(now) {
            if key == LOOP_TIMER {
                self.reap_orphans(now);
            } else {
                self.advance(key);
            }
        }
    }

    fn set_loop_timer(&mut self, now: u64) {
        // A thread that attends a process takes its next turn in time without a timer.
        let unwatched = match self.unwatched.front() {
            Some((at, _, _)) if self.must_watch_children() => Some(*at),
            _ => None,
        };

        let deadlines = [
            self.exit_at,
            self.reap_orphans_at,
            self.end_batch.due_at(),
            unwatched,
            self.pending_starts.next(now),
            self.lease.next(),
            self.host_state.next(),
            Some(self.health.next(now, !self.held.is_empty())),
        ];
        let next = deadlines.into_iter().flatten().min();
        self.timers.set_loop(next);
    }

    fn accept(&mut self) {
        if self.daemon.accept(&self.poll) {
            self.exit_at = None;
        }
    }

    fn receive(&mut self, generation: u32) {
        let Some((messages, result)) = self.daemon.receive(generation, &mut self.buffer) else {
            return;
        };
        for message in messages {
            self.handle_request(message);
        }
        match result {
            Ok(true) => self.requeued.push(Token::Connection { generation }),
            Ok(false) => {}
            Err(error) => self.daemon.disconnect(&error),
        }
    }

    /// Whether the supervisor has nothing left to do: at once after `Shutdown`, otherwise after
    /// some idle time.
    fn may_exit(&mut self) -> bool {
        // The next supervisor could take no work until all processes of this one are gone.
        let has_abandoned = self.containment().has_abandoned() || self.pending_starts.len() > 0;
        let keeps_helpers = !self.shutting_down && has_abandoned;
        if !self.daemon.is_connected() && self.held.is_empty() && !keeps_helpers {
            let now = clock::boot_us();
            return self.shutting_down || now >= *self.exit_at.get_or_insert(now + NEXT_DAEMON_US);
        }
        if self.is_abandoned() {
            log::line(format_args!("no daemon can reach it: its socket has been removed"));
            return true;
        }
        // The daemon may be gone for good, but these outcomes are on disk.
        let ended = |state: &State| matches!(state, State::Ended(_));
        self.shutting_down
            && (self.held.is_empty()
                || !self.daemon.is_connected() && self.held.values().all(ended))
    }

    /// Whether it only holds attempts for a daemon that cannot come, because the data directory has been removed.
    fn is_abandoned(&mut self) -> bool {
        if self.daemon.is_connected() || self.running.len() + self.pending_starts.len() > 0 {
            self.exit_at = None;
            return false;
        }
        let now = clock::boot_us();
        if now < *self.exit_at.get_or_insert(now + NEXT_DAEMON_US) {
            return false;
        }
        self.exit_at = Some(now + NEXT_DAEMON_US);
        // The path leads through the open directory, so one that was only renamed is found.
        self.socket.try_exists().is_ok_and(|exists| !exists)
    }

    /// Removes the socket and the cgroups, so that only files on disk remain.
    pub(super) fn clean_up(&mut self) {
        self.daemon.flush_last();
        let _ = std::fs::remove_file(&self.socket);
        if let Some(containment) = self.containment.take() {
            containment.close();
        }
        log::line(format_args!("exits, with nothing left to do"));
    }

    /// The containment, which exists as long as the loop runs.
    fn containment(&mut self) -> &mut Containment {
        self.containment.as_mut().expect("it is removed only after the loop")
    }
}
