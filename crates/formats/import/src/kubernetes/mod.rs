//! Reads CronJobs of Kubernetes, from YAML or JSON.
//!
//! Each becomes one job with a task for each container, or none if any of its fields is refused.

mod container;
mod mounts;
mod pod;
mod reader;
mod schedule;
mod sources;
mod tables;
mod value;
mod variables;

use document::Node;

use crate::context::Context;
use crate::report::{BYTES_MAX, Import, JOBS_MAX, Place, Verdict};
use reader::Reader;
use sources::Sources;
use value::Value;

#[cfg(test)]
pub(crate) const TABLES: [crate::fields::Table; 4] =
    [tables::CRON_JOB, tables::JOB, tables::POD, tables::CONTAINER];

/// Imports the CronJobs of the first file, which has manifests or the output of
/// `kubectl get -o yaml`. The ConfigMaps and Secrets that they use may be in any of the files.
pub fn kubernetes(files: &[&str], context: &Context<'_>) -> Import {
    if let Some(refusal) = Import::unreadable(files) {
        return refusal;
    }

    let mut import = Import::default();
    let mut sources = Sources::default();
    for (file, text) in files.iter().enumerate() {
        each_object(text, file, &mut import, |object, place, import| {
            if let Err(objection) = sources.add(object) {
                objection.note(import, place, "kind");
            }
        });
    }

    let mut jobs_left = JOBS_MAX;
    each_object(files.first().unwrap_or(&""), 0, &mut import, |object, place, import| {
        let kind = object.get("kind").and_then(|kind| kind.text().ok());
        if kind == Some("CronJob") && jobs_left > 0 {
            jobs_left -= 1;
            Reader::read(object, place, &sources, import, context);
        } else {
            note_other_object(import, place, kind);
        }
    });

    if import.jobs.is_empty() && !import.has_refusal() {
        import.note(Place::FILE, "file", Verdict::Refused, "has no CronJob");
    }
    import.finish(&context.choices)
}

/// Adds the note for an object that does not become a job.
fn note_other_object(import: &mut Import, place: Place, kind: Option<&str>) {
    match kind {
        Some("CronJob") => {
            import.note(place, "job", Verdict::Refused, "a file has at most 1,000 jobs");
        }
        Some("ConfigMap") => {
            let text = "a `ConfigMap` is copied into the jobs that use it";
            import.note(place, "kind", Verdict::Taken, text);
        }
        Some("Secret") => {
            let text = "of a `Secret`, only the names of its keys are read";
            import.note(place, "kind", Verdict::Taken, text);
        }
        Some(kind) => {
            import.note(place, "kind", Verdict::Warning, format!("a `{kind}` is not imported"));
        }
        None => {
            let text = "is not an object of Kubernetes: it has no `kind`";
            import.note(place, "file", Verdict::Refused, text);
        }
    }
}

/// Calls `read` for each object of a file, with an empty import whose lines count within its document.
fn each_object(
    text: &str,
    file: usize,
    import: &mut Import,
    mut read: impl FnMut(Value<'_>, Place, &mut Import),
) {
    for (lines_before, text) in documents(text) {
        let node = match document::read(text, BYTES_MAX) {
            Ok(node) => node,
            Err(fault) => {
                let place = Place { file, line: fault.position.line + lines_before };
                import.note(place, "file", Verdict::Refused, fault.problem);
                continue;
            }
        };
        let listed = Value(&node).get("items").and_then(|items| items.list().ok());
        let objects = listed.unwrap_or_else(|| vec![Value(&node)]);
        for object in objects.into_iter().filter(|object| *object.0 != Node::Empty) {
            let line = object.fields().ok().and_then(|fields| Some(fields.first()?.0)).unwrap_or(1);
            let mut found = Import::default();
            read(object, Place { file, line }, &mut found);

            for note in &mut found.notes {
                note.line += lines_before;
            }
            for job in &mut found.jobs {
                job.line += lines_before;
            }
            import.notes.append(&mut found.notes);
            import.jobs.append(&mut found.jobs);
        }
    }
}

/// The documents of a file, each with the number of lines before it.
fn documents(text: &str) -> Vec<(u32, &str)> {
    let mut found = Vec::new();
    let mut first_line = 0;
    let mut start = 0;
    let mut end = 0;
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let rest = line.strip_prefix("---").map(str::trim);
        if rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('#')) {
            found.push((first_line, &text[start..end]));
            first_line = number;
            start = end + line.len();
        }
        end += line.len();
    }
    found.push((first_line, &text[start..]));
    found
}
