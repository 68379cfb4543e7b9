//! The memory and the threads of processes, from `/proc`.
//!
//! Only memory that the kernel cannot drop counts: anonymous and shared memory, also in swap. Mapped
//! files do not, since a cgroup would take their pages back instead of killing a process.

use std::fs;

use super::procfs;
use crate::spawn::Pid;

/// The kernel's `KCMP_VM`.
const SAME_ADDRESS_SPACE: libc::c_long = 1;

/// What one process uses.
#[derive(Clone, Copy, Debug)]
pub struct Footprint {
    /// The process.
    pub pid: Pid,
    parent: Pid,
    /// The number of its threads.
    pub threads: u64,
    /// Its memory, including all pages that it shares with others. This is cheap to read.
    pub mapped_bytes: u64,
}

impl Footprint {
    /// Returns `None` if the process has ended.
    pub fn read(pid: Pid) -> Option<Footprint> {
        let status = read(pid, "status")?;
        let kib = ["RssAnon:", "RssShmem:", "VmSwap:"].map(|key| number(&status, key).unwrap_or(0));
        Some(Footprint {
            pid,
            parent: number(&status, "PPid:")?.try_into().ok()?,
            threads: number(&status, "Threads:")?,
            mapped_bytes: kib.iter().sum::<u64>() << 10,
        })
    }

    /// The memory of these processes together, with each shared page counted once. This is slow,
    /// because the kernel walks their page tables.
    pub fn total_bytes(all: &[Footprint]) -> u64 {
        let mut known_bytes = 0;
        let mut largest_hidden_bytes = 0;
        for process in all.iter().filter(|process| !process.borrows_memory_of_parent()) {
            match process.proportional_bytes() {
                Some(bytes) => known_bytes += bytes,
                None => {
                    let now = Footprint::read(process.pid).map_or(0, |now| now.mapped_bytes);
                    largest_hidden_bytes = largest_hidden_bytes.max(now);
                }
            }
        }

        // A process whose shares the kernel hides may share every page with the others.
        known_bytes.max(largest_hidden_bytes)
    }

    /// Its memory, with each shared page divided among the processes that map it.
    fn proportional_bytes(&self) -> Option<u64> {
        let rollup = read(self.pid, "smaps_rollup")?;
        let kib = ["Pss_Anon:", "Pss_Shmem:", "SwapPss:"].map(|key| number(&rollup, key));
        Some(kib.into_iter().sum::<Option<u64>>()? << 10)
    }

    /// Between `vfork` and `execve`, a child shows all the memory of its parent as its own.
    fn borrows_memory_of_parent(&self) -> bool {
        let [own, parent] = [self.pid, self.parent].map(libc::c_long::from);
        // SAFETY: the call only compares two processes.
        unsafe { libc::syscall(libc::SYS_kcmp, own, parent, SAME_ADDRESS_SPACE, 0, 0) == 0 }
    }

    /// Kills the process.
    pub fn kill(&self) {
        procfs::signal(self.pid, libc::SIGKILL);
    }
}

fn read(pid: Pid, file: &str) -> Option<String> {
    // The name of a process need not be UTF-8.
    let bytes = fs::read(format!("/proc/{pid}/{file}")).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn number(text: &str, key: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(key))?;
    rest.split_ascii_whitespace().next()?.parse().ok()
}
