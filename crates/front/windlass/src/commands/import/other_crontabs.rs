//! Keeps a crontab from taking the job of another one, whose line would then run nowhere.
//!
//! A file may be a copy of another, or the same one under a new name, and a source does not tell which. So a job
//! moves only if it stays as it is, and if neither the crontab that it came from nor a file next to this one says
//! that the job has taken its line over.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use client::Client;
use import::{Cron, ImportedJob, Note, Verdict};
use proto::api::JobSummary;

use super::crontab::Crontab;
use super::directory::Directory;
use super::register;
use super::source::Source;
use crate::failure::Failure;
use crate::job_file::read_text;

/// What may have a claim to the jobs of a crontab.
pub(super) struct OtherCrontabs<'a> {
    pub(super) registered: &'a [JobSummary],
    /// The crontab itself, its source and its node.
    pub(super) crontab: &'a Crontab,
    pub(super) source: &'a Source,
    pub(super) node: &'a str,
    /// Whether it is one of the system, which has others next to it.
    pub(super) is_system: bool,
    pub(super) cron: Cron,
}

impl OtherCrontabs<'_> {
    /// A refusal for each line whose job belongs to another crontab.
    pub(super) async fn refusals(
        &self,
        client: &mut Client,
        jobs: &[ImportedJob],
    ) -> Result<Vec<Note>, Failure> {
        let foreign = self.registered.iter().filter(|job| !self.source.has_name(&job.source));
        let foreign: BTreeMap<&str, &JobSummary> =
            foreign.map(|job| (job.job.as_str(), job)).collect();
        let mut claims = None;

        let mut notes = Vec::new();
        for job in jobs {
            let id = job.definition.id().to_string();
            let Some(&registered) = foreign.get(id.as_str()) else { continue };
            let source = registered.source.as_str();
            let claimant = claims.get_or_insert_with(|| self.claims()).get(&id).cloned();
            let text = if let Some(file) = claimant.or_else(|| self.original(registered)) {
                claimed(&id, job, &file)
            } else if Source::is_of_crontab(source)
                && register::would_change(client, job, source).await?
            {
                would_replace(&id, job)
            } else {
                continue;
            };
            notes.push(Note {
                file: 0,
                line: job.line,
                subject: "job".into(),
                verdict: Verdict::Refused,
                text,
                flag: None,
            });
        }
        Ok(notes)
    }

    /// The name of the crontab that a job came from, if that is another one and still has the job's line.
    fn original(&self, job: &JobSummary) -> Option<String> {
        let origin = register::origin(job)?;
        Source::of_job(job, origin, self.node)?;

        let original = Crontab::find(origin)?;
        let has_line = import::taken_over_jobs(&original.text).any(|id| id == job.job);
        (has_line && !original.is_same_file(self.crontab)).then_some(original.name)
    }

    /// The jobs that have taken over a line of a file next to this one, each with that file.
    fn claims(&self) -> BTreeMap<String, String> {
        let mut claims = BTreeMap::new();
        for path in self.neighbours().unwrap_or_default() {
            let Ok((name, text)) = read_text(&path, import::BYTES_MAX) else { continue };
            claims.extend(import::taken_over_jobs(&text).map(|id| (id.to_owned(), name.clone())));
        }
        claims
    }

    /// The other files that cron would read in its directory.
    fn neighbours(&self) -> Option<Vec<PathBuf>> {
        let file = std::path::absolute(self.crontab.file.as_ref()?).ok()?;
        if !self.is_system || file == Path::new("/etc/crontab") {
            return None;
        }

        let real = fs::canonicalize(&file).ok()?;
        let is_other = |path: &PathBuf| fs::canonicalize(path).is_ok_and(|other| other != real);
        let listed = Directory::new(file.parent()?).ok()?.list(self.cron).ok()?;
        let read_by_cron = listed.into_iter().filter(|it| it.ignored.is_none());
        Some(read_by_cron.map(|it| it.path).filter(is_other).collect())
    }
}

fn claimed(id: &str, job: &ImportedJob, file: &str) -> String {
    let advice = if job.is_taken_over {
        "uncomment the line that is the copy, to give it a job of its own; if the line was moved, delete it there"
    } else {
        "if this line is meant to run too, import this file with another `--prefix`"
    };
    format!("`{id}` has taken over a line of `{file}`; {advice}")
}

fn would_replace(id: &str, job: &ImportedJob) -> String {
    let advice = if job.is_taken_over {
        "if this line is a copy, uncomment it to give it a job of its own; if the file was moved, import it once without its edits"
            .to_owned()
    } else {
        format!(
            "if both are meant to run, import this file with another `--prefix`; if the file was moved, first remove the job with `windlass job rm {id}`"
        )
    };
    format!("`{id}` comes from another crontab, and this line would change it; {advice}")
}
