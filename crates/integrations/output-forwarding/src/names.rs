//! The names of the jobs and tasks that have run on this node, which frames know only by number.
//!
//! Output may be forwarded long after its task has ended, and by a later daemon. So names are appended
//! to `names`, a line of JSON for each task, which becomes `names.old` when it is full. Output of a task
//! that is in neither file is forwarded without names.

use std::collections::HashMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::{Attempt, RunId, TaskPosition};
use tokio::sync::Notify;

use crate::state::private_file;

const FILES: [&str; 2] = ["names", "names.old"];
/// How many tasks a file holds.
const TASKS_MAX: usize = 50_000;

type Key = (RunId, TaskPosition);

/// What a task is called. Either name may be empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) job: String,
    pub(crate) task: String,
}

#[derive(Default)]
pub(crate) struct Names {
    inner: Mutex<Inner>,
    /// There is something to store.
    pub(crate) changed: Notify,
}

#[derive(Default)]
struct Inner {
    /// As in [`FILES`].
    known: [HashMap<Key, Arc<Name>>; 2],
    /// Lines for the file that is not full yet.
    unstored: Vec<u8>,
    /// The last lines for a file that has become full.
    last_of_full: Option<Vec<u8>>,
}

impl Names {
    /// Reads the files, and passes over what is damaged.
    pub(crate) fn load(dir: &Path) -> Names {
        let known = FILES.map(|file| {
            let read = |line| {
                let (run, position, job, task) = serde_json::from_slice(line).ok()?;
                Some(((RunId(run), position), Arc::new(Name { job, task })))
            };
            let lines = fs::read(dir.join(file)).unwrap_or_default();
            lines.split(|byte| *byte == b'\n').filter_map(read).collect()
        });
        Names { inner: Mutex::new(Inner { known, ..Inner::default() }), changed: Notify::new() }
    }

    /// Notes the names of a task that starts. This touches no file.
    pub(crate) fn add(&self, key: Key, job: &str, task: &str) {
        let mut inner = self.lock();
        if !inner.known[0].contains_key(&key) {
            inner.insert(key, Arc::new(Name { job: job.to_owned(), task: task.to_owned() }));
            self.changed.notify_one();
        }
    }

    /// The names for an attempt. A task that keeps writing keeps its names.
    pub(crate) fn of(&self, attempt: Attempt) -> Arc<Name> {
        let key = (attempt.element.run, attempt.element.task);
        let mut inner = self.lock();
        if let Some(name) = inner.known[0].get(&key) {
            return name.clone();
        }
        let Some(name) = inner.known[1].get(&key).cloned() else { return Arc::default() };
        // Renewing a name must not push out those of output that still waits.
        if inner.known[0].len() < TASKS_MAX {
            inner.insert(key, name.clone());
            self.changed.notify_one();
        }
        name
    }

    /// Writes what is new.
    pub(crate) fn store(&self, dir: &Path) -> io::Result<()> {
        let mut inner = self.lock();
        let last_of_full = inner.last_of_full.take();
        let lines = std::mem::take(&mut inner.unstored);
        drop(inner);
        let [new, old] = FILES.map(|file| dir.join(file));
        let append = |lines| private_file(&new, OpenOptions::new().append(true))?.write_all(lines);
        if let Some(last) = &last_of_full {
            append(last)?;
            fs::rename(&new, old)?;
        }
        append(&lines)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn insert(&mut self, key: Key, name: Arc<Name>) {
        if self.known[0].len() >= TASKS_MAX {
            self.known[1] = std::mem::take(&mut self.known[0]);
            self.last_of_full = Some(std::mem::take(&mut self.unstored));
        }
        // The newline comes first, and so ends a line that a crash has left unfinished.
        self.unstored.push(b'\n');
        serde_json::to_writer(&mut self.unstored, &(key.0.0, key.1, &name.job, &name.task))
            .expect("numbers and texts can be written to memory");
        self.known[0].insert(key, name);
    }
}

#[cfg(test)]
mod tests {
    use model::Element;

    use super::*;

    #[test]
    fn the_latest_names_and_those_in_use_survive_a_restart() {
        let (dir, names) = (tempfile::tempdir().unwrap(), Names::default());
        let of =
            |run| Attempt { element: Element { run: RunId(run), task: 0, index: 7 }, number: 1 };
        let last = 2 * TASKS_MAX as u64 + 10;
        for run in 1..=last {
            names.add((RunId(run), 0), "job", "a\nb");
            if run % 10_000 == 5 {
                names.of(of(2));
                names.store(dir.path()).unwrap();
            }
        }
        names.store(dir.path()).unwrap();
        let again = Names::load(dir.path());
        let known = [1, 2, last - TASKS_MAX as u64, last].map(|run| again.of(of(run)).task.clone());
        assert_eq!(known, ["", "a\nb", "a\nb", "a\nb"]);
    }
}
