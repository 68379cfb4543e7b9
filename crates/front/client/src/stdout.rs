//! Tells whether the stdout that a client has printed for a run is what a local command would have written.
//!
//! It is not if a secret was masked in it, or if an attempt was repeated. The output alone cannot tell:
//! `***` may be data, and the last attempt may have printed nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::AsFd;

use proto::api::{AttemptStatus, ElementStatus, ListElementsRequest, OutputChunk};
use rustix::fs::{FileType, fstat};

use crate::Client;
use crate::failure::Failure;
use crate::retry::Retry;

/// The number of the stream in a chunk.
pub const STDOUT: u32 = 1;
/// The elements that are read at once.
const PAGE: u32 = 1_000;

/// The task, the index and the number of an attempt.
pub type AttemptKey = (u32, u32, u32);

/// Where standard output goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stdout {
    /// A regular file of its own. It is data, which nobody may look at before it is used.
    File,
    /// A pipe or a socket of its own. It is data too, but nothing can be taken back from it.
    Pipe,
    /// A terminal, another device, or where standard error goes too.
    Log,
}

impl Stdout {
    /// That of this process.
    pub fn current() -> Stdout {
        Stdout::of(io::stdout(), io::stderr())
    }

    fn of(stdout: impl AsFd, stderr: impl AsFd) -> Stdout {
        let Ok(own) = fstat(stdout) else { return Stdout::Log };
        if fstat(stderr).is_ok_and(|other| other.st_dev == own.st_dev && other.st_ino == own.st_ino)
        {
            return Stdout::Log;
        }
        match FileType::from_raw_mode(own.st_mode) {
            FileType::RegularFile => Stdout::File,
            FileType::Fifo | FileType::Socket => Stdout::Pipe,
            _ => Stdout::Log,
        }
    }
}

/// The attempts whose stdout was printed.
#[derive(Debug, Default)]
pub struct PrintedAttempts {
    attempts: BTreeSet<AttemptKey>,
    /// The positions of their tasks, by name.
    tasks: BTreeMap<String, u32>,
    is_doubtful: bool,
}

/// How their stdout differs from that of a local command.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Differences {
    /// The attempts whose work a later one has done again.
    pub repeated: Vec<AttemptKey>,
    /// Whether a secret was masked in the stdout of any other.
    pub is_masked: bool,
}

impl PrintedAttempts {
    /// Notes a chunk of any stream.
    pub fn add(&mut self, chunk: &OutputChunk) {
        self.is_doubtful |= chunk.attempt > 1;
        if chunk.stream != STDOUT || chunk.data.is_empty() {
            return;
        }
        self.is_doubtful = self.is_doubtful || may_have_mark(&chunk.data);
        self.attempts.insert((chunk.task, chunk.index, chunk.attempt));
        if !self.tasks.contains_key(&chunk.task_name) {
            self.tasks.insert(chunk.task_name.clone(), chunk.task);
        }
    }

    /// Forgets an attempt whose stdout was taken back.
    pub fn remove(&mut self, attempt: AttemptKey) {
        self.attempts.remove(&attempt);
    }

    /// Whether the output shows `***` or a later attempt. Otherwise only a silent attempt can make a difference.
    pub fn is_doubtful(&self) -> bool {
        self.is_doubtful
    }

    /// Asks the cluster how the attempts have ended, with one call for 1,000 elements.
    pub async fn differences(&self, client: &mut Client, run: u64) -> Result<Differences, Failure> {
        let mut found = Differences::default();
        if self.attempts.is_empty() {
            return Ok(found);
        }

        let what = format!("check the output of run {run}");
        let mut request =
            ListElementsRequest { id: run.to_string(), limit: PAGE, ..Default::default() };
        let mut backoff = Retry::new();
        loop {
            let page = match client.rpc.list_elements(request.clone()).await {
                Ok(page) => page.into_inner(),
                Err(status) => {
                    backoff.wait(client, &what, &status).await?;
                    continue;
                }
            };
            backoff.reset();
            for element in &page.elements {
                self.compare(element, &mut found);
            }
            if page.next.is_empty() {
                return Ok(found);
            }
            request.after = page.next;
        }
    }

    fn compare(&self, element: &ElementStatus, found: &mut Differences) {
        let Some(&task) = self.tasks.get(&element.task) else { return };
        let last = element.attempts.iter().map(|attempt| attempt.number).max().unwrap_or(0);
        for attempt in &element.attempts {
            let key = (task, element.index, attempt.number);
            if !self.attempts.contains(&key) {
                continue;
            }
            if attempt.number < last && !has_checkpoint(attempt) {
                found.repeated.push(key);
            } else {
                found.is_masked |= attempt.outcome.as_ref().is_some_and(|end| end.stdout_masked);
            }
        }
    }
}

/// Whether the bytes have `***`, or end with its beginning.
fn may_have_mark(bytes: &[u8]) -> bool {
    bytes.ends_with(b"*") || bytes.contains(&b'*') && bytes.windows(3).any(|three| three == b"***")
}

/// Whether the next attempt goes on where this one has stopped.
fn has_checkpoint(attempt: &AttemptStatus) -> bool {
    let results = attempt.outcome.as_ref().and_then(|outcome| outcome.results.as_ref());
    results.is_some_and(|results| results.checkpoint.is_some())
}

#[cfg(test)]
mod tests {
    use proto::job::Outcome;

    use super::*;

    #[test]
    fn only_a_file_or_a_pipe_of_its_own_may_be_data() {
        let file = tempfile::tempfile().unwrap();
        let (_reader, pipe) = io::pipe().unwrap();
        assert_eq!(Stdout::of(&file, &pipe), Stdout::File);
        assert_eq!(Stdout::of(&pipe, &file), Stdout::Pipe);
        assert_eq!(Stdout::of(&file, &file), Stdout::Log);
        assert_eq!(Stdout::of(std::fs::File::open("/dev/null").unwrap(), &file), Stdout::Log);
    }

    #[test]
    fn a_printed_attempt_is_repeated_unless_it_is_the_last_or_has_a_checkpoint() {
        let mut printed = PrintedAttempts::default();
        for attempt in [1, 2, 4] {
            let data = b"row".to_vec();
            printed.add(&OutputChunk { attempt, stream: STDOUT, data, ..Default::default() });
        }
        let mut saved = Outcome::default();
        saved.results.get_or_insert_default().checkpoint.get_or_insert_default();
        let masked = Outcome { stdout_masked: true, ..Outcome::default() };
        let attempt = |(outcome, number)| AttemptStatus {
            number,
            outcome: Some(outcome),
            ..Default::default()
        };
        let outcomes = [saved, masked.clone(), masked, Outcome::default()];
        let attempts = outcomes.into_iter().zip(1..).map(attempt).collect();

        let mut found = Differences::default();
        printed.compare(&ElementStatus { attempts, ..Default::default() }, &mut found);
        assert_eq!(found, Differences { repeated: vec![(0, 0, 2)], is_masked: false });
    }
}
