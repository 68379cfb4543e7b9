//! Shows what was made of each line of an imported file.

use import::{Import, Note, Verdict};
use proto::api::AppliedJob;
use tonic::Status;

use crate::client::Client;
use crate::failure::{Failure, exit};
use crate::register::{self, Registration};
use crate::show::out;
use crate::show::table::printable;

/// An import, and the names of its files.
pub(super) struct Report {
    pub(super) import: Import,
    files: Vec<String>,
}

fn verdict(note: &Note) -> &'static str {
    match note.verdict {
        Verdict::Taken => "taken",
        Verdict::Warning => "warning",
        Verdict::Refused => "refused",
    }
}

impl Report {
    pub(super) fn new(import: Import, files: Vec<String>) -> Report {
        Report { import, files }
    }

    /// The error for jobs that the node has refused, each with its line.
    pub(super) fn failure(
        &self,
        client: &Client,
        registration: &Registration,
        status: &Status,
    ) -> Failure {
        let at_line = |at: usize, fault: &_| {
            format!("{}:{}: {fault}", self.files[0], self.import.jobs[at].line)
        };
        registration.failure(client, status, at_line)
    }

    /// Prints the notes and the jobs that were applied; returns the exit code.
    pub(super) fn print(
        &self,
        applied: &[AppliedJob],
        json: bool,
        advice: &str,
    ) -> Result<u8, Failure> {
        if json {
            out::json(&self.json(applied))?;
        } else {
            self.import.notes.iter().try_for_each(|note| out::line(self.line(note)))?;
            if !applied.is_empty() {
                out::line("")?;
                register::print(applied, false)?;
            }
        }
        out::note(advice);
        let is_refused = |note: &Note| note.verdict == Verdict::Refused;
        Ok(if self.import.notes.iter().any(is_refused) { exit::FAILED } else { 0 })
    }

    fn line(&self, note: &Note) -> String {
        let line = if note.line > 0 { format!(":{}", note.line) } else { String::new() };
        printable(&format!(
            "{}{line}: {}: {}: {}",
            self.files[note.file],
            verdict(note),
            note.subject,
            note.text
        ))
    }

    fn json(&self, applied: &[AppliedJob]) -> json::Import {
        let job = |(at, job): (usize, &import::ImportedJob)| json::ImportedJob {
            line: job.line,
            version: applied.get(at).map(|applied| applied.version),
            definition: jobfile::to_value(&job.definition),
            stdin: job.stdin.as_ref().map(|bytes| String::from_utf8_lossy(bytes).into_owned()),
        };
        let note = |note: &Note| json::ImportNote {
            file: self.files[note.file].clone(),
            line: (note.line > 0).then_some(note.line),
            subject: note.subject.clone(),
            verdict: verdict(note).to_owned(),
            text: note.text.clone(),
        };
        let Import { jobs, notes } = &self.import;
        json::Import {
            jobs: jobs.iter().enumerate().map(job).collect(),
            notes: notes.iter().map(note).collect(),
        }
    }
}
