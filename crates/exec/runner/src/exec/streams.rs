//! The standard streams of a command: three pipes, or a terminal.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::process::Command;

use proto::job::TerminalSize;
use proto::job::exec_output::Kind;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{Winsize, tcsetwinsize};

/// How much is read after the command has ended: more than any pipe holds.
const REST_BYTES_MAX: usize = 2 << 20;

/// Standard output, and unless that is a terminal, standard error.
pub(crate) struct Streams(Vec<(OwnedFd, ToMessage)>);

type ToMessage = fn(Vec<u8>) -> Kind;

/// Standard input.
pub(crate) struct Input {
    file: Option<File>,
    is_terminal: bool,
}

impl Streams {
    /// Gives the command its streams. They belong to `user`, who may want to open them again.
    pub(crate) fn open(
        command: &mut Command,
        terminal: Option<TerminalSize>,
        user: Option<u32>,
    ) -> io::Result<(Streams, Input)> {
        let Some(size) = terminal else {
            let [stdin, stdout, stderr] = [io::pipe()?, io::pipe()?, io::pipe()?];
            command.stdin(stdin.0).stdout(stdout.1).stderr(stderr.1);
            let input = Input { file: Some(OwnedFd::from(stdin.1).into()), is_terminal: false };
            return Ok((
                Streams(vec![(stdout.0.into(), Kind::Stdout), (stderr.0.into(), Kind::Stderr)]),
                input,
            ));
        };
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let own = pty::openpt(flags)?;
        pty::unlockpt(&own)?;
        let other = pty::ioctl_tiocgptpeer(&own, flags)?;
        std::os::unix::fs::fchown(&other, user, None)?;
        command.stdin(other.try_clone()?).stdout(other.try_clone()?).stderr(other);
        let input = Input { file: Some(own.try_clone()?.into()), is_terminal: true };
        input.resize(size);
        Ok((Streams(vec![(own, Kind::Stdout)]), input))
    }

    /// Passes output on until the process of this pidfd has ended. What it has started may keep the streams open for longer.
    pub(crate) fn copy(
        mut self,
        process: &OwnedFd,
        send: impl Fn(Kind) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 32 << 10];
        let mut rest = REST_BYTES_MAX;
        while rest > 0 && !self.0.is_empty() {
            let sources = self.0.iter().map(|(fd, _)| fd).chain([process]);
            let mut sources: Vec<_> = sources.map(|fd| PollFd::new(fd, PollFlags::IN)).collect();
            poll(&mut sources, None)
                .or_else(|error| if error == Errno::INTR { Ok(0) } else { Err(error) })?;
            let mut ready: Vec<_> =
                sources.iter().map(|source| !source.revents().is_empty()).collect();
            let has_ended = ready.pop() == Some(true);

            // The poll may have missed output that was written just before the end, so poll once more.
            if has_ended && !ready.contains(&true) {
                if rest != REST_BYTES_MAX {
                    break;
                }
                rest -= 1;
            }

            for at in (0..ready.len()).rev().filter(|at| ready[*at]) {
                match rustix::io::read(&self.0[at].0, &mut buffer[..]) {
                    Ok(length @ 1..) => {
                        send(self.0[at].1(buffer[..length].to_vec()))?;
                        if has_ended {
                            rest = rest.saturating_sub(length);
                        }
                    }
                    _ => drop(self.0.remove(at)),
                }
            }
        }
        Ok(())
    }
}

impl Input {
    /// Nothing stands for the end.
    pub(crate) fn write(&mut self, bytes: &[u8]) {
        let Some(file) = &mut self.file else { return };
        match (bytes, self.is_terminal) {
            ([], true) => _ = file.write_all(b"\x04"),
            ([], false) => self.file = None,
            // The command need not read all of it.
            _ => _ = file.write_all(bytes),
        }
    }

    pub(crate) fn resize(&self, TerminalSize { rows, columns }: TerminalSize) {
        let size =
            Winsize { ws_row: rows as u16, ws_col: columns as u16, ws_xpixel: 0, ws_ypixel: 0 };
        self.file.as_ref().inspect(|file| _ = tcsetwinsize(file, size));
    }
}
