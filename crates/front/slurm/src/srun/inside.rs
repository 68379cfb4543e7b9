//! `srun` inside of a job: starts the tasks of a step within its resource request, and passes their streams on.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use client::failure::Failure;
use gang_exec::{Caller, PROGRAM};
use proto::frame;
use proto::step::{FromStep, Order, from_step, to_step};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Signal, getegid, getgroups};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use super::allocation::Allocation;
use super::flags::Flags;
use super::link::{Event, Link};
use super::{order, step_file};
use crate::command::{GetContext, failed};
use crate::step;

/// A longer line is passed on in pieces.
const LINE_BYTES_MAX: usize = 64 << 10;
const GROUP_HINT: &str = "change the group inside of the step: `srun sg GROUP -c COMMAND`";

/// The tasks of a running step.
struct Tasks {
    /// For each node its name, its link, and the ranks that have not ended.
    nodes: Vec<(String, Link, BTreeSet<u32>)>,
    /// The nodes that have not taken the last piece of standard input.
    reading: BTreeSet<usize>,
    /// The beginning of a line, by rank and by whether it is on stderr; `None` if lines may be mixed.
    partial: Option<BTreeMap<(u32, bool), Vec<u8>>>,
    /// The number of digits of a rank in front of each line; 0 for none.
    label_width: usize,
    kills_on_failure: bool,
    exit_code: u8,
}

pub(super) async fn execute(
    job: Allocation,
    mut flags: Flags,
    context: GetContext,
) -> Result<u8, Failure> {
    let id: u64 = job.number("JOB_ID").unwrap_or(0);
    // A shell takes no CPUs from the steps that are started in it.
    flags.overlap |= flags.pty;
    let step = job
        .step(&flags.job, flags.relative.unwrap_or(0))
        .map_err(|why| Failure::new(format!("Unable to create step for job {id}: {why}")))?;
    let patience = flags
        .waiting
        .immediate
        .map_or(Duration::MAX, |seconds| Duration::from_secs(seconds.into()));
    let Ok(entered) = timeout(patience, step_file::enter(&job, &step, flags.overlap)).await else {
        return Err(Failure::new(format!(
            "Unable to create step for job {id}: Requested nodes are busy"
        )));
    };
    let (number, shares) = entered.map_err(|error| {
        let failure = failed("note the step")(error);
        if has_left_group(&job) { failure.hint(GROUP_HINT) } else { failure }
    })?;

    let variable = |name| std::env::var(name).unwrap_or_default();
    let this_node: usize = variable("WINDLASS_GANG_RANK").parse().unwrap_or(0);
    if shares.iter().any(|(node, ..)| *node != this_node) && has_left_group(&job) {
        let message = "the tasks on other nodes would get your primary group, not the current one";
        return Err(Failure::new(message).hint(GROUP_HINT));
    }

    let orders = order::all(&job, &step, number, &shares, &flags)?;
    if flags.pty {
        let node = shares[0].0;
        if node == this_node {
            return Err(step::become_first_task(&orders[0]));
        }
        return at_remote_terminal(&orders[0], node as u32, context).await;
    }

    let others = shares.iter().filter(|(node, ..)| *node != this_node);
    let others: Vec<u32> = others.map(|(node, ..)| *node as u32).collect();
    let caller = if others.is_empty() {
        None
    } else {
        let caller = Caller::new(context()?.target, None, &others);
        Some(Arc::new(caller.map_err(failed("start the tasks"))?))
    };
    let mut signals = step::catch_signals().map_err(failed("handle signals"))?;

    let (sender, mut events) = mpsc::channel(16);
    let mut nodes = Vec::new();
    for (at, (order, (node, ..))) in orders.into_iter().zip(&shares).enumerate() {
        let ranks = order.tasks.iter().map(|task| task.rank).collect();
        let link = match &caller {
            Some(caller) if *node != this_node => {
                Link::remote(order, at, sender.clone(), caller.clone(), *node as u32)
            }
            _ => Link::local(order, at, sender.clone()).map_err(failed("start the tasks"))?,
        };
        nodes.push((job.names[*node].clone(), link, ranks));
    }

    let count: u32 = step.tasks.iter().sum();
    let mut tasks = Tasks {
        reading: (0..nodes.len()).collect(),
        nodes,
        partial: (count > 1 || flags.label).then(BTreeMap::new),
        label_width: if flags.label { (count - 1).to_string().len() } else { 0 },
        kills_on_failure: flags.kill_on_bad_exit.as_deref() == Some("1"),
        exit_code: 0,
    };
    let place = format!("STEP {id}.{number} ON {}", job.names[this_node.min(job.names.len() - 1)]);
    tasks.attend(&flags, &place, &mut events, &mut signals).await;

    // If tasks have ended because their member is ending, its link stays until the cluster knows that.
    tasks.nodes.clear();
    drop(sender);
    while events.recv().await.is_some() {}
    Ok(tasks.exit_code)
}

