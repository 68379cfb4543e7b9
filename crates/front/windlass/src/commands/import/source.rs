//! The source of the jobs of a crontab, by which a later import finds those whose lines are gone.
//!
//! An edited line gives a job of another name, which would run beside the old one.

use std::collections::BTreeSet;

use client::Client;
use import::Import;
use sha2::{Digest, Sha256};

use super::register;
use super::report::Report;
use crate::commands::job;
use crate::failure::Failure;

/// The source for the jobs of a crontab with this identity on their node.
pub(super) fn name(identity: &str, import: &Import) -> String {
    let node = import.jobs.first().map(|job| register::nodes(&job.definition).concat());
    let hash = Sha256::digest(format!("{}\0{identity}", node.unwrap_or_default()));
    format!("crontab-{}", hex::encode(&hash[..6]))
}

/// Fails if the import would add a job while one of the same source has lost its line.
/// `all_lines` has the lines that are left alone too.
pub(super) async fn check_gone(
    client: &Client,
    report: &Report,
    all_lines: &Import,
) -> Result<(), Failure> {
    let ids = |import: &Import| -> BTreeSet<String> {
        import.jobs.iter().map(|job| job.definition.id().to_string()).collect()
    };
    let mut new = ids(&report.import);
    let mut with_line = ids(all_lines);
    with_line.extend(new.iter().cloned());

    let mut gone = Vec::new();
    for registered in job::all(client).await?.jobs {
        new.remove(&registered.job);
        if report.source.as_ref() == Some(&registered.source)
            && !with_line.contains(&registered.job)
        {
            gone.push(registered.job);
        }
    }
    if new.is_empty() || gone.is_empty() {
        return Ok(());
    }

    let message = format!(
        "this crontab has new or changed lines, while jobs of an earlier import no longer have theirs and would run too: {}; nothing is registered",
        gone.join(", ")
    );
    Err(Failure::new(message).hint(format!(
        "if their lines or variables were edited, first remove the old jobs with `windlass job rm {}`; if their lines were only tidied away, give `--keep`",
        gone.join(" ")
    )))
}
