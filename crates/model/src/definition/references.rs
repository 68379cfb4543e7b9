//! References in the texts of a job: `${params.day}` and `${schedule.tick}`.
//!
//! A reference is filled in once, and its value is not read again. It never becomes several words
//! or a command. Any other `${…}` stays as it is, because shells and other programs use that too.

use super::Moment;
use crate::instant;
use crate::job::{Fault, JobSpec};

const TICK: &str = "${schedule.tick}";
const PARAMS: &str = "${params.";
const TASKS: &str = "${tasks.";

/// A piece of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Piece<'a> {
    Text(&'a str),
    /// `${params.NAME}`.
    Param(&'a str),
    /// `${schedule.tick}`.
    Tick,
    /// `${tasks.…}`.
    Task,
    /// A reference without its `}`.
    Unclosed,
}

/// What references stand for.
pub(super) struct Values<'a> {
    pub(super) params: &'a [(String, String)],
    pub(super) moment: Moment,
}

fn begins_reference(text: &str) -> bool {
    [TICK, PARAMS, TASKS].iter().any(|begin| text.starts_with(begin))
}

/// Splits a text into references and what is between them.
pub(super) fn pieces(text: &str) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    let mut rest = text;
    let find = |text: &str| {
        text.match_indices("${").map(|(at, _)| at).find(|at| begins_reference(&text[*at..]))
    };
    while let Some(at) = find(rest) {
        let (before, reference) = rest.split_at(at);
        if before.ends_with('$') {
            // `$${` stands for `${`.
            pieces.push(Piece::Text(before));
            rest = &reference[1..];
            continue;
        }
        pieces.push(Piece::Text(before));
        let Some((inside, after)) = reference.split_once('}') else {
            pieces.push(Piece::Unclosed);
            return pieces;
        };
        pieces.push(match inside.strip_prefix(PARAMS) {
            Some(name) => Piece::Param(name),
            None if inside.starts_with(TASKS) => Piece::Task,
            None => Piece::Tick,
        });
        rest = after;
    }
    pieces.push(Piece::Text(rest));
    pieces
}

/// A text that stays as it is in a job with parameters or schedules.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        if c == '$' && begins_reference(&text[at..]) {
            escaped.push('$');
        }
        escaped.push(c);
    }
    escaped
}

/// The text with its references filled in. Validation has refused those without a value.
pub(super) fn fill(text: &str, values: &Values<'_>) -> String {
    let mut filled = String::with_capacity(text.len());
    for piece in pieces(text) {
        // Validation refuses a job that is this large, so it need not be built.
        if filled.len() > crate::job::limits::COMMAND_BYTES_MAX {
            break;
        }
        match piece {
            Piece::Text(text) => filled.push_str(text),
            Piece::Param(name) => {
                let value = values.params.iter().find(|(param, _)| param == name);
                filled.push_str(value.map_or("", |(_, value)| value));
            }
            Piece::Tick => filled.push_str(&instant::rfc3339_seconds(values.moment.at_ms)),
            Piece::Task | Piece::Unclosed => {}
        }
    }
    filled
}

/// Fills in the references in commands, variables, working directories and labels.
pub(super) fn fill_job(job: &mut JobSpec, values: &Values<'_>) -> Result<(), Vec<Fault>> {
    let fault = |field: String, problem: String| Err(vec![Fault { field, problem }]);
    let mut texts: Vec<&mut String> = job.labels.iter_mut().map(|(_, value)| value).collect();
    for task in &mut job.tasks {
        let replace = &task.process.replace;
        let replaced = |(_, value): &&(String, String)| value.contains(replace);
        if let Some((name, _)) = values.params.iter().find(replaced).filter(|_| !replace.is_empty())
        {
            let problem =
                format!("must not contain `{replace}`, which stands for an item in this job");
            return fault(format!("params.{name}"), problem);
        }
        texts.extend(&mut task.command);
        texts.extend(task.env.iter_mut().map(|(_, value)| value));
        texts.push(&mut task.cwd);
    }
    let mut bytes = 0;
    for text in texts {
        *text = fill(text, values);
        bytes += text.len();
        if bytes > super::limits::BYTES_MAX {
            return fault("params".to_owned(), "make the job larger than 4 MiB".to_owned());
        }
    }
    Ok(())
}
