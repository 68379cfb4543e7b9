//! The command lines of a service, and the script that runs several of them in order.
//!
//! systemd replaces variables itself and uses no shell. So they are replaced here, and a script gets
//! only quoted words: a value must never become shell syntax.

use std::collections::{BTreeMap, BTreeSet};

use model::job::limits::COMMAND_BYTES_MAX;
use model::words::literal;

use super::values::{Specifiers, Word, words};
use crate::choices::Flag;
use crate::outcome::{Outcome, refusal, warn};

/// Variables that systemd or Windlass sets by itself, and whose values are not known here.
const IMPLICIT: [&str; 11] = [
    "PATH",
    "LANG",
    "SHELL",
    "HOME",
    "USER",
    "LOGNAME",
    "INVOCATION_ID",
    "MAINPID",
    "XDG_RUNTIME_DIR",
    "NOTIFY_SOCKET",
    "JOURNAL_STREAM",
];

/// One command.
pub(super) struct Line {
    words: Vec<String>,
    /// The prefix `-`.
    may_fail: bool,
}

/// All that a run of the service does, in this order.
#[derive(Default)]
pub(super) struct Steps {
    /// The tests of paths without which the service is skipped, as commands of a shell.
    pub(super) tests: Vec<String>,
    /// Those without which it fails.
    pub(super) assertions: Vec<String>,
    pub(super) conditions: Vec<Line>,
    pub(super) before: Vec<Line>,
    pub(super) main: Vec<Line>,
    pub(super) after: Vec<Line>,
}

/// What is replaced in a command line.
pub(super) struct Replacements<'a> {
    pub(super) specifiers: Specifiers<'a>,
    pub(super) variables: BTreeMap<String, String>,
    /// The names of those that are secrets.
    pub(super) secrets: BTreeSet<String>,
    /// What there is to say about the current field.
    pub(super) remarks: Vec<Outcome>,
    /// Whether the service names a user other than root.
    pub(super) is_unprivileged: bool,
    /// The size of all values that have been inserted.
    pub(super) inserted_bytes: usize,
}

impl Replacements<'_> {
    /// The commands of a field, which a lone `;` separates.
    pub(super) fn lines(&mut self, value: &str) -> Outcome<Vec<Line>> {
        let words = words(value)?;
        let commands = words.split(|word| word.is_bare && word.text == ";");
        commands
            .filter_map(<[Word]>::split_first)
            .map(|(first, rest)| self.line(&first.text, rest))
            .collect()
    }

    fn line(&mut self, first: &str, arguments: &[Word]) -> Outcome<Line> {
        let program = first.trim_start_matches(['-', ':', '+', '!', '@', '|']);
        let prefixes = &first[..first.len() - program.len()];
        if prefixes.contains(['@', '|']) {
            return Err(refusal("the prefixes `@` and `|` are not supported"));
        }
        if prefixes.contains(['+', '!']) && self.is_unprivileged {
            let why = "`+` and `!` run a command as root, but a job has only one user";
            let prefix = if prefixes.contains('+') { "+" } else { "!" };
            self.remarks.push(self.specifiers.choices.unless_ignored(prefix, why));
        }
        if program.contains('$') {
            return Err(refusal("the program must not be a variable"));
        }

        let mut line = vec![self.specifiers.expand(program)?];
        if !line[0].contains('/') && self.variables.contains_key("PATH") {
            let text =
                "is looked up in the `PATH` of the service, whereas systemd has one of its own";
            self.remarks.push(warn(format!("`{}` {text}", line[0])));
        }

        for argument in arguments {
            let text = if argument.text == "\\;" {
                ";".to_owned()
            } else {
                self.specifiers.expand(&argument.text)?
            };
            let variable = text.strip_prefix('$').filter(|name| !name.starts_with(['{', '$']));
            if prefixes.contains(':') {
                line.push(text);
            } else if let Some(name) = variable {
                line.extend(words(self.variable(name)?)?.into_iter().map(|word| word.text));
            } else {
                line.push(self.replace_in_word(&text)?);
            }
        }
        Ok(Line { words: line, may_fail: prefixes.contains('-') })
    }

    /// Replaces `${NAME}` and `$$`. `$NAME` within a word stays, as does `${NAME:-default}`.
    fn replace_in_word(&mut self, word: &str) -> Outcome<String> {
        let mut replaced = String::new();
        let mut rest = word;
        while let Some((before, after)) = rest.split_once('$') {
            replaced += before;
            let braced = after
                .strip_prefix('{')
                .and_then(|inside| inside.split_at_checked(inside.find(['}', ':', '$'])?));
            if let Some((name, after)) = braced.filter(|(_, end)| end.starts_with('}')) {
                replaced += self.variable(name)?;
                rest = &after[1..];
            } else {
                replaced.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
            }
        }
        Ok(replaced + rest)
    }

    fn variable(&mut self, name: &str) -> Outcome<&str> {
        let mut value = self.variables.get(name).map(String::as_str);
        let is_unknown =
            value.is_none() && (IMPLICIT.contains(&name) || name.ends_with("_DIRECTORY"));
        let is_secret = self.secrets.contains(name);
        if is_unknown || is_secret {
            let why = if is_secret {
                format!(
                    "`${name}` is a secret, and all who may see the job can read its command; let a shell read it, as in `sh -c '… $${name}'`, or give a value that is not secret"
                )
            } else {
                format!("the value of `${name}` is not known")
            };
            let chosen = self.specifiers.choices.need(Flag::Set, name, why);
            value = chosen.as_ref().ok().copied();
            self.remarks.push(chosen.map(drop));
        }
        self.inserted_bytes += value.map_or(0, str::len);
        if self.inserted_bytes > COMMAND_BYTES_MAX {
            return Err(refusal("is larger than 1 MiB with the values of its variables"));
        }
        Ok(value.unwrap_or_default())
    }
}

impl Steps {
    pub(super) fn count(&self) -> usize {
        self.conditions.len() + self.before.len() + self.main.len() + self.after.len()
    }

    /// The command of the task: that of the service if there is only one, or else a script.
    pub(super) fn command(mut self, success_codes: &[u8]) -> Vec<String> {
        let has_tests = !self.tests.is_empty() || !self.assertions.is_empty();
        if !has_tests && self.count() == 1 && !self.main[0].may_fail {
            return self.main.remove(0).words;
        }

        let mut script = Vec::from_iter(self.tests.iter().map(|test| format!("{test} || exit 0")));
        let failure = (1..u8::MAX).find(|code| !success_codes.contains(code)).unwrap_or(u8::MAX);
        for test in &self.assertions {
            let message = literal(&format!("assertion failed: {test}"));
            script.push(format!("{test} || {{ echo {message} >&2; exit {failure}; }}"));
        }

        // A condition that exits with 255 or is killed fails the service. A shell reports a signal as a code above 128.
        let skip = "{ [ $? -le 128 ]; exit; }";
        script.extend(self.conditions.iter().map(|line| line.or_else(skip)));
        let lines = self.before.iter().chain(&self.main).chain(&self.after);
        script.extend(lines.map(|line| line.or_else("exit")));
        vec!["/bin/sh".to_owned(), "-c".to_owned(), script.join("\n")]
    }
}

impl Line {
    /// The line for a script. The subshell's `exec` makes sure that no builtin replaces the program.
    fn or_else(&self, on_failure: &str) -> String {
        let words: Vec<_> = self.words.iter().map(|word| literal(word)).collect();
        format!("(exec {}) || {}", words.join(" "), if self.may_fail { "true" } else { on_failure })
    }
}
