//! The standard streams of a new process.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use rustix::pipe::{PipeFlags, pipe_with};

use super::stdin::StdinFile;

/// The files and pipes behind the standard streams of one process.
pub(super) struct Streams {
    /// `None` for `/dev/null`.
    stdin: Option<File>,
    stdout: Pipe,
    /// `None` if standard error goes to the pipe of standard output.
    stderr: Option<Pipe>,
}

struct Pipe {
    read: OwnedFd,
    write: OwnedFd,
}

impl Pipe {
    fn new(owner: Option<u32>) -> io::Result<Pipe> {
        let (read, write) = pipe_with(PipeFlags::CLOEXEC)?;
        if owner.is_some() {
            // Only its owner can open it again, as `/dev/stdout`. Most tasks do without, so a refusal does not stop one.
            let _ = std::os::unix::fs::fchown(&write, owner, None);
        }
        Ok(Pipe { read, write })
    }
}

impl Streams {
    /// Opens them. `merge_output`: whether standard output and standard error share a pipe.
    /// `owner` is the user of the process, if that is another one.
    pub(super) fn open(
        stdin: Option<&StdinFile>,
        merge_output: bool,
        owner: Option<u32>,
    ) -> io::Result<Streams> {
        Ok(Streams {
            stdin: stdin.map(StdinFile::open).transpose()?,
            stdout: Pipe::new(owner)?,
            stderr: if merge_output { None } else { Some(Pipe::new(owner)?) },
        })
    }

    /// The descriptors for the process: standard input, output and error. `null` is `/dev/null`.
    pub(super) fn descriptors(&self, null: RawFd) -> [RawFd; 3] {
        let stdin = self.stdin.as_ref().map_or(null, |file| file.as_raw_fd());
        let stderr = self.stderr.as_ref().unwrap_or(&self.stdout);
        [stdin, self.stdout.write.as_raw_fd(), stderr.write.as_raw_fd()]
    }

    /// Closes the ends of the process; returns those to read standard output and standard error
    /// from. They do not block.
    pub(super) fn into_read_ends(self) -> (OwnedFd, Option<OwnedFd>) {
        let stdout = self.stdout.read;
        let stderr = self.stderr.map(|pipe| pipe.read);
        for end in [Some(&stdout), stderr.as_ref()].into_iter().flatten() {
            // Only this end: programs expect theirs to block.
            let _ = rustix::io::ioctl_fionbio(end, true);
        }
        (stdout, stderr)
    }
}
