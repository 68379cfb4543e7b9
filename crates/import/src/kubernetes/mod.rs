//! Reads CronJobs of Kubernetes, from YAML or JSON.
//!
//! Each becomes one job with an image, or none if any of its fields is refused.

mod container;
mod reader;
mod tables;
mod value;

use document::Node;

use crate::context::Context;
use crate::report::{BYTES_MAX, Import, JOBS_MAX, Place, Verdict, without_mark};
use reader::Reader;
use value::Value;

#[cfg(test)]
pub(crate) const TABLES: [crate::fields::Table; 4] =
    [tables::CRON_JOB, tables::JOB, tables::POD, tables::CONTAINER];

/// Imports manifests, or the output of `kubectl get cronjobs -o yaml`.
pub fn kubernetes(text: &str, context: &Context<'_>) -> Import {
    if let Some(refusal) = Import::unreadable(&[text]) {
        return refusal;
    }
    let mut import = Import::default();
    for (lines_before, text) in documents(without_mark(text)) {
        let mut found = Import::default();
        match document::read(text, BYTES_MAX) {
            Ok(node) => objects(&node, &mut found, JOBS_MAX - import.jobs.len(), context),
            Err(fault) => found.note(
                Place::line(fault.position.line),
                "file",
                Verdict::Refused,
                fault.problem,
            ),
        }
        found.notes.iter_mut().for_each(|note| note.line += lines_before);
        found.jobs.iter_mut().for_each(|job| job.line += lines_before);
        import.notes.append(&mut found.notes);
        import.jobs.append(&mut found.jobs);
    }
    if import.jobs.is_empty() && !import.has_refusal() {
        import.note(Place::FILE, "file", Verdict::Refused, "has no CronJob");
    }
    import.sorted()
}

/// The documents of a file, each with the number of lines before it.
fn documents(text: &str) -> Vec<(u32, &str)> {
    let (mut found, mut first_line, mut start, mut end) = (Vec::new(), 0, 0, 0);
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let rest = line.strip_prefix("---").map(str::trim);
        if rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('#')) {
            found.push((first_line, &text[start..end]));
            (first_line, start) = (number, end + line.len());
        }
        end += line.len();
    }
    found.push((first_line, &text[start..]));
    found
}

fn objects(node: &Node, import: &mut Import, room: usize, context: &Context<'_>) {
    let whole = Value(node);
    let listed = whole.get("items").and_then(|items| items.list().ok());
    for object in
        listed.unwrap_or_else(|| vec![whole]).into_iter().filter(|object| *object.0 != Node::Empty)
    {
        let line = object.fields().ok().and_then(|fields| Some(fields.first()?.0)).unwrap_or(1);
        let place = Place::line(line);
        match object.get("kind").and_then(|kind| kind.text().ok()) {
            Some("CronJob") if import.jobs.len() < room => {
                let mut own = Import::default();
                let read = Reader::read(object, &mut own, context);
                match read {
                    _ if own.has_refusal() => {}
                    Ok(draft) => drop(draft.finish(&mut own, line, context.now_ms)),
                    Err(problem) => own.note(place, "job", Verdict::Refused, problem),
                }
                import.notes.append(&mut own.notes);
                import.jobs.append(&mut own.jobs);
            }
            Some("CronJob") => {
                import.note(place, "job", Verdict::Refused, "a file has at most 1,000 jobs")
            }
            Some(kind) => {
                import.note(place, "kind", Verdict::Warning, format!("a `{kind}` is not imported"))
            }
            None => import.note(
                place,
                "file",
                Verdict::Refused,
                "is not an object of Kubernetes: it has no `kind`",
            ),
        }
    }
}
