//! Reads a periodic job of Nomad that runs a command, or an image with Docker.
//!
//! It becomes one job, or none if any field is refused.

mod constraint;
mod directory;
mod docker;
mod hcl;
mod json;
mod reader;
mod tables;
mod template;
mod tree;
mod variables;

use crate::context::Context;
use crate::report::{Import, Place, Verdict};
use reader::Reader;

#[cfg(test)]
pub(crate) const TABLES: [crate::fields::Table; 2] = [tables::JOB, tables::BLOCKS];

/// Imports HCL, or the JSON of `nomad job inspect` or `nomad job run -output`.
pub fn nomad(text: &str, context: &Context<'_>) -> Import {
    if let Some(refusal) = Import::unreadable(&[text]) {
        return refusal;
    }
    let parsed = if text.trim_start().starts_with('{') {
        json::parse(text)
    } else {
        hcl::parse(text, context)
    };
    let nodes = match parsed {
        Ok(nodes) => nodes,
        Err((line, problem)) => return Import::refused(Place::line(line), problem),
    };
    let Some(job) = nodes.iter().find(|node| node.name == "job") else {
        return Import::refused(Place::FILE, "has no `job` block");
    };
    let mut import = Import::default();
    let mut reader = Reader::new(context, job);
    reader.walk(&mut import, "", &nodes);
    if !import.has_refusal() {
        match reader.finish() {
            Ok(draft) => drop(draft.finish(&mut import, job.line, context)),
            Err(problem) => import.note(Place::line(job.line), "job", Verdict::Refused, problem),
        }
    }
    import.finish(&context.choices)
}
