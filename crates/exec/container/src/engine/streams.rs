//! The standard streams of a container, which share one connection to its engine.

use std::fs::File;
use std::io::{self, BufRead, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};

use super::client::Body;

/// A frame begins with the number of its stream, three zeros, and its length.
const HEADER_BYTES: usize = 8;

/// Copies the output of a container to that of this process.
pub(super) struct Streams {
    body: Body,
    frames: Frames,
    outputs: [File; 2],
}

#[derive(Default)]
struct Frames {
    header: Vec<u8>,
    is_stderr: bool,
    left: usize,
}

impl Streams {
    /// The output of a terminal has no frames.
    pub(super) fn new(body: Body, has_terminal: bool) -> io::Result<Streams> {
        body.get_ref().set_write_timeout(None)?;
        let file = |fd: BorrowedFd<'_>| fd.try_clone_to_owned().map(File::from);
        let outputs = [file(io::stdout().as_fd())?, file(io::stderr().as_fd())?];
        let frames =
            Frames { left: if has_terminal { usize::MAX } else { 0 }, ..Frames::default() };
        Ok(Streams { body, frames, outputs })
    }

    /// Sends this process's standard input, on a thread that ends with it.
    pub(super) fn send_stdin(&self) -> io::Result<()> {
        let mut engine = self.body.get_ref().try_clone()?;
        let send = move || {
            // The container need not read all of it.
            let _ = io::copy(&mut io::stdin(), &mut engine);
            let _ = engine.shutdown(Shutdown::Write);
        };
        std::thread::Builder::new().name("stdin".to_owned()).spawn(send).map(drop)
    }

    /// Whether [`Streams::copy`] has something to do although the connection is not readable.
    pub(super) fn has_buffered(&self) -> bool {
        !self.body.buffer().is_empty()
    }

    /// Copies what has arrived; returns whether more may come.
    pub(super) fn copy(&mut self) -> bool {
        let bytes = self.body.fill_buf().unwrap_or_default();
        let length = bytes.len();
        self.frames.split(bytes, |is_stderr, part| {
            _ = self.outputs[usize::from(is_stderr)].write_all(part)
        });
        self.body.consume(length);
        length > 0
    }
}

impl AsFd for Streams {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.body.get_ref().as_fd()
    }
}

impl Frames {
    fn split(&mut self, mut bytes: &[u8], mut each: impl FnMut(bool, &[u8])) {
        while !bytes.is_empty() {
            let wanted = if self.left > 0 { self.left } else { HEADER_BYTES - self.header.len() };
            let part;
            (part, bytes) = bytes.split_at(wanted.min(bytes.len()));
            if self.left > 0 {
                self.left -= part.len();
                each(self.is_stderr, part);
                continue;
            }
            self.header.extend(part);
            if let [stream, _, _, _, a, b, c, d] = self.header[..] {
                self.is_stderr = stream > 1;
                self.left = u32::from_be_bytes([a, b, c, d]) as usize;
                self.header.clear();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_split_from_pieces_of_any_size() {
        let bytes = b"\x01\0\0\0\0\0\0\x03out\x02\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\x03err\x01\0\0\0\0\0\0\x01!";
        for size in 1..=bytes.len() {
            let (mut frames, mut found) = (Frames::default(), [Vec::new(), Vec::new()]);
            for piece in bytes.chunks(size) {
                frames.split(piece, |is_stderr, part| {
                    found[usize::from(is_stderr)].extend_from_slice(part)
                });
            }
            assert_eq!(found, [&b"out!"[..], b"err"]);
        }
    }
}
