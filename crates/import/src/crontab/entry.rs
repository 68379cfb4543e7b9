//! The line of a job: its times, its user, its command and its input.

use super::shell;
use super::times::{self, Times, first_word};
use crate::context::{Context, User};

/// A job as cron reads it.
pub(super) struct Entry {
    pub(super) expression: String,
    /// The user that a line of a system crontab names.
    pub(super) user: Option<User>,
    pub(super) command: String,
    pub(super) input: Option<String>,
    pub(super) warnings: Vec<String>,
}

impl Entry {
    /// Reads a line, or says why it is refused.
    pub(super) fn parse(
        line: &str,
        is_system: bool,
        context: &Context<'_>,
    ) -> Result<Entry, String> {
        let Times { expression, warning, rest } = times::read(line)?;
        let mut warnings: Vec<_> = warning.into_iter().map(str::to_owned).collect();
        let (first, after) = first_word(rest);
        let (user, rest) = match is_system {
            _ if rest.is_empty() => return Err("has no command".to_owned()),
            true if first.contains('/') => {
                return Err(format!("has `{first}` where a system crontab has the user"));
            }
            true if after.is_empty() => {
                return Err(format!("has the user `{first}`, but no command"));
            }
            true => (Some(context.known_user(first)?), after),
            false => (None, rest),
        };
        // `mail` and `backup` are users as well as programs, so the next word must be a program too.
        let is_user =
            first == "root" || after.starts_with('/') && (context.find_user)(first).is_some();
        if !is_system && is_user {
            warnings.push(format!(
                "runs the program `{first}`; if that is a user, import the file with `--system`"
            ));
        }
        if rest.starts_with('-') {
            let option = first_word(rest).0;
            return Err(format!(
                "has `{option}` before its command, which only some crons read; remove it"
            ));
        }
        let mut parts = split_at_percent(rest).into_iter();
        let command = parts.next().unwrap_or_default().trim_ascii_end().to_owned();
        if command.is_empty() {
            return Err("has no command".to_owned());
        }
        let lines: Vec<String> = parts.collect();
        if !lines.is_empty() && seems_cut(&command) {
            warnings.push(format!("the command ends at the first `%`, after `{command}`, and the rest is its input; `\\%` was probably meant"));
        }
        let mut input = lines.join("\n");
        if !input.is_empty() && !input.ends_with('\n') {
            input.push('\n');
        }
        let input = Some(input).filter(|input| !input.is_empty());
        Ok(Entry { expression, user, command, input, warnings })
    }
}

/// Splits at each `%`, and turns `\%` into `%`. Other backslashes stay.
fn split_at_percent(text: &str) -> Vec<String> {
    let (mut parts, mut part) = (Vec::new(), String::new());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '%' => parts.push(std::mem::take(&mut part)),
            '\\' => match chars.next() {
                Some('%') => part.push('%'),
                next => part.extend(std::iter::once(c).chain(next)),
            },
            _ => part.push(c),
        }
    }
    parts.push(part);
    parts
}

/// Whether a command ends inside quotes, a format of `date` or a URL.
fn seems_cut(command: &str) -> bool {
    let last = command.rsplit([' ', '\t']).next().unwrap_or_default();
    last.starts_with('+') || last.contains("://") || !shell::parse(command).is_complete
}
