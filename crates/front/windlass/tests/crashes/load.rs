//! Random jobs with their expected results, and the clients that submit them.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use model::TaskState;
use proto::job::{Array, Job};
use testkit::{Rng, pause, until};

use crate::client::RetryingClient;
use crate::task_log::{TaskLog, task};
use crate::user::User;
use crate::victim::Victim;

/// The most active runs, to keep the node busy without a long wait at the end.
const LIVE_MAX: usize = 12;

/// An acknowledged run and its expected result.
#[derive(Clone, Debug)]
pub(crate) struct Accepted {
    pub(crate) run: u64,
    pub(crate) indices: Vec<u32>,
    pub(crate) lines: u32,
    pub(crate) seconds: f64,
    pub(crate) end: End,
}

/// The expected result of each element.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum End {
    Code(u8),
    /// A nonzero exit code that the job defines as success.
    Widened(u8),
    Killed,
    /// The exit code is the index modulo three.
    ByIndex,
    TimedOut,
    /// Canceled, before or after its start.
    Canceled,
}

impl End {
    /// The state of an element, and its exit code or signal unless it varies.
    pub(crate) fn of(self, index: u32) -> (TaskState, Option<i32>) {
        let by_code = |code| if code == 0 { TaskState::Succeeded } else { TaskState::Failed };
        match self {
            End::Code(code) => (by_code(code), Some(code.into())),
            End::Widened(code) => (TaskState::Succeeded, Some(code.into())),
            End::Killed => (TaskState::Failed, Some(128 + 9)),
            End::ByIndex => (by_code((index % 3) as u8), Some((index % 3) as i32)),
            End::TimedOut => (TaskState::TimedOut, None),
            End::Canceled => (TaskState::Canceled, None),
        }
    }

    /// Whether the task runs to its own end.
    pub(crate) fn ends_by_itself(self) -> bool {
        !matches!(self, End::TimedOut | End::Canceled)
    }
}

/// State shared by all clients.
pub(crate) struct Load<'a> {
    pub(crate) task_log: &'a TaskLog,
    pub(crate) accepted: Mutex<Vec<Accepted>>,
    /// The number of commands of the user that have finished.
    commands: AtomicUsize,
    /// When the current one began.
    command_begun: Mutex<Option<Instant>>,
    keys: AtomicU64,
    stopped: AtomicBool,
    kinds: Kinds,
}

/// Which jobs are submitted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kinds {
    All,
    /// Only short jobs that run to their own end.
    Short,
}

