//! The lines of a crontab that an earlier import has taken over, whose jobs a later one updates.
//!
//! It must never bring back a job that was removed, undo an edit by hand, or move a job.

use client::Client;
use import::{Import, ImportedJob, Note, Verdict};
use model::JobDefinition;
use proto::api::GetJobRequest;
use tonic::Code;

use super::register;
use crate::failure::Failure;

/// Where the jobs of this import would run.
#[derive(Clone, Copy)]
pub(super) struct Destination<'a> {
    /// `None` if it is not known.
    pub(super) node: Option<&'a str>,
    /// Whether the flags or the file name a zone.
    pub(super) has_zone: bool,
}

/// A refusal for each line whose job has to stay as it is.
pub(super) async fn left_alone(
    client: &Client,
    found: &Import,
    destination: Destination<'_>,
) -> Result<Vec<Note>, Failure> {
    let mut notes = Vec::new();
    for job in found.jobs.iter().filter(|job| job.is_taken_over) {
        let Some(why) = obstacle(client, job, destination).await? else { continue };
        notes.push(Note {
            file: 0,
            line: job.line,
            subject: "job".into(),
            verdict: Verdict::Refused,
            text: format!("`{}` is not updated: {why}", job.definition.id()),
            flag: None,
        });
    }
    Ok(notes)
}

async fn obstacle(
    client: &Client,
    job: &ImportedJob,
    destination: Destination<'_>,
) -> Result<Option<String>, Failure> {
    let id = job.definition.id().to_string();
    let definition = match client.jobs().get_job(GetJobRequest { job: id.clone() }).await {
        Ok(answer) => answer.into_inner().definition,
        Err(status) if status.code() == Code::NotFound => None,
        Err(status) => return Err(client.failure(&format!("look for `{id}`"), &status)),
    };
    let Some(registered) = definition.and_then(|job| JobDefinition::try_from(job).ok()) else {
        return Ok(Some(
            "there is no such job; delete the line if the job was renamed or is no longer needed, and uncomment it only if no other job runs it".to_owned(),
        ));
    };

    if !register::is_imported(client, &id).await? {
        return Ok(Some(
            "it was edited by hand; change its job file, and delete the line".to_owned(),
        ));
    }
    if let [node] = register::nodes(&registered)
        && destination.node != Some(node.as_str())
    {
        return Ok(Some(format!(
            "it runs on `{node}`; if the file is a copy from there, uncomment the line to give it a job of its own, or else give `--on {node}`"
        )));
    }
    if let Some((old, new)) = registered.schedules.first().zip(job.definition.schedules.first())
        && old.zone != new.zone
        && !destination.has_zone
    {
        return Ok(Some(format!("it has another zone; give `--zone {}`", old.zone)));
    }
    Ok(None)
}

/// The text without the lines that have one of these notes. Their comments stay, so that no other line gets their names.
pub(super) fn without(text: &str, notes: &[Note]) -> String {
    let has_note = |number: u32| notes.iter().any(|note| note.line == number);
    let mut rest = String::new();
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        match line.split_once(':') {
            Some((comment, _)) if has_note(number) => rest.extend([comment, ":\n"]),
            _ => rest.push_str(line),
        }
    }
    rest
}

/// Adds the refusals of the lines that are left alone, and warns of the variables that reach no job.
pub(super) fn complete_notes(import: &mut Import, left_alone: Vec<Note>) {
    let last_line = import.jobs.last().map_or(0, |job| job.line);
    for note in &mut import.notes {
        if note.verdict == Verdict::Taken && note.line > last_line {
            note.verdict = Verdict::Warning;
            "changes nothing, since no line below it is imported".clone_into(&mut note.text);
        }
    }
    import.notes.extend(left_alone);
    import.notes.sort_by_key(|note| (note.file, note.line));
}
