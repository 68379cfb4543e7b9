//! The processes of one attempt, in whichever kind of containment.

use std::io;
use std::os::fd::BorrowedFd;

use model::Attempt;

use super::{procfs, v1, v2, weak};
use crate::spawn::{CgroupEntry, Pid};

/// The processes of an attempt.
#[derive(Debug)]
pub enum Tree {
    /// In a cgroup v2.
    V2(v2::AttemptCgroup),
    /// In a cgroup v1.
    V1(v1::AttemptCgroup),
    /// Identified only by their properties.
    Weak(weak::Tree),
}

impl Tree {
    pub(super) fn is_reusable(&self) -> bool {
        match self {
            Tree::V2(cgroup) => cgroup.is_reusable(),
            Tree::V1(cgroup) => cgroup.is_reusable(),
            Tree::Weak(_) => false,
        }
    }

    pub(super) fn remove(self) {
        match self {
            Tree::V2(cgroup) => cgroup.remove(),
            Tree::V1(cgroup) => cgroup.remove(),
            Tree::Weak(_) => {}
        }
    }

    /// The directory of its cgroup, if it has one.
    pub fn dir(&self) -> Option<&std::path::Path> {
        match self {
            Tree::V2(cgroup) => Some(&cgroup.path),
            Tree::V1(cgroup) => Some(&cgroup.path),
            Tree::Weak(_) => None,
        }
    }

    /// How the first process enters the tree.
    pub fn entry(&self) -> CgroupEntry<'_> {
        match self {
            Tree::V2(cgroup) => cgroup.entry(),
            Tree::V1(cgroup) => cgroup.entry(),
            Tree::Weak(_) => CgroupEntry::NoCgroup,
        }
    }

    /// Sets the first process.
    pub fn set_main(&mut self, attempt: Attempt, main: Pid) {
        if let Tree::Weak(tree) = self {
            tree.set_main(attempt, main);
        }
    }

    /// Notes that processes may join it which the supervisor has not started.
    pub(crate) fn expect_guests(&mut self) {
        if let Tree::Weak(tree) = self {
            tree.expect_guests();
        }
    }

    /// Whether the first process must not be reaped before the tree is empty, because its pid
    /// identifies the tree.
    pub fn needs_main(&self) -> bool {
        matches!(self, Tree::Weak(_))
    }

    /// Starts to suspend all processes, so that none can escape the next step by forking.
    pub fn freeze(&mut self) -> io::Result<()> {
        match self {
            Tree::V2(cgroup) => cgroup.freeze(),
            Tree::V1(cgroup) => cgroup.freeze(),
            Tree::Weak(tree) => tree.freeze(),
        }
    }

    /// Whether all processes are suspended.
    pub fn is_frozen(&self) -> bool {
        match self {
            Tree::V2(cgroup) => cgroup.is_frozen(),
            Tree::V1(cgroup) => cgroup.is_frozen(),
            Tree::Weak(_) => true,
        }
    }

    /// Resumes all processes.
    pub fn thaw(&mut self) -> io::Result<()> {
        match self {
            Tree::V2(cgroup) => cgroup.thaw(),
            Tree::V1(cgroup) => cgroup.thaw(),
            Tree::Weak(tree) => tree.thaw(),
        }
    }

    /// Sends SIGTERM to every process, and wakes stopped ones to handle it.
    pub fn terminate(&self) {
        for pid in self.processes() {
            procfs::signal(pid, libc::SIGTERM);
            procfs::signal(pid, libc::SIGCONT);
        }
    }

    /// Sends a signal to some processes. `main` is `None` if that one has ended.
    pub fn signal(&self, signal: i32, to: model::SignalTarget, main: Option<Pid>) {
        let pids = match to {
            model::SignalTarget::All => self.processes(),
            model::SignalTarget::Main => Vec::from_iter(main),
            model::SignalTarget::Steps => {
                procfs::below(model::job::slurm::STEP_PARENT, self.processes())
            }
        };
        for pid in pids {
            procfs::signal(pid, signal);
        }
    }

    /// Whether a single [`Tree::kill`] reaches every process, even if the tree keeps forking.
    /// Otherwise it has to be frozen first, and killed repeatedly until it is empty.
    pub fn kills_atomically(&self) -> bool {
        matches!(self, Tree::V2(_))
    }

    /// Kills every process.
    pub fn kill(&mut self) -> io::Result<()> {
        match self {
            Tree::V2(cgroup) => cgroup.kill(),
            Tree::V1(_) | Tree::Weak(_) => {
                for pid in self.processes() {
                    procfs::signal(pid, libc::SIGKILL);
                }
                self.thaw()
            }
        }
    }

    /// Whether no process is left, not counting zombies.
    pub fn is_empty(&self) -> io::Result<bool> {
        match self {
            Tree::V2(cgroup) => cgroup.is_empty(),
            Tree::V1(cgroup) => cgroup.is_empty(),
            Tree::Weak(tree) => tree.is_empty(),
        }
    }

    /// A descriptor that has priority data whenever [`Tree::is_empty`] may have changed, if the
    /// containment offers one.
    pub fn changes(&self) -> Option<BorrowedFd<'_>> {
        match self {
            Tree::V2(cgroup) => Some(cgroup.changes()),
            Tree::V1(_) | Tree::Weak(_) => None,
        }
    }

    /// The CPU time of all processes, in microseconds. Only differences are meaningful,
    /// because the time of ended processes may be missing.
    pub fn cpu_us(&self) -> u64 {
        let told = match self {
            Tree::V2(cgroup) => cgroup.cpu_us(),
            Tree::V1(_) | Tree::Weak(_) => None,
        };
        told.unwrap_or_else(|| self.processes().into_iter().map(procfs::cpu_us).sum())
    }

    /// All processes of the tree.
    pub fn processes(&self) -> Vec<Pid> {
        match self {
            Tree::V2(cgroup) => cgroup.processes(),
            Tree::V1(cgroup) => cgroup.processes(),
            Tree::Weak(tree) => tree.processes(),
        }
    }
}
