//! Cgroup v1. Each process enters its cgroup before it does anything else. To kill a tree, it is
//! frozen, and then every process is killed, repeatedly if necessary.
//!
//! The kernel does not report whether a cgroup and those inside it are empty, and a process may
//! move from one to another while they are checked. So a single check proves this only if nothing
//! can have moved.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, Stat, fchmod, fstat};

use super::kind::{Error, Kind};
use super::{cgroupfs, nested_cgroups};
use crate::spawn::{CgroupEntry, Pid};

/// The freezer's file.
pub(super) const STATE: &str = "freezer.state";

/// The cgroups of a node.
#[derive(Debug)]
pub(super) struct Cgroups {
    base: PathBuf,
    freezes: bool,
}

impl Cgroups {
    /// `freezes`: whether this is the freezer hierarchy.
    pub(super) fn open(base: PathBuf, freezes: bool) -> Result<Cgroups, Error> {
        cgroupfs::make(&base).map_err(|source| Error::Refused {
            kind: Kind::V1,
            what: "making the cgroup",
            path: base.clone(),
            source,
        })?;
        Ok(Cgroups { base, freezes })
    }

    pub(super) fn base(&self) -> &Path {
        &self.base
    }

    pub(super) fn make(&self, name: &str) -> io::Result<AttemptCgroup> {
        let path = self.base.join(name);
        cgroupfs::make(&path)?;
        let dir = cgroupfs::open_dir(&path)?;
        let procs = cgroupfs::open(&dir, "cgroup.procs", OFlags::WRONLY)?;
        // The kernel keeps timestamps for a cgroup only once an attribute was set.
        fchmod(&dir, Mode::from_raw_mode(0o755))?;
        Ok(AttemptCgroup { path, dir, procs, freezes: self.freezes, frozen: false })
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
    procs: File,
    freezes: bool,
    /// It was asked to freeze, and has not been thawed since.
    frozen: bool,
}

impl AttemptCgroup {
    /// Whether it can be used again: the task has left no other cgroups in it.
    pub(super) fn is_reusable(&self) -> bool {
        nested_cgroups::has_any(self.dir.as_fd()).is_ok_and(|any| !any)
    }

    pub(super) fn remove(self) {
        let _ = cgroupfs::remove(&self.path);
    }

    pub(super) fn entry(&self) -> CgroupEntry<'_> {
        CgroupEntry::WriteProcs(self.procs.as_fd())
    }

    pub(super) fn freeze(&mut self) -> io::Result<()> {
        self.frozen = true;
        self.set_state("FROZEN")
    }

    pub(super) fn is_frozen(&self) -> bool {
        let frozen = |state: String| state.trim() == "FROZEN";
        !self.freezes || cgroupfs::read(&self.dir, STATE).is_ok_and(frozen)
    }

    /// Resumes all processes, including those that the task itself has frozen: frozen ones would
    /// not react to signals.
    pub(super) fn thaw(&mut self) -> io::Result<()> {
        self.frozen = false;
        // Nested ones first: while this cgroup is frozen, no process can freeze them again.
        let inside = if self.freezes {
            nested_cgroups::for_each(self.dir.as_fd(), |dir| cgroupfs::write(dir, STATE, "THAWED"))
        } else {
            Ok(())
        };
        self.set_state("THAWED").and(inside)
    }

    fn set_state(&self, state: &str) -> io::Result<()> {
        if self.freezes { cgroupfs::write(&self.dir, STATE, state) } else { Ok(()) }
    }

    /// Whether no process is left. `true` is proof; `false` may also mean that there was no proof.
    pub(super) fn is_empty(&self) -> io::Result<bool> {
        let before = fstat(&self.dir)?;
        if !cgroupfs::list(self.dir.as_fd())?.is_empty() {
            return Ok(false);
        }
        if before.st_nlink == 2 {
            // No other cgroup existed meanwhile that a process could have moved to.
            return Ok(is_same(&before, &fstat(&self.dir)?));
        }
        if !self.freezes {
            // This includes nested cgroups. A process that moves is counted twice rather than
            // missed.
            return Ok(cgroupfs::read(&self.dir, "pids.current")?.trim() == "0");
        }
        if self.frozen {
            return self.is_empty_and_frozen();
        }
        self.set_state("FROZEN")?;
        let empty = self.is_empty_and_frozen();
        self.set_state("THAWED")?;
        empty
    }

