//! Counts the CPU time of *guests*: the commands that `windlass exec` and `srun --jobid` run inside of an attempt.
//!
//! They do not descend from its main process, so its resource usage lacks them. Each appends its own to a
//! file in the supervisor's memory, which needs no disk and is gone with the attempt.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;

use rustix::fs::{MemfdFlags, memfd_create};

/// What the guests of one attempt have used. Each entry is a number of microseconds.
#[derive(Debug)]
pub(crate) struct GuestBook(File);

impl GuestBook {
    pub(crate) fn new() -> io::Result<GuestBook> {
        Ok(GuestBook(memfd_create("windlass-guests", MemfdFlags::CLOEXEC)?.into()))
    }

    /// The path for [`GuestBook::open`]. It may name another file once the attempt has ended.
    pub(crate) fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }

    pub(crate) fn open(path: &str) -> io::Result<GuestBook> {
        OpenOptions::new().append(true).open(path).map(GuestBook)
    }

    pub(crate) fn add(&mut self, cpu_us: u64) -> io::Result<()> {
        self.0.write_all(&cpu_us.to_le_bytes())
    }

    pub(crate) fn total_cpu_us(mut self) -> io::Result<u64> {
        let mut entries = Vec::new();
        self.0.read_to_end(&mut entries)?;
        let each = entries.as_chunks().0.iter().map(|entry| u64::from_le_bytes(*entry));
        Ok(each.fold(0, u64::saturating_add))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_of_guests_that_overlap_add_up() {
        let book = GuestBook::new().unwrap();
        let [mut first, mut second] = [(); 2].map(|()| GuestBook::open(&book.path()).unwrap());
        second.add(20).unwrap();
        first.add(300).unwrap();
        assert_eq!(book.total_cpu_us().unwrap(), 320);
    }
}
