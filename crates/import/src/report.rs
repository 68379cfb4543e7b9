//! The result of an import: the jobs, and a note on each line or field.

use model::JobDefinition;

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
}

/// What was made of one line or field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// 0, or 1 for the service of a timer.
    pub file: usize,
    /// Counted from 1; 0 if unknown or for the whole file.
    pub line: u32,
    /// The field or variable, or `job`, `advice`, `line` or `file`.
    pub subject: String,
    /// Whether it was taken.
    pub verdict: Verdict,
    /// What became of it, or why it was refused.
    pub text: String,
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
        let (subject, text) = (printable(subject), printable(&text.into()));
        self.notes.push(Note { file: place.file, line: place.line, subject, verdict, text });
    }

    pub(crate) fn has_refusal(&self) -> bool {
        self.notes.iter().any(|note| note.verdict == Verdict::Refused)
    }

    pub(crate) fn sorted(mut self) -> Import {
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

/// The text without a byte order mark.
pub(crate) fn without_mark(text: &str) -> &str {
    text.strip_prefix('\u{feff}').unwrap_or(text)
}