impl<'a> Load<'a> {
    pub(crate) fn new(task_log: &'a TaskLog, kinds: Kinds) -> Load<'a> {
        let (keys, stopped) = (AtomicU64::new(0), AtomicBool::new(false));
        let (commands, command_begun) = (AtomicUsize::new(0), Mutex::default());
        Load { task_log, accepted: Mutex::default(), commands, command_begun, keys, stopped, kinds }
    }

    /// Waits until so many runs were acknowledged and so many commands of the user have finished.
    ///
    /// It also waits for a command that takes long. That one gives up if it misses each short life of the node for 30 s.
    pub(crate) fn until_done(&self, runs: usize, commands: usize) {
        until("the clients make progress", || {
            self.accepted.lock().unwrap().len() >= runs
                && self.commands.load(Ordering::Relaxed) >= commands
                && self.command_begun.lock().unwrap().is_none_or(|at| at.elapsed().as_secs() < 10)
        });
    }

    /// Submits from all clients while `storm` runs, and runs commands of a user next to them.
    pub(crate) fn during(
        &self,
        victim: &mut Victim,
        callers: usize,
        rng: &mut Rng,
        storm: impl FnOnce(&mut Victim, &mut Rng),
    ) {
        std::thread::scope(|scope| {
            // Set even if the storm panics, so that the test ends.
            let stopped = StopOnDrop(&self.stopped);
            for _ in 0..callers {
                let (client, rng) = (victim.client(), rng.fork());
                scope.spawn(move || self.submit(&client, rng));
            }
            let (user, mut luck) = (User::at(victim), rng.fork());
            scope.spawn(move || {
                // If attempts are lost, a command prints output twice.
                while self.kinds == Kinds::All && !self.stopped.load(Ordering::Relaxed) {
                    *self.command_begun.lock().unwrap() = Some(Instant::now());
                    user.run_random_command(&mut luck);
                    self.commands.fetch_add(1, Ordering::Relaxed);
                }
            });
            storm(victim, rng);
            drop(stopped);
        });
    }

    /// Submits jobs until it is stopped.
    fn submit(&self, client: &RetryingClient, mut rng: Rng) {
        while !self.stopped.load(Ordering::Relaxed) {
            let (mut wanted, job) = self.any(&mut rng);
            let key = format!("storm-{}", self.keys.fetch_add(1, Ordering::Relaxed));
            wanted.run = client.submit(&job, &key);
            self.accepted.lock().unwrap().push(wanted.clone());
            if rng.from(0, 4) == 0 {
                assert_eq!(client.submit(&job, &key), wanted.run, "the same key is the same run");
            }
            if wanted.end == End::Canceled {
                pause(rng.ms(0, 200));
                client.cancel(wanted.run, "the storm wants it");
            }
            self.look(client, &mut rng);
        }
    }

    /// Checks an acknowledged run, which must exist, and waits while there are enough active runs.
    fn look(&self, client: &RetryingClient, rng: &mut Rng) {
        let run = {
            let accepted = self.accepted.lock().unwrap();
            accepted[rng.from(0, accepted.len() as u64) as usize].run
        };
        assert_eq!(client.run(run).run.unwrap().run, run);
        until("there is room for more", || {
            self.stopped.load(Ordering::Relaxed) || client.live().len() <= LIVE_MAX
        });
    }

    /// A random job and its expected result.
    fn any(&self, rng: &mut Rng) -> (Accepted, Job) {
        let mut wanted =
            Accepted { run: 0, indices: vec![0], lines: 3, seconds: 0.0, end: End::Code(0) };
        let mut array = None;
        let kinds = if self.kinds == Kinds::All { 12 } else { 9 };
        match rng.from(0, kinds) {
            0..=2 => {}
            3 => wanted.end = End::Code(rng.from(1, 100) as u8),
            4 => wanted.end = End::Killed,
            5 => wanted.end = End::Widened(rng.from(1, 100) as u8),
            6 => wanted.lines = rng.from(5_000, 60_000) as u32,
            7 => {
                let last = rng.from(2, 13) as u32;
                array = Some(Array {
                    first: 1,
                    last,
                    step: 1,
                    parallel_max: 0,
                    indices: String::new(),
                });
                wanted.indices = (1..=last).collect();
                wanted.end = End::ByIndex;
                wanted.seconds = rng.from(0, 2) as f64 / 20.0;
            }
            8 => wanted.seconds = rng.from(50, 301) as f64 / 1000.0,
            9 => wanted.seconds = rng.from(200, 501) as f64 / 1000.0,
            10 => (wanted.end, wanted.seconds) = (End::TimedOut, 60.0),
            _ => (wanted.end, wanted.seconds) = (End::Canceled, 60.0),
        }
        let how = match wanted.end {
            End::Code(code) | End::Widened(code) => code.to_string(),
            End::Killed => "KILL".to_owned(),
            End::ByIndex => "index".to_owned(),
            End::TimedOut | End::Canceled => "0".to_owned(),
        };
        let mut job = self.task_log.job(wanted.lines, wanted.seconds, &how);
        let task = task(&mut job);
        task.array = array;
        match wanted.end {
            End::Widened(code) => task.success_codes = vec![code],
            End::TimedOut => task.timeout_ms = rng.from(20, 400),
            _ => {}
        }
        (wanted, job)
    }
}

struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
