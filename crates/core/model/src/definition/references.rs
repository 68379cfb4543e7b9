//! References in the texts of a job: `${params.day}` and `${schedule.tick}`.
//!
//! A reference is filled in once, and its value is not read again. It never becomes several words
//! or a command. Any other `${…}` stays as it is, because shells and other programs use that too.
//!
//! References to tasks are filled in later, so a text that may have some is escaped for that step.

use super::{Moment, ParamSpec, ParamType};
use crate::instant;
use crate::job::graph::condition::{self, Edition, Value};
use crate::job::graph::reference;
use crate::job::limits::JOB_BYTES_MAX;
use crate::job::{Fault, JobSpec, TaskSpec};

const TICK: &str = "${schedule.tick}";
const PARAMS: &str = "${params.";
const TASKS: &str = reference::OPENING;

/// A piece of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Piece<'a> {
    Text(&'a str),
    /// `${params.NAME}`.
    Param(&'a str),
    /// `${schedule.tick}`.
    Tick,
    /// `${tasks.…}`, without `${` and `}`.
    Task(&'a str),
    /// A reference without its `}`.
    Unclosed,
}

/// What references stand for.
pub(super) struct Values<'a> {
    pub(super) params: &'a [(String, String)],
    pub(super) moment: Moment,
    /// The parameters that are numbers in a condition.
    pub(super) numbers: Vec<&'a str>,
}

/// The names of the parameters that are numbers in a condition.
pub(super) fn numbers(params: &[ParamSpec], edition: Edition) -> Vec<&str> {
    if edition != Edition::Current {
        return Vec::new();
    }
    let is_number =
        |param: &&ParamSpec| matches!(param.kind, ParamType::Integer | ParamType::Number);
    params.iter().filter(is_number).map(|param| param.name.as_str()).collect()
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
            None if inside.starts_with(TASKS) => Piece::Task(&inside[2..]),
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

impl Values<'_> {
    fn param(&self, name: &str) -> Option<&str> {
        self.params.iter().find(|(param, _)| param == name).map(|(_, value)| value.as_str())
    }

    /// The value of a reference in a condition.
    fn get(&self, reference: &str) -> Option<Value> {
        match reference.strip_prefix("params.") {
            Some(name) => {
                let text = self.param(name)?.to_owned();
                Some(Value { text, is_string: !self.numbers.contains(&name), ..Value::default() })
            }
            None if reference == "schedule.tick" => {
                Some(Value::string(instant::rfc3339_seconds(self.moment.at_ms)))
            }
            None => None,
        }
    }
}

/// The text with its references filled in. Validation has refused those without a value.
pub(super) fn fill(text: &str, values: &Values<'_>) -> String {
    fill_pieces(&pieces(text), values)
}

fn fill_pieces(pieces: &[Piece<'_>], values: &Values<'_>) -> String {
    let mut filled = String::new();
    for piece in pieces {
        // Validation refuses a job that is this large, so it need not be built.
        if filled.len() > crate::job::limits::COMMAND_BYTES_MAX {
            break;
        }
        match piece {
            Piece::Text(text) => filled.push_str(text),
            Piece::Param(name) => filled.push_str(values.param(name).unwrap_or_default()),
            Piece::Tick => filled.push_str(&instant::rfc3339_seconds(values.moment.at_ms)),
            Piece::Task(_) | Piece::Unclosed => {}
        }
    }
    filled
}

/// Like [`fill`], but keeps the references to tasks, and escapes what only looks like one. `None` if
/// a value would turn the reference after it into an escape.
fn fill_around_tasks(text: &str, values: &Values<'_>) -> Option<String> {
    let mut filled = String::new();
    for part in pieces(text).split_inclusive(|piece| matches!(piece, Piece::Task(_))) {
        filled.push_str(&reference::escape(&fill_pieces(part, values)));
        if let Some(Piece::Task(reference)) = part.last() {
            if filled.ends_with('$') {
                return None;
            }
            filled.push_str(&format!("${{{reference}}}"));
        }
    }
    Some(filled)
}

/// Fills in the references in commands, variables, working directories, conditions and labels.
pub(super) fn fill_job(job: &mut JobSpec, values: &Values<'_>) -> Result<(), Vec<Fault>> {
    for (_, value) in &mut job.labels {
        *value = fill(value, values);
    }

    let mut added_bytes = 0;
    for task in &mut job.tasks {
        refuse_placeholders(task, values)?;

        if !task.graph.condition.is_empty() {
            task.graph.condition = condition::fill(&task.graph.condition, |of| values.get(of));
            added_bytes += task.graph.condition.len();
        }

        let reads_results = task.graph.reads_results();
        let texts = task.command.iter_mut().chain(task.env.iter_mut().map(|(_, value)| value));
        for text in texts.chain([&mut task.cwd]).filter(|text| text.contains("${")) {
            *text = if reads_results {
                fill_around_tasks(text, values).ok_or_else(|| {
                    fault("params", "a value that ends with `$` cannot stand before `${tasks.…}`")
                })?
            } else {
                fill(text, values)
            };
            added_bytes += text.len();
            if added_bytes > JOB_BYTES_MAX {
                break;
            }
        }

        for (name, value) in values.params {
            task.add_variable(&super::params::variable(name), value);
            added_bytes += name.len() + value.len();
        }
        if added_bytes > JOB_BYTES_MAX {
            return Err(fault("params", "make the job larger than 32 MiB"));
        }
    }
    Ok(())
}

/// Refuses a parameter whose value contains a placeholder, which the task would later replace with an item.
fn refuse_placeholders(task: &TaskSpec, values: &Values<'_>) -> Result<(), Vec<Fault>> {
    let replace = &task.process.replace;
    for (param, value) in values.params {
        if !replace.is_empty() && value.contains(replace) {
            let problem =
                format!("must not contain `{replace}`, which stands for an item in this job");
            return Err(fault(&format!("params.{param}"), &problem));
        }
    }

    let Some(sweep) = task.sweep.get() else { return Ok(()) };
    for (param, value) in values.params {
        if let Some(name) = sweep.name_in(value) {
            let problem = format!("must not contain `{{{name}}}`, which this job replaces");
            return Err(fault(&format!("params.{param}"), &problem));
        }
    }
    Ok(())
}

fn fault(field: &str, problem: &str) -> Vec<Fault> {
    vec![Fault { field: field.to_owned(), problem: problem.to_owned() }]
}
