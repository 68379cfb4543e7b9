//! Attempts in containers, and those that CRIU dumps. Their main process is a shim, and they end only when their container is gone too.
//!
//! That takes calls to an engine and work on a disk, so a thread does it for each such attempt.

use std::sync::{Arc, OnceLock};

use container::{Remains, StateDir};
use model::{Attempt, Ending, Outcome, Results, StopCause};
use proto::job::Task;
use proto::supervisor::{Launch, Rlimit, Staged};

use super::log;
use crate::containment::Settings;
use crate::spawn::{ResultFiles, ulimit_number};
use crate::user::User;

/// The shortest and the longest pause before the thread is looked at again, in microseconds.
const CHECK_US: (u64, u64) = (200, 50_000);

/// What the containers of a task have in common.
#[derive(Debug)]
pub(super) struct ContainerTask {
    state: StateDir,
    /// Whether its processes are outside of the attempt's cgroup.
    has_engine: bool,
    /// Whether the end of its command is always noted: by the shim for an engine, or by an init.
    notes_its_end: bool,
    has_items: bool,
    is_dumped: bool,
}

/// The container of a running attempt.
#[derive(Debug)]
pub(super) struct Contained {
    task: Arc<ContainerTask>,
    removed: Arc<Removed>,
    removing_since: Option<u64>,
}

/// What the thread has found so far.
#[derive(Debug, Default)]
struct Removed {
    /// The shim's note, if it has left one. It is set once the container is gone.
    end: OnceLock<Option<Outcome>>,
    /// They follow later, because taking them writes to the data disk.
    results: OnceLock<Results>,
}

impl ContainerTask {
    /// Returns the task and the order for its shim, to which the caller adds the run and the node.
    pub(super) fn new(
        state: &StateDir,
        spec: &Task,
        options: &model::ProcessOptions,
        user: &User,
        is_other_user: bool,
        staged: Staged,
    ) -> (ContainerTask, Launch) {
        let has_items = spec.graph.as_ref().is_some_and(|graph| graph.writes_items);
        let ulimit = |ulimit: &model::Ulimit| Rlimit {
            name: ulimit.resource.name().to_owned(),
            number: ulimit_number(ulimit.resource) as u32,
            soft: ulimit.soft,
            hard: ulimit.hard,
        };
        let checkpoint = spec.checkpoint.as_deref();
        let dumps = checkpoint.filter(|checkpoint| checkpoint.criu);

        let task = ContainerTask {
            state: state.clone(),
            has_engine: !staged.engine.is_empty(),
            notes_its_end: !staged.engine.is_empty()
                || spec.container.as_ref().is_none_or(|container| !container.no_init),
            has_items,
            is_dumped: dumps.is_some(),
        };

        let launch = Launch {
            container: spec.container.as_deref().cloned(),
            state_dir: state.path().to_string_lossy().into_owned(),
            work_dir: staged.dir,
            checkpoint_dir: staged.checkpoint_dir,
            checkpoint_signal: checkpoint
                .map_or(0, |checkpoint| model::Checkpoint::from(checkpoint).request_signal()),
            dump_key: dumps.map(|checkpoint| checkpoint.key.clone().unwrap_or_default()),
            criu: staged.criu,
            engine: staged.engine,
            image_id: staged.image_id,
            traits: staged.traits,
            uid: user.uid,
            gid: user.gid,
            groups: user.groups.clone(),
            is_other_user,
            cwd: spec.cwd.clone(),
            limits: spec.limits.as_deref().cloned(),
            nice: options.nice,
            ulimits: options.ulimits.iter().map(ulimit).collect(),
            has_stdin: options.stdin.is_some() || options.terminal,
            has_terminal: options.terminal,
            writes_items: has_items,
            grace_ms: spec.grace_ms.unwrap_or_default(),
            ..Launch::default()
        };
        (task, launch)
    }

    /// Whether an engine starts its processes.
    pub(super) fn has_engine(&self) -> bool {
        self.has_engine
    }

    /// Whether a request for a checkpoint goes to the shim: only that can reach its processes, or dump them.
    pub(super) fn takes_requests(&self) -> bool {
        self.has_engine || self.is_dumped
    }

    /// The limits of the shim. An engine applies those of the task to its container.
    pub(super) fn settings(&self, of_task: Settings) -> Settings {
        if self.has_engine { Settings::default() } else { of_task }
    }

