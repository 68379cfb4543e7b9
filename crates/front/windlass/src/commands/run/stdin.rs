//! Warns if data is piped into `run`, which nothing would read: the standard input of tasks is empty.
//!
//! Many commands inherit a standard input that is not meant for them, for example in a loop that reads lines. In that
//! case the parent process has the same standard input, and there is no warning.

use std::fs;
use std::os::unix::process::parent_id;
use std::path::PathBuf;

use rustix::fs::{FileType, fstat, tell};
use rustix::io::ioctl_fionread;
use rustix::stdio::stdin;

use crate::show::out;

/// Checks standard input until the warning has been printed.
#[derive(Debug, Default)]
pub(super) struct StdinWarning {
    is_done: bool,
}

impl StdinWarning {
    /// If standard input is read, no warning is needed.
    pub(super) fn new(is_read: bool) -> StdinWarning {
        StdinWarning { is_done: is_read }
    }

    /// Call this repeatedly: the writer of a pipe may be slower than this process.
    pub(super) fn check(&mut self) {
        if !self.is_done && is_there() && !is_inherited() {
            self.is_done = true;
            out::note(
                "this input is ignored: a task's standard input is empty; `--stdin` passes it on, and `--each-line -` runs one element per line",
            );
        }
    }
}

/// Whether data is waiting to be read.
fn is_there() -> bool {
    let Ok(stat) = fstat(stdin()) else { return false };
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Fifo => ioctl_fionread(stdin()).is_ok_and(|bytes| bytes > 0),
        FileType::RegularFile => stat.st_size > 0 && tell(stdin()).is_ok_and(|at| at == 0),
        _ => false,
    }
}

fn is_inherited() -> bool {
    let of = |process: String| fs::read_link(PathBuf::from(format!("/proc/{process}/fd/0"))).ok();
    // Without information about the parent, do not warn.
    let parents = of(parent_id().to_string());
    parents.is_none() || parents == of("self".to_owned())
}
