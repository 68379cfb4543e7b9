//! What is left of an attempt once its shim is gone.

use std::path::PathBuf;
use std::time::Duration;

use model::{Attempt, Ending, Outcome};

use crate::engine::{Engine, Error};
use crate::processes::Processes;
use crate::state::{self, AttemptDir, StateDir};

/// How long an engine may take to remove a container before its processes are looked for again.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// After so many errors of the engine, a container without processes is left to be pruned.
const ERRORS_MAX: u32 = 100;

/// The container and the files of an attempt whose shim is gone.
#[derive(Debug)]
pub struct Remains {
    dir: AttemptDir,
    /// The engine and the id of a container that may have been started.
    container: Option<(Engine, String)>,
    /// How it has ended, if its shim has seen that.
    pub end: Option<Outcome>,
}

impl Remains {
    /// Those of one attempt.
    pub fn of(state: &StateDir, attempt: Attempt) -> Remains {
        Remains::read(state.attempt(attempt))
    }

    /// Those of all attempts. No shim of the node may be alive.
    pub fn all(state: &StateDir) -> Vec<Remains> {
        let names = state.list("attempts").filter_map(|entry| entry.file_name().into_string().ok());
        names.map(|name| Remains::read(state.named(name))).collect()
    }

    fn read(dir: AttemptDir) -> Remains {
        let container = dir.read(state::ENGINE).map(Engine::new).zip(dir.read(state::ID));
        Remains { container, end: dir.end(), dir }
    }

    /// Whether the container of an engine has run and ended. Its shim may still wait for the exit code.
    pub fn has_ended(&self) -> bool {
        self.container.as_ref().is_some_and(|(_, id)| Processes::of(&self.dir, id).have_ended())
    }

    /// Kills the processes of the container without asking its engine; returns whether it had none.
    pub fn kill(&self) -> bool {
        let has_exited = |end: &Outcome| matches!(end.ending, Ending::Exited { .. });
        self.end.as_ref().is_some_and(has_exited)
            || self.container.as_ref().is_none_or(|(_, id)| Processes::of(&self.dir, id).kill())
    }

    /// Returns when the container has no process and can get none, however long that takes. An engine that is down
    /// starts nothing, but one that hangs may still have a start to carry out, unless the shim has seen the end.
    pub fn remove_container(&self) {
        let Some((engine, id)) = &self.container else { return };
        let engine = engine.with_timeout(REMOVAL_TIMEOUT);
        let may_start = self
            .end
            .as_ref()
            .is_none_or(|end| !matches!(end.ending, Ending::Exited { .. } | Ending::NotStarted(_)));
        let mut errors = 0;
        loop {
            self.kill();
            let is_settled = match engine.remove_container(id) {
                Ok(()) | Err(Error::Unreachable { .. }) => true,
                Err(Error::NoAnswer(_)) => !may_start && engine.probe().is_some(),
                Err(Error::Refused { .. }) => {
                    errors += 1;
                    errors > ERRORS_MAX
                }
            };
            if is_settled && self.kill() {
                return;
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// The directory with its results, and the user whose directory that is.
    pub fn results(&self) -> Option<(PathBuf, u32)> {
        let (uid, scratch) = self.dir.scratch()?;
        let results = scratch.join("results");
        if let Some((engine, _)) = &self.container {
            // A result that stays unreadable fails its attempt, with that reason.
            let _ = engine.reclaim_tree(&results);
        }
        if scratch.join(state::DUMPED).exists() {
            for kind in ["result", "items"] {
                let file = |name: &str| results.join(format!("{name}.{kind}"));
                // Most tasks write neither.
                let _ = std::fs::rename(file(state::DUMPED), file(&self.dir.name));
            }
        }
        Some((results, uid))
    }

    /// Removes its files. The notes go last, so that the next supervisor finishes what this has begun.
    pub fn remove_files(self) {
        if let Some((_, scratch)) = self.dir.scratch() {
            state::remove_tree(&scratch);
            if let Some((engine, _)) = &self.container
                && scratch.exists()
            {
                // Only a task that makes directories beside its result gets here.
                let _ = engine.remove_foreign_tree(&scratch);
            }
        }
        state::remove_tree(&self.dir.path());
    }
}