    /// An empty cgroup freezes at once, and frozen processes cannot move.
    fn is_empty_and_frozen(&self) -> io::Result<bool> {
        Ok(self.is_frozen() && cgroupfs::has_no_processes(self.dir.as_fd())?)
    }

    pub(super) fn processes(&self) -> Vec<Pid> {
        cgroupfs::processes(self.dir.as_fd())
    }
}

/// Whether no cgroup was created in a directory or removed from it in between.
fn is_same(before: &Stat, after: &Stat) -> bool {
    let times = |stat: &Stat| (stat.st_mtime, stat.st_mtime_nsec);
    before.st_nlink == after.st_nlink && times(before) == times(after)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::process::{Command, Stdio};
    use std::time::{Duration, Instant};

    use testkit::skip;

    use super::super::mounts::Mounts;
    use super::*;

    const NEEDS_ROOT: &str = "needs root to create a cgroup";

    /// Keeps moving between cgroups, and creates and removes some of them.
    const MOVES: &str = r#"sub enter { open F, ">", "$_[0]/cgroup.procs"; syswrite F, 0; close F }
        $| = 1; mkdir "a"; mkdir "b"; enter "a"; print ".";
        while (1) { mkdir "c"; enter $_ for "c", "b", ".", "a"; rmdir "c"; rmdir "b"; mkdir "b" }"#;

    /// Checks a cgroup while a process moves around in it, and after that process has ended.
    fn check(base: PathBuf, freezes: bool) {
        let Ok(pool) = Cgroups::open(base.clone(), freezes) else { return skip(NEEDS_ROOT) };
        let cgroup = pool.make("1").unwrap();
        let mut command = Command::new("perl");
        command.args(["-e", MOVES]).current_dir(&cgroup.path).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        for look in 0..2_000 {
            assert!(!cgroup.is_empty().unwrap(), "look {look}, freezes: {freezes}");
        }
        child.kill().unwrap();
        child.wait().unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        while !cgroup.is_empty().unwrap() {
            assert!(Instant::now() < deadline, "it is never empty");
        }
        assert!(!cgroup.is_reusable(), "the next would find cgroups in it");
        pool.close();
        assert!(!base.exists());
    }

    #[test]
    fn a_process_that_moves_between_cgroups_is_never_missed() {
        let Some((own, true)) = Mounts::read().v1() else {
            return skip("needs the freezer of cgroup v1");
        };
        let name = format!("windlass-test-{}", std::process::id());
        check(own.join(&name), true);
        let pids = own.to_string_lossy().replace("/freezer", "/pids");
        if !Path::new(&pids).is_dir() {
            return skip("needs the controller `pids` of cgroup v1");
        }
        check(Path::new(&pids).join(name), false);
    }

    #[test]
    fn a_cgroup_that_existed_briefly_is_noticed() {
        let Some((own, freezes)) = Mounts::read().v1() else { return skip("needs cgroup v1") };
        let base = own.join(format!("windlass-test-times-{}", std::process::id()));
        let Ok(pool) = Cgroups::open(base, freezes) else { return skip(NEEDS_ROOT) };
        let cgroup = pool.make("1").unwrap();
        let before = fstat(&cgroup.dir).unwrap();
        assert!(is_same(&before, &fstat(&cgroup.dir).unwrap()));
        std::fs::create_dir(cgroup.path.join("a")).unwrap();
        std::fs::remove_dir(cgroup.path.join("a")).unwrap();
        assert!(!is_same(&before, &fstat(&cgroup.dir).unwrap()));
        pool.close();
    }
}
