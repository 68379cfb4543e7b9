//! Finds the jobs whose crontab was deleted from a directory. Cron would stop running them, but they go on.

use std::path::Path;

use import::Verdict;
use proto::api::JobSummary;

use super::crontab::file_of;
use super::register;
use super::report::Report;
use super::source::Source;

/// A refusal for each job of this node that was imported from a file which the directory no longer has.
pub(super) fn report(directory: &Path, node: &str, registered: &[JobSummary]) -> Report {
    let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    let mut report = Report::default();
    for job in registered {
        let Some(origin) = register::origin(job) else { continue };
        let Some(file) = file_of(origin) else { continue };
        let Some(source) = Source::of_job(job, origin, node) else { continue };
        let is_deleted = file.parent() == Some(directory.as_path()) && !file.exists();
        if !is_deleted || !source.expects_line_for(job, registered) {
            continue;
        }

        let id = &job.job;
        let text = format!(
            "is gone, but its job `{id}` goes on running; remove it with `windlass job rm {id}`, or give `--keep` if the file was only tidied away"
        );
        report.append(Report::of_left_out(file.display().to_string(), Verdict::Refused, text));
    }
    report
}
