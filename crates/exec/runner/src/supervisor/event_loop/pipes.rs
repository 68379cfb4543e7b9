//! Reads the output of attempts, as fast as the disk takes it.
//!
//! A pipe for which the writer has no room is not read, so its task waits as it would for a slow
//! file. The loop itself must never wait, and only a disk that hangs makes it drop output.

use std::io::ErrorKind;
use std::time::Duration;

use rustix::event::epoll::EventFlags;
use rustix::io::Errno;
use segments::{Share, Stream};

use super::EventLoop;
use crate::supervisor::clock;
use crate::supervisor::poll::Token;

/// How much of one pipe is read before other events get their turn.
const READ_MAX: usize = 256 << 10;
/// A writer that needs less for a batch gets on, even if the probe of the disk does not.
const STUCK: Duration = Duration::from_secs(5);

impl EventLoop {
    /// Watches the attempt's pipes; returns whether that worked.
    pub(super) fn register_pipes(&mut self, key: usize) -> bool {
        let Some(running) = self.running.get(key) else { return true };
        if running.pipes_watched {
            return true;
        }
        let generation = running.generation;
        let mut pipes_watched = true;
        for (pipe_index, pipe) in running.pipes.iter().enumerate() {
            let Some(pipe) = pipe else { continue };
            let token = Token::Pipe { pipe_index, key, generation };
            match self.poll.add(pipe, token, EventFlags::IN) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(_) => pipes_watched = false,
            }
        }
        running.pipes_watched = pipes_watched;
        pipes_watched
    }

    /// Reads the available output of both streams.
    pub(super) fn read_pipes(&mut self, key: usize) {
        for pipe_index in 0..2 {
            self.read_pipe(key, pipe_index);
        }
    }

    /// Reads the available output, up to [`READ_MAX`].
    pub(super) fn read_pipe(&mut self, key: usize, pipe_index: usize) {
        let is_writer_hung = self.is_writer_hung();
        let Some(running) = self.running.get(key) else { return };
        if running.paused[pipe_index] {
            return;
        }
        let token = Token::Pipe { pipe_index, key, generation: running.generation };
        let is_ending = running.main_exit.is_some() && !running.termination.is_in_background();
        let share = if is_ending { Share::Ending } else { Share::Running };
        let stream = if pipe_index == 0 { Stream::Stdout } else { Stream::Stderr };
        let mut read = 0;
        while read < READ_MAX {
            let Some(pipe) = &running.pipes[pipe_index] else { return };
            if !is_writer_hung && !self.writer.has_room(running.attempt, share) {
                running.paused[pipe_index] = true;
                // One that has had no turn is the first in the next round.
                if read == 0 {
                    self.paused_pipes.push_front(token);
                } else {
                    self.paused_pipes.push_back(token);
                }
                return;
            }
            match rustix::io::read(pipe, &mut self.buffer[..]) {
                Ok(length) if length > 0 => {
                    let bytes = &self.buffer[..length];
                    let bytes = match &running.task.masks {
                        Some(masks) => masks.apply(&mut running.masking[pipe_index], bytes),
                        None => bytes.into(),
                    };
                    self.writer.append(running.attempt, stream, clock::unix_us(), &bytes);
                    running.output_bytes += bytes.len() as u64;
                    read += length;
                    if length < self.buffer.len() && running.main_exit.is_none() {
                        return;
                    }
                }
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return,
                // End of file, or an error that no retry mends.
                Ok(_) | Err(_) => running.pipes[pipe_index] = None,
            }
        }
        self.requeued.push(token);
    }

    /// Tries the pipes again for which there was no room.
    pub(super) fn resume_pipes(&mut self) {
        for token in std::mem::take(&mut self.paused_pipes) {
            if let Token::Pipe { pipe_index, key, generation } = token
                && let Some(running) = self.running.get(key)
                && running.generation == generation
            {
                running.paused[pipe_index] = false;
                self.requeued.push(token);
            }
        }
    }

    /// Whether tasks go on although their output is dropped.
    pub(super) fn is_writer_hung(&self) -> bool {
        self.health.disk_hangs() && self.writer.busy_for() >= STUCK
    }
}
