//! Finds and kills what an earlier supervisor of the same node has left, and proves it gone.
//!
//! Each supervisor records where its process trees are before it creates the first. The record
//! includes the boot id, because nothing survives a reboot. Processes on another machine that the
//! data directory may come from are the daemon's concern. No process can appear afterwards: until a
//! child is in its cgroup, or has executed its program, it holds the dead supervisor's lock on the
//! data directory, which the new supervisor must take first.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};

use model::NodeId;

use super::kind::Kind;
use super::mounts::cgroup_dirs;
use super::v1::STATE;
use super::{cgroupfs, nested_cgroups, procfs, record};
use crate::spawn::Pid;

/// Where processes of earlier supervisors may be.
#[derive(Debug)]
pub struct Predecessor {
    cgroups: Vec<(Kind, PathBuf)>,
    marked: Option<String>,
}

impl Predecessor {
    /// Reads the record, and adds the places where this node's cgroups would be by default.
    pub fn read(data_dir: &Path, node_id: NodeId) -> Predecessor {
        let mut cgroups = cgroup_dirs(node_id);
        let mut weak = false;
        for (kind, path) in record::read(data_dir) {
            if kind == Kind::Weak {
                weak = true;
            } else if !cgroups.contains(&(kind, path.clone())) {
                cgroups.push((kind, path));
            }
        }
        let marked = weak.then(|| format!("{}={node_id}", task_variables::NODE_ID));
        Predecessor { cgroups, marked }
    }

    /// How many checks in a row must find nothing. Right after `execve` a process briefly shows no
    /// environment variables.
    pub fn checks(&self) -> u32 {
        if self.marked.is_some() { 2 } else { 1 }
    }

    /// Kills all remaining processes. Returns those that still exist, or none if they are proved
    /// gone.
    pub fn kill(&self) -> io::Result<Vec<Pid>> {
        let mut left = Vec::new();
        for (kind, base) in &self.cgroups {
            match kill_cgroup(*kind, base) {
                // A process is in a cgroup of each hierarchy.
                Ok(pids) => left
                    .extend(pids.into_iter().filter(|pid| !left.contains(pid)).collect::<Vec<_>>()),
                // It is gone, or its hierarchy is no longer mounted, and then no process can be in
                // it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        if let Some(mark) = &self.marked {
            left.append(&mut kill_marked(mark)?);
        }
        Ok(left)
    }
}

fn kill_cgroup(kind: Kind, base: &Path) -> io::Result<Vec<Pid>> {
    let dir = cgroupfs::open_dir(base)?;
    match kind {
        Kind::V2 => cgroupfs::write(&dir, "cgroup.kill", "1")?,
        Kind::V1 | Kind::Weak => {
            // This fails in a hierarchy without a freezer, which is fine.
            let state = |state| move |dir: BorrowedFd<'_>| cgroupfs::write(dir, STATE, state);
            let _ = state("FROZEN")(dir.as_fd());
            for pid in cgroupfs::processes(dir.as_fd()) {
                procfs::signal(pid, libc::SIGKILL);
            }
            // With v1, frozen processes do not die, and the dead supervisor may have left some
            // frozen.
            let _ = nested_cgroups::for_each(dir.as_fd(), state("THAWED"));
            let _ = state("THAWED")(dir.as_fd());
        }
    }
    // Only an empty cgroup can be removed, so removing it is the proof.
    match cgroupfs::remove(base) {
        Err(error) if error.raw_os_error() == Some(libc::EBUSY) => {
            let pids = cgroupfs::processes(dir.as_fd());
            Ok(if pids.is_empty() { vec![0] } else { pids })
        }
        removed => removed.map(|()| Vec::new()),
    }
}

fn kill_marked(mark: &str) -> io::Result<Vec<Pid>> {
    let own = std::process::id() as Pid;
    let wanted = [mark.to_owned()];
    let living = procfs::processes()?.into_iter().filter(|(_, process)| !process.ended);
    let marked = living.map(|(pid, _)| pid).filter(|pid| *pid > 1 && *pid != own);
    let is_marked = |pid: &Pid| procfs::has_variables(*pid, &wanted);
    let found: Vec<Pid> = marked.filter(is_marked).collect();
    for pid in found.iter() {
        procfs::kill_if(*pid, is_marked);
    }
    Ok(found)
}
