//! The process that copies the output of a command both to named files and to the supervisor.
//!
//! It ends when all writers have closed their streams, and the attempt ends only after it. So the
//! files are complete when the attempt is reported.

use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::AsFd;

use container::Signals;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::stdio::{dup2_stderr, dup2_stdout};

use super::notice::{COPIER, Notices};

/// A file, and its name for messages.
type Named = (String, File);

struct Stream {
    from: PipeReader,
    /// `None` once it cannot be written to.
    file: Option<Named>,
    supervisor: File,
}

/// Replaces the streams of this process that have a file by pipes to a new copier. Without a file of
/// its own, standard error goes to that of standard output.
pub(super) fn start(
    output: Option<Named>,
    mut error: Option<Named>,
    is_merged: bool,
    notices: Option<Notices>,
) -> io::Result<()> {
    if !is_merged
        && error.is_none()
        && let Some((name, file)) = &output
    {
        error = Some((name.clone(), file.try_clone()?));
    }

    let mut streams = Vec::new();
    let mut writers = [None, None];
    let originals =
        [io::stdout().as_fd().try_clone_to_owned()?, io::stderr().as_fd().try_clone_to_owned()?];
    for ((file, original), writer) in [output, error].into_iter().zip(originals).zip(&mut writers) {
        if file.is_some() {
            let (from, to) = io::pipe()?;
            streams.push(Stream { from, file, supervisor: original.into() });
            *writer = Some(to);
        }
    }
    if streams.is_empty() {
        return Ok(());
    }

    // A signal to the whole task must not cut off what the task writes in answer to it.
    let signals = Signals::block()?;
    if fork_beside()? {
        drop(writers);
        let _ = rustix::thread::set_name(COPIER);
        copy(streams, &signals, notices.as_ref());
        std::process::exit(0);
    }
    container::unblock_signals();

    let [stdout, stderr] = writers;
    if let Some(stdout) = &stdout {
        dup2_stdout(stdout)?;
    }
    if let Some(stderr) = &stderr {
        dup2_stderr(stderr)?;
    } else if is_merged && let Some(stdout) = &stdout {
        dup2_stderr(stdout)?;
    }
    Ok(())
}

/// Forks a sibling, and returns whether this is the new process. As a child it would keep a command
/// from ending that waits for all of its children.
fn fork_beside() -> io::Result<bool> {
    // SAFETY: this process has one thread, and its copy only reads, writes and exits.
    match unsafe { libc::syscall(libc::SYS_clone, libc::CLONE_PARENT | libc::SIGCHLD, 0, 0, 0, 0) }
    {
        ..0 => Err(io::Error::last_os_error()),
        pid => Ok(pid == 0),
    }
}

fn copy(mut streams: Vec<Stream>, signals: &Signals, notices: Option<&Notices>) {
    let mut buffer = vec![0; 64 << 10];
    let mut open = Vec::from_iter(0..streams.len());
    // That of standard error is the last.
    let note = |streams: &mut [Stream], line: Option<String>| {
        streams
            .last_mut()
            .zip(line)
            .into_iter()
            .for_each(|(stream, line)| stream.write(line.as_bytes()))
    };
    while !open.is_empty() {
        let sources = open.iter().map(|at| streams[*at].from.as_fd()).chain([signals.as_fd()]);
        let mut sources: Vec<_> =
            sources.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
        let _ = poll(&mut sources, None);
        let ready: Vec<_> = sources.iter().map(|source| !source.revents().is_empty()).collect();
        let mut ready = ready.into_iter();
        open.retain(|at| ready.next() != Some(true) || streams[*at].copy_some(&mut buffer));
        while let Some(signal) = signals.next() {
            note(&mut streams, notices.and_then(|notices| notices.of_signal(signal)));
        }
    }
    note(&mut streams, notices.and_then(Notices::at_end));
}

impl Stream {
    /// Returns whether more may follow.
    fn copy_some(&mut self, buffer: &mut [u8]) -> bool {
        let Ok(length @ 1..) = self.from.read(buffer) else { return false };
        self.write(&buffer[..length]);
        true
    }

    fn write(&mut self, bytes: &[u8]) {
        if let Some((name, file)) = &mut self.file
            && let Err(error) = file.write_all(bytes)
        {
            eprintln!("windlass: cannot write more output to `{name}`: {error}");
            self.file = None;
        }
        let _ = self.supervisor.write_all(bytes);
    }
}