    fn remove(&self, attempt: Attempt, removed: &Removed) {
        let mut remains = Remains::of(&self.state, attempt);
        remains.remove_container();
        let _ = removed.end.set(remains.end.take());

        let results = remains.results().map(|(dir, uid)| {
            let owner = Some(uid).filter(|uid| *uid != rustix::process::geteuid().as_raw());
            ResultFiles { dir: dir.into(), owner, has_items: self.has_items }.take(attempt)
        });
        let _ = removed.results.set(results.unwrap_or_default());
        remains.remove_files();
    }
}

impl Contained {
    pub(super) fn new(task: &Arc<ContainerTask>) -> Contained {
        Contained { task: task.clone(), removed: Arc::default(), removing_since: None }
    }

    /// Whether its shim may outlive it for long, while an engine withholds the exit code.
    pub(super) fn has_engine(&self) -> bool {
        self.task.has_engine
    }

    /// A function for another thread, which tells whether it has ended.
    pub(super) fn end_check(&self, attempt: Attempt) -> impl FnOnce() -> bool + use<> {
        let task = self.task.clone();
        move || Remains::of(&task.state, attempt).has_ended()
    }

    /// Has the container of an attempt removed whose shim is gone. Returns when to ask again, or `None` if it is done.
    pub(super) fn remove(&mut self, attempt: Attempt, now: u64, disk_hangs: bool) -> Option<u64> {
        let is_gone = self.removed.end.get().is_some();
        if self.removed.results.get().is_some() || (is_gone && disk_hangs) {
            return None;
        }
        if self.removing_since.is_none() {
            let task = self.task.clone();
            let removed = self.removed.clone();
            let thread = std::thread::Builder::new().name("container".to_owned());
            // Without a thread, this is tried again.
            self.removing_since =
                thread.spawn(move || task.remove(attempt, &removed)).ok().map(|_| now);
        }
        let waited = self.removing_since.map_or(u64::MAX, |since| now - since);
        Some(now + (waited / 8).clamp(CHECK_US.0, CHECK_US.1))
    }

    /// Turns the outcome of the shim into that of its container.
    pub(super) fn complete(&self, outcome: &mut Outcome) {
        let Some(end) = self.removed.end.get() else { return };
        if matches!(outcome.ending, Ending::NotStarted(_)) {
            return;
        }

        if self.task.has_engine {
            outcome.usage = end.as_ref().map(|end| *end.usage).into();
            outcome.cpu_us = 0;
            outcome.memory_peak_bytes = 0;
        }

        match end {
            Some(end) => {
                outcome.ending = end.ending.clone();
                outcome.cpu_us = outcome.cpu_us.max(end.cpu_us);
                outcome.output_truncated |= end.output_truncated;
                if end.stopped == Some(StopCause::Checkpoint) && outcome.stopped.is_none() {
                    outcome.stopped = end.stopped;
                }
            }
            // Something has killed the shim, which is not the fault of the task.
            None if self.task.notes_its_end
                && outcome.stopped.is_none()
                && outcome.usage.oom.is_none() =>
            {
                if matches!(outcome.ending, Ending::Signaled { .. }) {
                    outcome.ending = Ending::Gone;
                }
            }
            None => {}
        }

        if matches!(outcome.ending, Ending::NotStarted(_)) {
            outcome.started_us = 0;
            outcome.cpu_us = 0;
            outcome.usage = Default::default();
        }
    }

    /// Adds the results to a completed outcome. This waits for as long as the data disk hangs.
    pub(super) fn add_results(&self, outcome: &mut Outcome) {
        let has_started = !matches!(outcome.ending, Ending::NotStarted(_));
        if has_started && outcome.stopped != Some(StopCause::Checkpoint) {
            outcome.results = self.removed.results.wait().clone().into();
        }
    }
}

/// Removes the containers of an earlier supervisor, whose shims must be gone, however long that takes.
pub(super) fn remove_all(state: &StateDir) {
    let all = Remains::all(state);
    for remains in &all {
        let _ = remains.kill();
    }
    if !all.is_empty() {
        log::line(format_args!("removes {} containers of an earlier supervisor", all.len()));
    }
    for remains in all {
        remains.remove_container();
        remains.remove_files();
    }
}
