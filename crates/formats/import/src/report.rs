//! The result of an import: the jobs, and a note on each line or field.

use std::collections::{BTreeMap, BTreeSet};

use model::JobDefinition;

use crate::choices::Choices;

/// The size of the largest file that is read, in bytes.
pub const BYTES_MAX: usize = 1 << 20;

/// The maximum number of jobs from one file.
pub(crate) const JOBS_MAX: usize = 1_000;

/// What was made of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Import {
    /// The jobs, in the order of the file.
    pub jobs: Vec<ImportedJob>,
    /// The notes, ordered by file and line.
    pub notes: Vec<Note>,
    /// The paths of the files that were read besides those given, such as drop-ins.
    pub more_files: Vec<String>,
}

/// A job that is ready to be registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportedJob {
    /// The line on which it begins; 0 if unknown or for the whole file.
    pub line: u32,
    /// Its definition, which has no faults.
    pub definition: JobDefinition,
    /// Its standard input, which the caller has to upload and name in the definition.
    pub stdin: Option<Vec<u8>>,
    /// The directory of its attempts, which the caller has to upload as the tree of each task.
    pub files: BTreeMap<String, Entry>,
    /// Whether the caller has to pause its schedules before any tick.
    pub is_paused: bool,
    /// Whether the caller has to choose the node of its tasks, and keep to it in later imports.
    pub needs_node: bool,
    /// Whether an earlier import has commented its line out.
    pub is_taken_over: bool,
}

/// What a path in the directory of a job is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A directory.
    Directory,
    /// A file.
    File {
        /// Its content.
        bytes: Vec<u8>,
        /// Whether it may be executed.
        is_executable: bool,
    },
}

/// What was made of one line or field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    /// The position among the files that were given, followed by [`Import::more_files`].
    pub file: usize,
    /// Counted from 1; 0 if unknown or for the whole file.
    pub line: u32,
    /// The field or variable, or `job`, `advice`, `line` or `file`.
    pub subject: String,
    /// Whether it was taken.
    pub verdict: Verdict,
    /// What became of it, or why it was refused.
    pub text: String,
    /// The flag that settles a refusal, if there is one.
    pub flag: Option<String>,
}

/// Whether a line or field was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// It has the same effect as before, or needs none.
    Taken,
    /// The job is imported, but something differs or looks like a mistake.
    Warning,
    /// It cannot be imported, and neither can the job that depends on it.
    Refused,
}

/// The file and line of a note.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Place {
    pub(crate) file: usize,
    pub(crate) line: u32,
}

impl Place {
    /// The first file as a whole.
    pub(crate) const FILE: Place = Place::line(0);

    /// A line of the first file.
    pub(crate) const fn line(line: u32) -> Place {
        Place { file: 0, line }
    }
}

impl Import {
    /// A file that is refused as a whole.
    pub(crate) fn refused(place: Place, text: impl Into<String>) -> Import {
        let mut import = Import::default();
        import.note(place, "file", Verdict::Refused, text);
        import
    }

    /// The refusal of the first of these files that cannot be read at all.
    pub(crate) fn unreadable(files: &[&str]) -> Option<Import> {
        files.iter().enumerate().find_map(|(file, text)| {
            let problem = if text.len() > BYTES_MAX {
                "is larger than 1 MiB"
            } else if text.contains('\r') && !text.contains('\n') {
                "has lines that end in CR alone; save it with LF"
            } else {
                return None;
            };
            Some(Import::refused(Place { file, line: 0 }, problem))
        })
    }

    pub(crate) fn note(
        &mut self,
        place: Place,
        subject: &str,
        verdict: Verdict,
        text: impl Into<String>,
    ) {
        let Place { file, line } = place;
        self.notes.push(Note {
            file,
            line,
            subject: printable(subject),
            verdict,
            text: printable(&text.into()),
            flag: None,
        });
    }

    /// Notes a refusal that this flag settles.
    pub(crate) fn ask(&mut self, place: Place, subject: &str, text: String, flag: &str) {
        self.note(place, subject, Verdict::Refused, text);
        self.notes.last_mut().expect("it was just added").flag = Some(printable(flag));
    }

    pub(crate) fn has_refusal(&self) -> bool {
        self.notes.iter().any(|note| note.verdict == Verdict::Refused)
    }

    /// The last step: warns of flags without effect, and puts the notes in order without repeats.
    pub(crate) fn finish(mut self, choices: &Choices) -> Import {
        for flag in choices.unused() {
            let text = format!("`{flag}` has no effect: nothing in the input uses it");
            self.note(Place::FILE, "flag", Verdict::Warning, text);
        }
        let mut seen = BTreeSet::new();
        self.notes.retain(|note| note.verdict == Verdict::Taken || seen.insert(note.clone()));
        self.notes.sort_by_key(|note| (note.file, note.line));
        self
    }
}

/// Notes quote the file, whose control characters must not reach a terminal.
fn printable(text: &str) -> String {
    let mut shown = String::new();
    for c in text.chars() {
        if c.is_control() {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    shown
}
