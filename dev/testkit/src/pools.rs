//! Machines of pools that are processes on this one.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use crate::command::binary;
use crate::processes::{signal, with_arguments};

/// A `PATH` with `first`, the program, and the provider in `contrib`.
pub fn path(first: &Path) -> String {
    let contrib = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../contrib/provider");
    let dirs = [first, binary().parent().unwrap(), &contrib].map(|dir| dir.display().to_string());
    format!("{}:{}", dirs.join(":"), std::env::var("PATH").unwrap())
}

/// The directory of the provider in `contrib`. Its machines are killed on drop.
pub struct LocalMachines(pub PathBuf);

impl LocalMachines {
    /// The directories of the machines that were started and not stopped.
    pub fn dirs(&self) -> Vec<PathBuf> {
        let below = |dir: PathBuf| {
            fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
        };
        below(self.0.clone()).flat_map(below).flat_map(below).collect()
    }

    /// The processes of the machine with this directory, except for its tasks.
    pub fn processes(dir: &Path) -> Vec<u64> {
        with_arguments(&[&dir.join("data").to_string_lossy()])
    }
}

impl Drop for LocalMachines {
    fn drop(&mut self) {
        for dir in self.dirs() {
            if std::thread::panicking() {
                let log = fs::read_to_string(dir.join("log")).unwrap_or_default();
                println!("--- {} ---\n{log}", dir.display());
            }
            // The guard stays, and ends the tasks.
            let guards = with_arguments(&["__guard"]);
            let others =
                LocalMachines::processes(&dir).into_iter().filter(|pid| !guards.contains(pid));
            others.for_each(|pid| signal(pid, Signal::KILL));
        }
    }
}
