//! Finds out whether the data disk works, on a thread of its own.
//!
//! A probe writes one byte to a file without a name, so nothing is left behind. It must never sync:
//! a disk that is only busy can take a minute for that. Times are in microseconds since boot.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use model::{FaultKind, NodeFault};
use segments::DiskSpace;

/// The pause between two probes while the node has work or a fault, and otherwise.
const INTERVAL_US: u64 = 1_000_000;
const IDLE_INTERVAL_US: u64 = 10_000_000;
/// How long attempts may start on the strength of one probe.
const VALID_US: u64 = 2 * INTERVAL_US;
/// The disk hangs if a probe takes this long.
const HANG_US: u64 = 10_000_000;

/// The event loop's handle of the thread. No method blocks.
pub(super) struct DiskProbe {
    requests: SyncSender<()>,
    answers: Receiver<Option<NodeFault>>,
    /// When the probe began that is under way.
    asked_at: Option<u64>,
    answered_at: u64,
    /// When the probe began that was answered last.
    probed_at: u64,
    fault: Option<NodeFault>,
}

impl DiskProbe {
    /// Probes once, and starts the thread. That wakes the loop after each answer, and ends with the handle.
    pub(super) fn start(dir: PathBuf, now: u64, waker: OwnedFd) -> io::Result<DiskProbe> {
        let fault = probe(&dir);
        let (requests, requested) = sync_channel(1);
        let (answer, answers) = sync_channel(1);
        std::thread::Builder::new().name("disk-probe".to_owned()).spawn(move || {
            while requested.recv().is_ok() && answer.send(probe(&dir)).is_ok() {
                let _ = rustix::io::write(&waker, &1_u64.to_ne_bytes());
            }
        })?;
        Ok(DiskProbe { requests, answers, asked_at: None, answered_at: now, probed_at: now, fault })
    }

    /// Takes the answer of the last probe, and begins the next if it is due. Returns whether there was an answer.
    pub(super) fn advance(&mut self, now: u64, has_work: bool) -> bool {
        let answer = self.answers.try_recv();
        let has_answer = answer.is_ok();
        if let Ok(fault) = answer {
            self.probed_at = self.asked_at.take().unwrap_or(now);
            self.answered_at = now;
            self.fault = fault;
        }
        if self.asked_at.is_none() && now >= self.next(now, has_work) {
            self.asked_at = Some(now);
            let _ = self.requests.try_send(());
        }
        has_answer
    }

    /// When to call [`DiskProbe::advance`] again.
    pub(super) fn next(&self, now: u64, has_work: bool) -> u64 {
        if self.asked_at.is_some() {
            now + INTERVAL_US
        } else if has_work || self.fault.is_some() {
            self.answered_at + INTERVAL_US
        } else {
            self.answered_at + IDLE_INTERVAL_US
        }
    }

    /// What the last probe has found wrong.
    pub(super) fn fault(&self) -> Option<&NodeFault> {
        self.fault.as_ref()
    }

    pub(super) fn has_probed_since(&self, at: u64) -> bool {
        self.probed_at >= at
    }

    pub(super) fn is_recent(&self, now: u64) -> bool {
        now < self.answered_at + VALID_US
    }

    pub(super) fn hangs(&self, now: u64) -> bool {
        self.asked_at.is_some_and(|at| now >= at + HANG_US)
    }
}

/// What is wrong with the disk that holds `dir`, if anything.
fn probe(dir: &Path) -> Option<NodeFault> {
    let space = DiskSpace::of(dir);
    if space.is_some_and(|space| space.is_full()) {
        return Some(FaultKind::DiskFull.into());
    }
    let is_nearly_full = space.is_some_and(|space| space.is_nearly_full());
    write_fault(dir).or_else(|| is_nearly_full.then(|| FaultKind::DiskNearlyFull.into()))
}

fn write_fault(dir: &Path) -> Option<NodeFault> {
    let file = File::options().write(true).custom_flags(libc::O_TMPFILE).open(dir);
    let error = file.and_then(|mut file| file.write_all(&[0])).err()?;
    match error.raw_os_error()? {
        libc::ENOSPC if lacks_inodes(dir) => Some(FaultKind::NoInodes.into()),
        libc::ENOSPC | libc::EDQUOT => Some(FaultKind::DiskFull.into()),
        libc::EROFS => Some(FaultKind::DiskReadOnly.into()),
        libc::EIO | libc::EUCLEAN | libc::ESTALE | libc::ENOTCONN => {
            Some(NodeFault::new(FaultKind::DiskFails, error.to_string()))
        }
        // The supervisor may lack descriptors, or the file system may have no files without a name.
        _ => None,
    }
}

fn lacks_inodes(dir: &Path) -> bool {
    rustix::fs::statvfs(dir).is_ok_and(|disk| disk.f_files > 0 && disk.f_favail == 0)
}