/// Whether this process runs under `sg` or `newgrp`, which keep the group of the job among the others.
///
/// Other nodes could follow only by putting `sg` before each task, which drops variables and does not pass on signals.
fn has_left_group(job: &Allocation) -> bool {
    let Some(of_job) = job.number::<u32>("JOB_GID") else { return false };
    let others = getgroups().unwrap_or_default();
    getegid().as_raw() != of_job && others.iter().any(|group| group.as_raw() == of_job)
}

/// Runs the first task at a terminal in another member of the job.
async fn at_remote_terminal(
    order: &Order,
    member: u32,
    context: GetContext,
) -> Result<u8, Failure> {
    let caller =
        Caller::new(context()?.target, None, &[member]).map_err(failed("start the task"))?;
    let words = vec![PROGRAM.into(), step::TERMINAL_STEP.into()];
    caller.run_at_terminal(member, words, frame::encode(order)).await
}

/// A terminal stops a process that reads it from the background, as `srun … &` would.
fn wait_for_input() {
    let stdin = io::stdin();
    while rustix::termios::tcgetpgrp(&stdin).is_ok() {
        let _ = poll(&mut [PollFd::new(&stdin, PollFlags::IN)], None);
        if rustix::termios::tcgetpgrp(&stdin).is_ok_and(|front| front != rustix::process::getpgrp())
        {
            std::thread::sleep(Duration::from_millis(200));
        } else {
            return;
        }
    }
}

/// The pieces of standard input, of which the last one is empty.
fn read_stdin(is_wanted: bool) -> mpsc::Receiver<Vec<u8>> {
    let (sender, pieces) = mpsc::channel(1);
    let read = move || {
        let mut buffer = vec![0; 32 << 10];
        loop {
            wait_for_input();
            let length = io::stdin().read(&mut buffer).unwrap_or(0);
            if sender.blocking_send(buffer[..length].to_vec()).is_err() || length == 0 {
                return;
            }
        }
    };
    if is_wanted {
        std::thread::spawn(read);
    }
    pieces
}

/// The instant `ms` from now; `None` for 0, which means no limit.
fn deadline_in(ms: u64) -> Option<Instant> {
    if ms == 0 {
        return None;
    }
    Instant::now().checked_add(Duration::from_millis(ms))
}

impl Tasks {
    /// Passes streams and signals on until all tasks have ended, and enforces the step's time limits.
    async fn attend(
        &mut self,
        flags: &Flags,
        place: &str,
        events: &mut mpsc::Receiver<Event>,
        signals: &mut mpsc::Receiver<u32>,
    ) {
        let mut stdin = read_stdin(flags.input.as_deref() != Some("none"));
        let count = self.running();
        let mut limit = flags.job.time.and_then(deadline_in);
        let mut kill = None;
        let at = |time: Option<Instant>| sleep_until(time.unwrap_or_else(Instant::now));
        let mut wait = flags.wait;

        while self.running() > 0 {
            // `--wait` counts from the end of the first task.
            if self.running() < count
                && let Some(seconds) = wait.take()
            {
                kill = kill.or(deadline_in(u64::from(seconds) * 1_000));
            }

            tokio::select! {
                Some((at, event)) = events.recv() => self.handle(at, event),
                Some(signal) = signals.recv() => self.send(&to_step::Kind::Signal(signal)),
                Some(piece) = stdin.recv(), if self.reading.is_empty() => {
                    self.send(&to_step::Kind::Stdin(piece));
                    self.reading.extend((0..self.nodes.len()).filter(|at| !self.nodes[*at].2.is_empty()));
                }
                () = at(limit), if limit.is_some() => {
                    let _ = writeln!(io::stderr(), "slurmstepd: error: *** {place} CANCELLED DUE TO TIME LIMIT ***");
                    self.send(&to_step::Kind::Signal(Signal::TERM.as_raw().unsigned_abs()));
                    limit = None;
                    kill = deadline_in(model::TaskSpec::GRACE_MS_DEFAULT);
                }
                () = at(kill), if kill.is_some() => {
                    self.send(&to_step::Kind::Signal(Signal::KILL.as_raw().unsigned_abs()));
                    kill = None;
                }
            }
        }
    }

