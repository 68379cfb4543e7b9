//! Tables that say for each field of a format whether it is taken, warned about or refused.
//!
//! The importers follow these tables and a test compares them with the reference, so the two cannot
//! differ. A field that no table names is refused, because it could change what runs.

use crate::choices::Choices;
use crate::outcome::{Objection, Outcome};
use crate::report::{Import, Place, Verdict};

/// The fields of one part of a file.
pub(crate) struct Table(pub(crate) &'static [Row]);

/// Fields that are treated alike.
pub(crate) struct Row {
    /// The names, separated by blanks. A final `*` stands for any ending.
    names: &'static str,
    /// The verdict, unless the value calls for a worse one.
    verdict: Verdict,
    text: &'static str,
    /// What `--ignore` names for all of these fields at once, in place of each one.
    group: Option<&'static str>,
}

pub(crate) const fn taken(names: &'static str, text: &'static str) -> Row {
    Row { names, verdict: Verdict::Taken, text, group: None }
}

pub(crate) const fn warned(names: &'static str, text: &'static str) -> Row {
    Row { names, verdict: Verdict::Warning, text, group: None }
}

pub(crate) const fn refused(names: &'static str, text: &'static str) -> Row {
    Row { names, verdict: Verdict::Refused, text, group: None }
}

/// Fields that confine a process. A file often has a dozen, so one flag ignores all of them.
pub(crate) const fn sandboxing(names: &'static str) -> Row {
    let text = "the process would run without this sandboxing";
    Row { names, verdict: Verdict::Refused, text, group: Some(SANDBOXING) }
}

/// What `--ignore` names to import a job without its sandboxing.
pub(crate) const SANDBOXING: &str = "sandboxing";

const UNKNOWN: Row = refused("", "is not a known field here, and could change what runs");

impl Table {
    /// The first row that names this field.
    pub(crate) fn row(&self, field: &str) -> &'static Row {
        let matches = |name: &str| match name.strip_suffix('*') {
            Some(start) => field.starts_with(start),
            None => field == name,
        };
        self.0.iter().find(|row| row.names.split(' ').any(matches)).unwrap_or(&UNKNOWN)
    }

    /// The table as the reference shows it.
    #[cfg(test)]
    pub(crate) fn markdown(&self) -> String {
        let mut table = "| field | verdict | result |\n| --- | --- | --- |\n".to_owned();
        for Row { names, verdict, text, .. } in self.0 {
            let verdict = format!("{verdict:?}").to_lowercase();
            table += &format!("| `{}` | {verdict} | {text} |\n", names.replace(' ', "`, `"));
        }
        table + "\n"
    }
}

impl Row {
    pub(crate) fn is_sandboxing(&self) -> bool {
        self.group == Some(SANDBOXING)
    }

    /// Reads a field unless it is refused anyway, and writes its notes.
    pub(crate) fn read(
        &self,
        import: &mut Import,
        choices: &Choices,
        place: Place,
        subject: &str,
        read: impl FnOnce() -> Outcome,
    ) {
        let outcome = match self.verdict {
            Verdict::Refused => choices.unless_ignored(self.group.unwrap_or(subject), self.text),
            _ => read(),
        };
        match outcome {
            Ok(()) => import.note(place, subject, self.verdict, self.text),
            Err(objection) => objection.note(import, place, subject),
        }
    }
}

impl Objection {
    pub(crate) fn note(self, import: &mut Import, place: Place, subject: &str) {
        match self {
            Objection::Warning(text) => import.note(place, subject, Verdict::Warning, text),
            Objection::Refusal(text) => import.note(place, subject, Verdict::Refused, text),
            Objection::Decision(text, flag) => import.ask(place, subject, text, &flag),
            Objection::Several(all) => {
                for objection in all {
                    objection.note(import, place, subject);
                }
            }
        }
    }
}
