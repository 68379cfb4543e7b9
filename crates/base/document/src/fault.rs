//! Faults in a document, shown with the line that they are in.

use std::fmt::Write;

use hint::Hint;

/// A position in a file. Lines and columns count from 1; line 0 stands for the whole file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The line.
    pub line: u32,
    /// The column, in characters.
    pub column: u32,
    /// The length of the value, in characters.
    pub width: u32,
}

/// What is wrong, and what was expected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Where it is.
    pub position: Position,
    /// The path of the value, such as `tasks[0].cwd`; `None` if it is about the text.
    pub field: Option<String>,
    /// What is wrong.
    pub problem: String,
    /// What to do about it.
    pub hint: Option<String>,
}

/// Of a longer line, only this much around the fault is shown.
const LINE_CHARS_MAX: usize = 120;
/// How much of such a line is shown before the fault.
const BEFORE_CHARS_MAX: usize = 40;

impl Fault {
    /// A fault without a hint.
    pub fn at(position: Position, problem: impl Into<String>) -> Fault {
        Fault { position, field: None, problem: problem.into(), hint: None }
    }

    /// Adds a hint.
    pub fn hint(self, hint: impl Into<String>) -> Fault {
        Fault { hint: Some(hint.into()), ..self }
    }

    /// The problem, after its field if it has one.
    pub fn message(&self) -> String {
        match &self.field {
            Some(field) => format!("{field}: {}", self.problem),
            None => self.problem.clone(),
        }
    }

    /// The message, the line in question, and carets under the faulty part.
    pub fn show(&self, name: &str, text: &str) -> String {
        let Position { line, column, width } = self.position;
        let problem = printable(&self.message());
        let mut shown = match line {
            0 => format!("{name}: {problem}"),
            _ => format!("{name}:{line}:{column}: {problem}"),
        };
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        if let Some(source_line) = lines(text).nth((line as usize).wrapping_sub(1)) {
            let (source_line, before) = excerpt(source_line, column.saturating_sub(1) as usize);
            let rest = source_line.chars().count().saturating_sub(before).max(1);
            let carets = "^".repeat((width as usize).clamp(1, rest));
            let gutter = line.to_string();
            let margin = " ".repeat(gutter.len());
            let source_line = source_line.replace(|c: char| c.is_control(), " ");
            let before = " ".repeat(before);
            let _ = write!(shown, "\n  {gutter} | {source_line}\n  {margin} | {before}{carets}");
        }
        if let Some(hint) = &self.hint {
            let _ = write!(shown, "{}", Hint(printable(hint)));
        }
        shown
    }
}

/// A message whose control characters are escaped, so that a terminal shows them instead of obeying.
fn printable(message: &str) -> String {
    let mut shown = String::new();
    for c in message.chars() {
        if c.is_control() { shown.extend(c.escape_default()) } else { shown.push(c) }
    }
    shown
}

/// The lines of a text as YAML counts them: a carriage return alone ends one as well.
pub(crate) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r'))
}

/// The part of a line that is shown, and how many of its characters come before the fault.
fn excerpt(line: &str, before: usize) -> (String, usize) {
    let length = line.chars().count();
    let before = before.min(length);
    let skipped =
        before.saturating_sub(BEFORE_CHARS_MAX).min(length.saturating_sub(LINE_CHARS_MAX));
    let part: String = line.chars().skip(skipped).take(LINE_CHARS_MAX).collect();
    let start = if skipped > 0 { "…" } else { "" };
    let end = if skipped + LINE_CHARS_MAX < length { "…" } else { "" };
    (format!("{start}{part}{end}"), before - skipped + start.chars().count())
}

/// The most similar known word, if any is similar enough.
pub fn closest<'a>(word: &str, known: &'a [String]) -> Option<&'a str> {
    // The time for a comparison grows with the product of both lengths.
    if word.len() > LINE_CHARS_MAX {
        return None;
    }

    let rated = known
        .iter()
        .filter(|one| could_mean(word, one))
        .map(|one| (strsim::jaro_winkler(word, one), one));
    rated.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, best)| best.as_str())
}

/// Whether a word is a slip for a known one, or only has more or less at one end.
pub fn could_mean(word: &str, known: &str) -> bool {
    let (short, long) = if word.len() < known.len() { (word, known) } else { (known, word) };
    let is_part =
        short.len() >= 3 && long.starts_with(short) || short.len() >= 5 && long.ends_with(short);
    is_part
        || strsim::damerau_levenshtein(word, known)
            <= ((long.len() + 1) / 4).min(3).max(usize::from(short.len() > 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_underlines_the_position() {
        let position = Position { line: 2, column: 3, width: 4 };
        let fault = Fault::at(position, "there is no `cpsu`").hint("`cpus`?");
        insta::assert_snapshot!(fault.show("windlass.yaml", "up:\n  cpsu: 4\n"), @r"
        windlass.yaml:2:3: there is no `cpsu`
          2 |   cpsu: 4
            |   ^^^^
        hint: `cpus`?
        ");
        let whole = Fault::at(Position::default(), "too large");
        assert_eq!(whole.show("w", "x"), "w: too large");
        assert_eq!(
            Fault { field: Some("a.b".into()), ..whole }.show("w", "x"),
            "w: a.b: too large"
        );
    }

    #[test]
    fn control_characters_are_escaped() {
        let fault = Fault::at(Position::default(), "`a\u{1b}[2J\n`").hint("`\u{9b}`");
        assert_eq!(fault.show("w", ""), "w: `a\\u{1b}[2J\\n`\nhint: `\\u{9b}`");
    }

    #[test]
    fn of_a_long_line_the_part_around_the_fault_is_shown() {
        let text = format!("{}fault{}", "ä".repeat(5_000), "b".repeat(5_000));
        let shown = Fault::at(Position { line: 1, column: 5_001, width: 5 }, "x").show("w", &text);
        let line = format!("  1 | …{}fault{}…", "ä".repeat(40), "b".repeat(75));
        assert_eq!(shown, format!("w:1:5001: x\n{line}\n    | {}^^^^^", " ".repeat(41)));
    }

    /// A position may be past the end of the text, for example when a document ends too early.
    #[test]
    fn positions_past_the_end_are_accepted() {
        for (line, column, width) in [(1, 400, 9), (9, 1, 1), (u32::MAX, u32::MAX, u32::MAX)] {
            let fault = Fault::at(Position { line, column, width }, "x");
            assert!(fault.show("w", "abc").starts_with("w:"));
        }
    }

    #[test]
    fn similar_words_are_suggested() {
        let known = ["data-dir", "cpus", "memory", "each", "json", "priority"].map(str::to_owned);
        for (word, meant) in [
            ("data_dir", Some("data-dir")),
            ("cpu", Some("cpus")),
            ("memroy", Some("memory")),
            ("x", None),
            ("cache", None),
            ("job", None),
            ("port", None),
        ] {
            assert_eq!(closest(word, &known), meant, "{word}");
        }
    }
}