    fn running(&self) -> usize {
        self.nodes.iter().map(|(.., ranks)| ranks.len()).sum()
    }

    fn send(&self, kind: &to_step::Kind) {
        for (_, link, _) in &self.nodes {
            link.send(kind.clone());
        }
    }

    fn handle(&mut self, at: usize, event: Result<FromStep, String>) {
        let FromStep { rank, kind } = match event {
            Ok(message) => message,
            Err(why) => {
                let (.., ranks) = &self.nodes[at];
                for rank in ranks.clone() {
                    self.end(at, rank, 1, &why);
                }
                return;
            }
        };

        match kind {
            Some(from_step::Kind::Stdout(bytes)) => self.write(rank, false, &bytes),
            Some(from_step::Kind::Stderr(bytes)) => self.write(rank, true, &bytes),
            Some(from_step::Kind::Exited(code)) => {
                self.end(at, rank, code as u8, &format!("Exited with exit code {code}"))
            }
            Some(from_step::Kind::Signaled(signal)) => {
                let name = model::outcome::signal_name(signal.cast_signed());
                self.end(
                    at,
                    rank,
                    128 | signal as u8,
                    &format!("Killed by signal {signal} ({name})"),
                );
            }
            Some(from_step::Kind::WantsStdin(_)) | None => _ = self.reading.remove(&at),
        }
    }

    fn end(&mut self, at: usize, rank: u32, code: u8, how: &str) {
        for is_stderr in [false, true] {
            let rest = self.partial.as_mut().and_then(|partial| partial.remove(&(rank, is_stderr)));
            if let Some(rest) = rest
                && !rest.is_empty()
            {
                self.print(rank, is_stderr, &rest);
            }
        }

        let (name, _, ranks) = &mut self.nodes[at];
        ranks.remove(&rank);
        if ranks.is_empty() {
            self.reading.remove(&at);
        }
        if code > 0 {
            let _ = writeln!(io::stderr(), "srun: error: {name}: task {rank}: {how}");
            self.exit_code = self.exit_code.max(code);
            if std::mem::take(&mut self.kills_on_failure) {
                self.send(&to_step::Kind::Signal(Signal::KILL.as_raw().unsigned_abs()));
            }
        }
    }

    /// Holds back the beginning of a line, so that no other task writes into it.
    fn write(&mut self, rank: u32, is_stderr: bool, bytes: &[u8]) {
        let Some(partial) = &mut self.partial else { return self.print(rank, is_stderr, bytes) };
        let held = partial.entry((rank, is_stderr)).or_default();
        held.extend_from_slice(bytes);
        let whole = held.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let lines: Vec<u8> = held
            .drain(..if held.len() - whole > LINE_BYTES_MAX { held.len() } else { whole })
            .collect();
        self.print(rank, is_stderr, &lines);
    }

    fn print(&self, rank: u32, is_stderr: bool, bytes: &[u8]) {
        let width = self.label_width;
        let bytes = if width > 0 { &labeled(bytes, &format!("{rank:>width$}: ")) } else { bytes };

        let written = if is_stderr {
            io::stderr().write_all(bytes)
        } else {
            io::stdout().write_all(bytes).and_then(|()| io::stdout().flush())
        };
        // As if the tasks had written to that pipe themselves.
        if written.is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe) {
            self.send(&to_step::Kind::Signal(Signal::PIPE.as_raw().unsigned_abs()));
        }
    }
}

/// Puts the label before each line, and ends the last one.
fn labeled(bytes: &[u8], label: &str) -> Vec<u8> {
    let mut labeled = Vec::new();
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        labeled.extend_from_slice(label.as_bytes());
        labeled.extend_from_slice(line.strip_suffix(b"\n").unwrap_or(line));
        labeled.push(b'\n');
    }
    labeled
}
