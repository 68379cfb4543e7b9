//! Cgroup v2. The kernel creates the process inside the cgroup, kills the whole tree in one step,
//! and reports when it is empty.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use super::kind::{Error, Kind};
use super::{cgroupfs, devices, nested_cgroups};
use crate::spawn::{CgroupEntry, Pid};

/// The cgroups of a node.
#[derive(Debug)]
pub(super) struct Cgroups {
    base: PathBuf,
    clones_into_cgroup: bool,
}

impl Cgroups {
    pub(super) fn open(base: PathBuf, clones_into_cgroup: bool) -> Result<Cgroups, Error> {
        cgroupfs::make(&base).map_err(|source| Error::Refused {
            kind: Kind::V2,
            what: "making the cgroup",
            path: base.clone(),
            source,
        })?;
        let able = ["cgroup.kill", "cgroup.freeze"].iter().all(|file| base.join(file).exists());
        if !able {
            let _ = fs::remove_dir(&base);
            let why = "the kernel lacks `cgroup.kill` (Linux 5.14)";
            return Err(Error::Missing { kind: Kind::V2, why });
        }
        Ok(Cgroups { base, clones_into_cgroup })
    }

    pub(super) fn base(&self) -> &Path {
        &self.base
    }

    pub(super) fn make(
        &self,
        name: &str,
        closed_devices: &[(u32, u32)],
    ) -> io::Result<AttemptCgroup> {
        let cgroup = AttemptCgroup::make(self.base.join(name), self.clones_into_cgroup)?;
        if !closed_devices.is_empty()
            && let Err(error) = devices::close(cgroup.dir.as_fd(), closed_devices)
        {
            cgroup.remove();
            return Err(error);
        }
        Ok(cgroup)
    }

    pub(super) fn close(self) {
        let _ = cgroupfs::remove(&self.base);
    }
}

/// A cgroup for one attempt at a time.
#[derive(Debug)]
pub struct AttemptCgroup {
    pub(super) path: PathBuf,
    dir: OwnedFd,
    events: File,
    /// Open if processes have to enter the cgroup by themselves.
    procs: Option<File>,
    killed: bool,
}

impl AttemptCgroup {
    fn make(path: PathBuf, clones_into_cgroup: bool) -> io::Result<AttemptCgroup> {
        cgroupfs::make(&path)?;
        let dir = cgroupfs::open_dir(&path)?;
        let events = cgroupfs::open(&dir, "cgroup.events", OFlags::RDONLY)?;
        let procs =
            (!clones_into_cgroup).then(|| cgroupfs::open(&dir, "cgroup.procs", OFlags::WRONLY));
        Ok(AttemptCgroup { path, dir, events, procs: procs.transpose()?, killed: false })
    }

    /// Whether it can be used again: it was not killed, and the task has left no other cgroups in
    /// it. From Linux 6.14 on, a cgroup that was killed kills every process that is later created in
    /// it, because its kill counter differs from that of the parent's cgroup.
    pub(super) fn is_reusable(&self) -> bool {
        !self.killed && nested_cgroups::has_any(self.dir.as_fd()).is_ok_and(|any| !any)
    }

    pub(super) fn remove(self) {
        let _ = cgroupfs::remove(&self.path);
    }

    pub(super) fn entry(&self) -> CgroupEntry<'_> {
        match &self.procs {
            None => CgroupEntry::CloneInto(self.dir.as_fd()),
            Some(procs) => CgroupEntry::WriteProcs(procs.as_fd()),
        }
    }

    pub(super) fn freeze(&self) -> io::Result<()> {
        cgroupfs::write(&self.dir, "cgroup.freeze", "1")
    }

    pub(super) fn is_frozen(&self) -> bool {
        cgroupfs::has_line(self.events.as_fd(), b"frozen 1").unwrap_or(false)
    }

    /// Resumes all processes, including those that the task itself has frozen: frozen ones react
    /// only to SIGKILL.
    pub(super) fn thaw(&self) -> io::Result<()> {
        let thaw = |dir: BorrowedFd<'_>| cgroupfs::write(dir, "cgroup.freeze", "0");
        // Nested ones first: while this cgroup is frozen, no process can freeze them again.
        let inside = nested_cgroups::for_each(self.dir.as_fd(), thaw);
        thaw(self.dir.as_fd()).and(inside)
    }

    pub(super) fn kill(&mut self) -> io::Result<()> {
        self.killed = true;
        cgroupfs::write(&self.dir, "cgroup.kill", "1")
    }

    pub(super) fn is_empty(&self) -> io::Result<bool> {
        cgroupfs::has_line(self.events.as_fd(), b"populated 0")
    }

    /// The CPU time of all processes that were ever in it. Available without any controller.
    pub(super) fn cpu_us(&self) -> Option<u64> {
        let text = cgroupfs::read(&self.dir, "cpu.stat").ok()?;
        text.lines().find_map(|line| line.strip_prefix("usage_usec ")?.parse().ok())
    }

    pub(super) fn changes(&self) -> BorrowedFd<'_> {
        self.events.as_fd()
    }

    pub(super) fn processes(&self) -> Vec<Pid> {
        cgroupfs::processes(self.dir.as_fd())
    }
}
