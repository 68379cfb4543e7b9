//! Shows what was made of each line of an imported file.

use client::Client;
use import::{Entry, Import, Note, Verdict};
use proto::api::AppliedJob;
use tonic::Status;

use crate::failure::{Failure, exit};
use crate::register::{self, Registration};
use crate::show::out;
use crate::show::table::printable;

/// An import, and the names of its files.
#[derive(Default)]
pub(super) struct Report {
    pub(super) import: Import,
    /// The source that its jobs are registered with.
    pub(super) source: Option<String>,
    /// The origin of the crontab, which the versions of its jobs record.
    pub(super) origin: Option<String>,
    files: Vec<String>,
    /// For each job, the position of its file.
    job_files: Vec<usize>,
}

fn verdict(note: &Note) -> &'static str {
    match note.verdict {
        Verdict::Taken => "taken",
        Verdict::Warning => "warning",
        Verdict::Refused => "refused",
    }
}

impl Report {
    pub(super) fn new(import: Import, mut files: Vec<String>) -> Report {
        files.extend(import.more_files.iter().cloned());
        Report { job_files: vec![0; import.jobs.len()], import, source: None, origin: None, files }
    }

    /// The report on a file of which nothing was imported.
    pub(super) fn of_left_out(file: String, verdict: Verdict, text: String) -> Report {
        let note = Note { file: 0, line: 0, subject: "file".into(), verdict, text, flag: None };
        Report::new(Import { notes: vec![note], ..Import::default() }, vec![file])
    }

    /// Takes the jobs of these lines out of the report on one file, and puts the refusals in place of their notes.
    pub(super) fn refuse_lines(&mut self, refusals: Vec<Note>) {
        let Import { jobs, notes, .. } = &mut self.import;
        let is_refused = |line: u32| refusals.iter().any(|refusal| refusal.line == line);
        jobs.retain(|job| !is_refused(job.line));
        self.job_files.truncate(jobs.len());

        notes.retain(|note| !is_refused(note.line));
        notes.extend(refusals);
        notes.sort_by_key(|note| (note.file, note.line));
    }

    /// Adds the report on further files.
    pub(super) fn append(&mut self, other: Report) {
        let offset = self.files.len();
        let moved = |note: Note| Note { file: note.file + offset, ..note };
        self.import.notes.extend(other.import.notes.into_iter().map(moved));
        self.import.jobs.extend(other.import.jobs);
        self.job_files.extend(other.job_files.iter().map(|file| file + offset));
        self.files.extend(other.files);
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
        if let Some(text) = self.decisions() {
            out::note(text);
        }
        let is_refused = |note: &Note| note.verdict == Verdict::Refused;
        Ok(if self.import.notes.iter().any(is_refused) { exit::FAILED } else { 0 })
    }

    /// One message with all refusals that a flag settles.
    fn decisions(&self) -> Option<String> {
        let decision = |note: &Note| {
            let flag = note.flag.as_ref()?;
            let place = self.place(note);
            Some(format!("\n  {place}: {}\n      {flag}", note.text))
        };
        let list: String = self.import.notes.iter().filter_map(decision).collect();
        let start = "these places need a decision; import again with the flag below each:";
        (!list.is_empty()).then(|| format!("{start}{list}"))
    }

    fn place(&self, note: &Note) -> String {
        let line = if note.line > 0 { format!(":{}", note.line) } else { String::new() };
        printable(&format!("{}{line}", self.files[note.file]))
    }

    fn line(&self, note: &Note) -> String {
        let Note { subject, text, .. } = note;
        printable(&format!("{}: {}: {subject}: {text}", self.place(note), verdict(note)))
    }

    fn json(&self, applied: &[AppliedJob]) -> json::Import {
        let file = |(path, entry): (&String, &Entry)| match entry {
            Entry::File { bytes, .. } => {
                Some((path.clone(), String::from_utf8_lossy(bytes).into()))
            }
            Entry::Directory => None,
        };
        let job = |(at, job): (usize, &import::ImportedJob)| json::ImportedJob {
            file: self.files[self.job_files[at]].clone(),
            line: job.line,
            version: applied.get(at).map(|applied| applied.version),
            definition: jobfile::to_value(&job.definition),
            stdin: job.stdin.as_ref().map(|bytes| String::from_utf8_lossy(bytes).into_owned()),
            files: job.files.iter().filter_map(file).collect(),
            paused: job.is_paused,
        };
        let note = |note: &Note| json::ImportNote {
            file: self.files[note.file].clone(),
            line: (note.line > 0).then_some(note.line),
            subject: note.subject.clone(),
            verdict: verdict(note).to_owned(),
            text: note.text.clone(),
            flag: note.flag.clone(),
        };
        let Import { jobs, notes, .. } = &self.import;
        json::Import {
            jobs: jobs.iter().enumerate().map(job).collect(),
            notes: notes.iter().map(note).collect(),
        }
    }
}
