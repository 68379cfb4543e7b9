//! The source of the jobs of a crontab, by which a later import finds those whose lines are gone.
//!
//! The job of a deleted line would go on running, and an edited line gives a job of another name beside it.
//!
//! Jobs that are kept without a line must not be found again. They cannot be applied with another source, because
//! no client gets their secrets back. So the jobs with lines move on instead, to the next generation of the source.

use std::collections::BTreeSet;

use client::Client;
use import::{Import, Note, Verdict};
use proto::api::JobSummary;
use sha2::{Digest, Sha256};

use super::register;
use super::report::Report;
use crate::failure::Failure;

/// How the names of these sources begin.
const PREFIX: &str = "crontab-";

/// A crontab on its node.
pub(super) struct Source {
    /// The name of its first generation.
    first_name: String,
}

impl Source {
    pub(super) fn new(identity: &str, node: &str) -> Source {
        let hash = Sha256::digest(format!("{node}\0{identity}"));
        Source { first_name: format!("{PREFIX}{}", hex::encode(&hash[..6])) }
    }

    /// The source of a job, if it was imported for this node from the crontab with this origin.
    pub(super) fn of_job(job: &JobSummary, origin: &str, node: &str) -> Option<Source> {
        // The identity of a file in cron's spool is its user alone.
        let user = origin.split_once(':').map_or(origin, |(user, _)| user);
        let sources = [origin, user].map(|identity| Source::new(identity, node));
        sources.into_iter().find(|source| source.has_name(&job.source))
    }

    /// Whether this is the name of the source of any crontab.
    pub(super) fn is_of_crontab(name: &str) -> bool {
        name.starts_with(PREFIX)
    }

    /// Whether this is the name of one of its generations.
    pub(super) fn has_name(&self, name: &str) -> bool {
        self.generation(name).is_some()
    }

    /// Gives the report its source, and refuses the jobs that have lost their lines unless they are kept.
    /// `with_line` has the jobs of all lines, also of those that are refused.
    pub(super) async fn assign(
        &self,
        client: &Client,
        registered: &[JobSummary],
        report: &mut Report,
        with_line: BTreeSet<String>,
        keeps_gone: bool,
    ) -> Result<(), Failure> {
        let generation = self.latest_generation(registered);
        let name = self.name(generation);

        let mut new = ids(&report.import);
        let mut gone = Vec::new();
        for job in registered {
            new.remove(&job.job);
            if job.source == name && !with_line.contains(&job.job) {
                gone.push(job.job.clone());
            }
        }

        if keeps_gone && !gone.is_empty() {
            report.source = Some(self.name(generation.saturating_add(1)));
            return Ok(());
        }
        if !new.is_empty() && !gone.is_empty() {
            return Err(would_run_too(&gone));
        }

        report.source = Some(name);
        for id in gone {
            // A job that was edited by hand has its own file, and no longer needs a line.
            if register::is_imported(client, &id).await? {
                report.import.notes.push(goes_on_running(&id));
            }
        }
        Ok(())
    }

    /// Whether a job is of this source, and has not been kept without a line.
    pub(super) fn expects_line_for(&self, job: &JobSummary, registered: &[JobSummary]) -> bool {
        self.generation(&job.source).is_some_and(|own| own == self.latest_generation(registered))
    }

    fn latest_generation(&self, registered: &[JobSummary]) -> u32 {
        registered.iter().filter_map(|job| self.generation(&job.source)).max().unwrap_or(0)
    }

    fn name(&self, generation: u32) -> String {
        match generation {
            0 => self.first_name.clone(),
            _ => format!("{}-{generation}", self.first_name),
        }
    }

    /// `None` for the name of another source.
    fn generation(&self, name: &str) -> Option<u32> {
        match name.strip_prefix(self.first_name.as_str())? {
            "" => Some(0),
            suffix => suffix.strip_prefix('-')?.parse().ok(),
        }
    }
}

pub(super) fn ids(import: &Import) -> BTreeSet<String> {
    import.jobs.iter().map(|job| job.definition.id().to_string()).collect()
}

/// The refusal of a whole import, whose new jobs may be meant to replace these.
fn would_run_too(gone: &[String]) -> Failure {
    let message = format!(
        "this crontab has new or changed lines, while jobs of an earlier import no longer have theirs and would run too: {}; nothing is registered",
        gone.join(", ")
    );
    Failure::new(message).hint(format!(
        "if their lines or variables were edited, first remove the old jobs with `windlass job rm {}`; if their lines were only tidied away, give `--keep`",
        gone.join(" ")
    ))
}

/// The refusal of a deleted line. It is a note, so that those on lines which have become faulty are shown too.
fn goes_on_running(id: &str) -> Note {
    Note {
        file: 0,
        line: 0,
        subject: "job".into(),
        verdict: Verdict::Refused,
        text: format!(
            "`{id}` has lost its line, but goes on running; remove it with `windlass job rm {id}`, or give `--keep` if its line was only tidied away"
        ),
        flag: None,
    }
}
