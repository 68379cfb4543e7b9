//! The line of a job: its times, its user, its command and its input.

use super::times::{self, Times, first_word};
use super::{Cron, shell};
use crate::context::{Context, User};

/// A job as cron reads it.
#[derive(Clone)]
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
        if rest.is_empty() {
            return Err("has no command".to_owned());
        }

        let (first, after) = first_word(rest);
        let (user, rest) = if is_system {
            if first.contains('/') {
                return Err(format!("has `{first}` where a system crontab has the user"));
            }
            if after.is_empty() {
                return Err(format!("has the user `{first}`, but no command"));
            }
            (Some(context.known_user(first)?), after)
        } else {
            (None, rest)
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
        let (command, input) = split_at_percent(rest);
        let command = command.trim_ascii_end().to_owned();
        if command.is_empty() {
            return Err("has no command".to_owned());
        }
        if input.is_some() && seems_cut(&command) {
            warnings.push(format!("the command ends at the first `%`, after `{command}`, and the rest is its input; `\\%` was probably meant"));
        }

        let input = input.filter(|input| !input.is_empty()).map(Entry::unescape_input);
        Ok(Entry { expression, user, command, input, warnings })
    }

    /// Turns the text after the first `%` into lines, each of which ends with a newline.
    fn unescape_input(text: &str) -> String {
        // In the input, even a backslash that follows another one escapes a `%`.
        let parts = text.split("\\%").map(|part| part.replace('%', "\n"));
        let mut input = parts.collect::<Vec<_>>().join("%");
        if !input.ends_with('\n') {
            input.push('\n');
        }
        input
    }

    /// Reads what the crons disagree about as this one does, and says so.
    pub(super) fn follow(&mut self, cron: Cron) {
        if self.command.contains(r"\\") {
            self.warnings.push(String::from(match cron {
                Cron::Debian => r"`\\` becomes `\`, as under Debian's cron; cronie keeps both, and `--cron cronie` follows it",
                Cron::Cronie => r"`\\` stays, as under cronie; Debian's cron makes it `\`, and `--cron debian` follows it",
            }));
        }
        if cron == Cron::Debian {
            self.command = self.command.replace(r"\\", r"\");
        }
    }
}

/// The command with `%` for `\%`, and what follows the first other `%`. Other backslashes stay.
fn split_at_percent(text: &str) -> (String, Option<&str>) {
    let mut command = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '%' => return (command, Some(chars.as_str())),
            '\\' => match chars.next() {
                Some('%') => command.push('%'),
                next => command.extend(std::iter::once(c).chain(next)),
            },
            _ => command.push(c),
        }
    }
    (command, None)
}

/// Whether a command ends inside quotes, a format of `date` or a URL.
fn seems_cut(command: &str) -> bool {
    let last = command.rsplit([' ', '\t']).next().unwrap_or_default();
    last.starts_with('+') || last.contains("://") || !shell::parse(command).is_complete
}
