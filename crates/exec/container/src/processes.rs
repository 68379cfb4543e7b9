//! Finds and kills the processes of a container without its engine.
//!
//! Docker and Podman name the cgroup of a container after its id, with every driver and both versions of cgroups.
//! A rootless engine may make no cgroup. Then process 1 of the container stands for all, since the others end with it.

use std::collections::BTreeMap;
use std::fs;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::state::{self, AttemptDir};

/// The processes of one container.
pub(crate) struct Processes {
    id: String,
    /// What [`identity`] has said of its process 1.
    init: Option<String>,
}

impl Processes {
    /// Those of the container with this id, which is that of the attempt.
    pub(crate) fn of(dir: &AttemptDir, id: &str) -> Processes {
        Processes { id: id.to_owned(), init: dir.read(state::INIT) }
    }

    /// Notes the process that an engine names, if that is process 1 of a namespace below this one.
    pub(crate) fn note_init(dir: &AttemptDir, pid: Pid) {
        let identity = identity(pid);
        let status = read(pid, "status").unwrap_or_default();
        let is_init = |line: &str| {
            line.starts_with(&format!("NSpid:\t{}\t", pid.as_raw_pid())) && line.ends_with("\t1")
        };
        if let Some(identity) = identity
            && status.lines().any(is_init)
        {
            // Without the note, only the engine can end it.
            let _ = dir.write(state::INIT, &identity);
        }
    }

    pub(crate) fn all(&self) -> Vec<Pid> {
        of_machine().filter(|pid| self.has(*pid)).collect()
    }

    /// Its process 1, if that was noted and has not ended.
    pub(crate) fn init(&self) -> Option<Pid> {
        let pid = Pid::from_raw(self.init.as_ref()?.split(' ').next()?.parse().ok()?)?;
        Some(pid).filter(|pid| identity(*pid) == self.init && is_alive(*pid))
    }

    /// Whether the container was seen running, and has ended since.
    pub(crate) fn have_ended(&self) -> bool {
        self.init.is_some() && self.init().is_none()
    }

    pub(crate) fn is_init_suspended(&self) -> bool {
        self.init().and_then(Stat::of).is_some_and(|stat| stat.is_suspended)
    }

    /// The descendants of its process 1, each after its parent and the command first; `None` if process 1 is not known.
    pub(crate) fn below_init(&self) -> Option<Vec<Pid>> {
        let mut found = vec![self.init()?];
        let mut all = Vec::from_iter(of_machine().filter_map(|pid| Some((pid, Stat::of(pid)?))));
        all.sort_by_key(|(_, stat)| stat.started_ticks);
        let mut children = BTreeMap::<i32, Vec<Pid>>::new();
        for (pid, stat) in all.iter().filter(|(_, stat)| stat.is_alive) {
            children.entry(stat.parent).or_default().push(*pid);
        }

        let mut next = 0;
        while let Some(parent) = found.get(next) {
            found.extend(children.remove(&parent.as_raw_pid()).unwrap_or_default());
            next += 1;
        }
        Some(found.split_off(1))
    }

    /// Whether all of them can be found, because the container has a cgroup.
    pub(crate) fn are_known(&self) -> bool {
        let mut cgroups = self.all().into_iter().filter_map(|pid| read(pid, "cgroup"));
        cgroups.any(|cgroups| names_container(&cgroups, &self.id))
    }

    /// Kills them as far as this user may; returns whether there were none.
    pub(crate) fn kill(&self) -> bool {
        let pids = self.all();
        for pid in pids.iter() {
            self.signal(*pid, Signal::KILL);
        }
        pids.is_empty()
    }

    /// Sends a signal to a process, unless its number has passed to one outside of the container.
    pub(crate) fn signal(&self, pid: Pid, signal: Signal) {
        if let Ok(process) = pidfd_open(pid, PidfdFlags::empty())
            && self.has(pid)
        {
            let _ = pidfd_send_signal(process, signal);
        }
    }

    /// The topmost of them that handle a signal.
    pub(crate) fn handlers(&self, signal: u32) -> Vec<i32> {
        crate::handlers::handlers(self.all().iter().map(|pid| pid.as_raw_pid()), signal)
    }

    fn has(&self, pid: Pid) -> bool {
        let is_init = || self.init.is_some() && identity(pid) == self.init;
        (read(pid, "cgroup").is_some_and(|cgroups| names_container(&cgroups, &self.id))
            || is_init())
            && is_alive(pid)
    }
}

/// What `/proc/PID/stat` says of a process.
struct Stat {
    parent: i32,
    started_ticks: u64,
    is_alive: bool,
    is_suspended: bool,
    /// The CPU time of the process and its reaped children.
    cpu_ticks: u64,
}

impl Stat {
    fn of(pid: Pid) -> Option<Stat> {
        let text = read(pid, "stat")?;
        let fields = Vec::from_iter(text.rsplit_once(") ")?.1.split(' '));
        let (state, threads) = (*fields.first()?, *fields.get(17)?);
        Some(Stat {
            parent: fields[1].parse().ok()?,
            started_ticks: fields.get(19)?.parse().ok()?,
            // The first thread of a process may be a zombie while others run.
            is_alive: state != "Z" || threads != "1",
            is_suspended: state == "T",
            cpu_ticks: fields[11..15].iter().filter_map(|ticks| ticks.parse::<u64>().ok()).sum(),
        })
    }
}

pub(crate) fn is_alive(pid: Pid) -> bool {
    Stat::of(pid).is_some_and(|stat| stat.is_alive)
}

/// A number that changes when these processes use the CPU.
pub(crate) fn cpu_ticks(pids: &[Pid]) -> u64 {
    pids.iter().filter_map(|pid| Stat::of(*pid)).map(|stat| stat.cpu_ticks).sum()
}

/// Returns whether the signal was sent.
pub(crate) fn send(pid: Pid, signal: i32) -> bool {
    // SAFETY: a simple system call. Unlike rustix, it takes real-time signals.
    unsafe { libc::kill(pid.as_raw_pid(), signal) == 0 }
}

fn of_machine() -> impl Iterator<Item = Pid> {
    let names = fs::read_dir("/proc").into_iter().flatten().flatten();
    names.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?))
}

fn read(pid: Pid, file: &str) -> Option<String> {
    let bytes = fs::read(format!("/proc/{}/{file}", pid.as_raw_pid())).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// The pid with the time of the start, which no later process has.
fn identity(pid: Pid) -> Option<String> {
    Some(format!("{} {}", pid.as_raw_pid(), Stat::of(pid)?.started_ticks))
}

fn names_container(cgroups: &str, id: &str) -> bool {
    // Podman's monitor of a container is not a part of it.
    id.len() >= 32 && cgroups.lines().any(|line| line.contains(id) && !line.contains("conmon"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cgroup_of_the_container_counts() {
        let id = "3a".repeat(32);
        for path in [
            "/docker/ID",
            "/system.slice/docker-ID.scope",
            "/machine.slice/libpod-ID.scope/container",
        ] {
            assert!(names_container(&format!("1:cpu:/\n0::{}", path.replace("ID", &id)), &id));
        }
        assert!(!names_container(&format!("0::/machine.slice/libpod-conmon-{id}.scope"), &id));
        assert!(!names_container("0::/user.slice", "") && !names_container("0::/3a", "3a"));
    }
}
