//! The process that copies the output of a command both to named files and to the supervisor.
//!
//! It ends when all writers have closed their streams, and the attempt ends only after it. So the
//! files are complete when the attempt is reported. The supervisor gets all output first, so that
//! it has the rest if the attempt is stopped while a file server stalls.

use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use container::Signals;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::stdio::{dup2_stderr, dup2_stdout};

use super::file_writer::FileWriter;
use super::named_file::NamedFile;
use super::notice::{self, COPIER, Notices, WAITING_COPIER};
use super::output_mark::{AGAINST_MASKING, OutputMark};
use crate::mask::{Masking, Masks};

/// How often a write that has not finished is looked at.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

struct Copier {
    /// Each has the file at the same position. That of standard error is the last.
    streams: Vec<Stream>,
    files: FileWriter,
    /// Whether output goes only to the supervisor from now on.
    skips_files: bool,
    /// For the files. The supervisor masks its own copy.
    masks: Option<Box<Masks>>,
    /// The name of the first stream's file, if that is data.
    data_name: Option<String>,
}

struct Stream {
    /// `None` after its end.
    from: Option<PipeReader>,
    supervisor: File,
    masking: Masking,
}

/// Replaces the streams of this process that have a file by pipes to a new copier. Without a file of
/// its own, standard error goes to that of standard output.
pub(super) fn start(
    output: Option<NamedFile>,
    mut error: Option<NamedFile>,
    is_merged: bool,
    notices: Option<Notices>,
    masks: Option<Box<Masks>>,
    mark: Option<OutputMark>,
) -> io::Result<()> {
    if !is_merged
        && error.is_none()
        && let Some(file) = &output
    {
        error = Some(file.try_clone()?);
    }

    let data_name =
        output.as_ref().filter(|file| file.is_data()).map(|file| file.name().to_owned());
    let mut streams = Vec::new();
    let mut files = Vec::new();
    let mut writers = [None, None];
    let originals =
        [io::stdout().as_fd().try_clone_to_owned()?, io::stderr().as_fd().try_clone_to_owned()?];
    for ((file, original), writer) in [output, error].into_iter().zip(originals).zip(&mut writers) {
        if let Some(file) = file {
            let (from, to) = io::pipe()?;
            streams.push(Stream {
                from: Some(from),
                supervisor: original.into(),
                masking: Masking::default(),
            });
            files.push(file);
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
        let files = FileWriter::new(files);
        let copier = Copier { streams, files, skips_files: false, masks, data_name };
        copier.run(&signals, notices.as_ref(), mark);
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
    // SAFETY: this process has one thread, so its copy finds no lock held.
    match unsafe { libc::syscall(libc::SYS_clone, libc::CLONE_PARENT | libc::SIGCHLD, 0, 0, 0, 0) }
    {
        ..0 => Err(io::Error::last_os_error()),
        pid => Ok(pid == 0),
    }
}

impl Copier {
    fn run(mut self, signals: &Signals, notices: Option<&Notices>, mark: Option<OutputMark>) {
        let mut buffer = vec![0; 64 << 10];
        let mut is_stopped = false;
        let mut was_stalled = false;
        while self.streams.iter().any(|stream| stream.from.is_some()) {
            let may_read = self.skips_files || self.files.wait_for_room(CHECK_INTERVAL);
            // What a closed pipe still contains is bounded, so it is read even without room.
            for at in self.ready_streams(signals, may_read, was_stalled) {
                self.copy_some(at, &mut buffer);
            }

            while let Some(signal) = signals.next() {
                is_stopped |= notice::is_stop(signal);
                self.note(notices.and_then(|notices| notices.of_signal(signal)));
                // The supervisor adds this line to its own copy.
                if signal == notice::LEFTOVERS {
                    self.files
                        .write(self.streams.len() - 1, model::outcome::LEFTOVERS_ENDED.as_bytes());
                }
            }

            let is_stalled = self.files.is_stalled();
            if std::mem::replace(&mut was_stalled, is_stalled) != is_stalled {
                let _ = rustix::thread::set_name(if is_stalled { WAITING_COPIER } else { COPIER });
            }
            // A task that is being stopped must not spend its grace period blocked on its output.
            if is_stopped && is_stalled && !may_read {
                self.skips_files = true;
                let last = self.streams.len() - 1;
                self.files
                    .write(last, b"\nwindlass: this file stalled; `windlass logs` has the rest\n");
            }
        }

        self.note(notices.and_then(Notices::at_end));
        let _ = rustix::thread::set_name(WAITING_COPIER);
        let masked = match &self.data_name {
            Some(name) if self.streams[0].masking.has_masked => Some(format!(
                "a secret was replaced by `***` in its output file `{name}`; {AGAINST_MASKING}"
            )),
            _ => None,
        };
        let is_masked = masked.is_some();
        if let Some(why) = self.files.finish().or(masked) {
            notice::leave_fault(&why);
        }
        if let Some(mark) = mark {
            // Without a mark, the next attempt appends.
            let _ = mark.leave(is_masked);
        }
    }

    /// Returns the positions of the streams to read. With `may_read`, it waits for output or a
    /// signal. Without, it returns at once, with only the streams that have no writer left.
    fn ready_streams(&self, signals: &Signals, may_read: bool, was_stalled: bool) -> Vec<usize> {
        let wanted = if may_read { PollFlags::IN } else { PollFlags::empty() };
        let timeout = if !may_read {
            Some(Duration::ZERO)
        } else if was_stalled || !self.files.is_idle() {
            Some(CHECK_INTERVAL)
        } else {
            None
        };

        let open = self.streams.iter().enumerate();
        let open =
            open.filter_map(|(at, stream)| Some((at, PollFd::new(stream.from.as_ref()?, wanted))));
        let (positions, mut sources): (Vec<_>, Vec<_>) = open.unzip();
        sources.push(PollFd::new(signals, PollFlags::IN));
        let _ = poll(&mut sources, timeout.and_then(|time| Timespec::try_from(time).ok()).as_ref());

        let ready =
            positions.into_iter().zip(&sources).filter(|(_, source)| !source.revents().is_empty());
        ready.map(|(at, _)| at).collect()
    }

    fn copy_some(&mut self, at: usize, buffer: &mut [u8]) {
        match self.streams[at].from.as_mut().map(|from| from.read(buffer)) {
            Some(Ok(length @ 1..)) => self.write(at, &buffer[..length]),
            _ => self.close(at),
        }
    }

    fn close(&mut self, at: usize) {
        let stream = &mut self.streams[at];
        stream.from = None;
        if let Some(masks) = &self.masks
            && !self.skips_files
        {
            let rest = masks.finish(&mut stream.masking);
            if !rest.is_empty() {
                self.files.write(at, &rest);
            }
        }
    }

    /// Adds a line to standard error.
    fn note(&mut self, line: Option<String>) {
        if let Some(line) = line {
            self.write(self.streams.len() - 1, line.as_bytes());
        }
    }

    fn write(&mut self, at: usize, bytes: &[u8]) {
        let stream = &mut self.streams[at];
        let _ = stream.supervisor.write_all(bytes);
        if self.skips_files {
            return;
        }

        match &self.masks {
            Some(masks) => self.files.write(at, &masks.apply(&mut stream.masking, bytes)),
            None => self.files.write(at, bytes),
        }
    }
}
