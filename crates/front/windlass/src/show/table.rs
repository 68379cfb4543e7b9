//! Tables without borders, for people. Programs use `--json`, so the layout may change.

use comfy_table::{Cell, CellAlignment, Row, presets};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use super::color;

/// Used if the terminal width is unknown.
const WIDTH: usize = 80;
/// Between two columns.
const GAP: u16 = 2;
/// Names get at most this fraction of the screen, but never less than `NAME_WIDTH_MIN`.
const NAME_PART: usize = 5;
const NAME_WIDTH_MIN: usize = 16;

/// The alignment of a column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Align {
    Left,
    Right,
}

/// Rows under a heading. The last column is truncated to fit the screen.
pub(crate) struct Table {
    columns: Vec<(&'static str, Align)>,
    rows: Vec<Vec<String>>,
    /// The index of the state column.
    states: Option<usize>,
    truncates: bool,
}

impl Table {
    pub(crate) fn new(columns: &[(&'static str, Align)]) -> Table {
        Table { columns: columns.to_vec(), rows: Vec::new(), states: None, truncates: true }
    }

    /// Colors the states in this column if colors are enabled.
    pub(crate) fn with_state_column(mut self, column: usize) -> Table {
        self.states = Some(column);
        self
    }

    /// Keeps the last column whole, for text that no other command shows.
    pub(crate) fn without_truncation(self) -> Table {
        Table { truncates: false, ..self }
    }

    /// Inserts a column with a cell for each row, after any with states, unless all of them are missing.
    pub(crate) fn insert_column(
        &mut self,
        at: usize,
        name: &'static str,
        cells: Vec<Option<String>>,
    ) {
        if cells.iter().any(Option::is_some) {
            self.columns.insert(at, (name, Align::Left));
            for (row, cell) in self.rows.iter_mut().zip(cells) {
                row.insert(at, cell.unwrap_or_else(|| "-".to_owned()));
            }
        }
    }

    /// Adds the owner of each row, if there is more than one.
    pub(crate) fn insert_owners<'a>(
        &mut self,
        at: usize,
        owners: impl Iterator<Item = &'a String> + Clone,
    ) {
        if are_several(owners.clone()) {
            self.insert_column(at, "OWNER", owners.cloned().map(Some).collect());
        }
    }

    pub(crate) fn row(&mut self, cells: Vec<String>) {
        debug_assert_eq!(cells.len(), self.columns.len());
        self.rows.push(cells);
    }

    /// The rendered lines, each with a newline.
    pub(crate) fn render(self) -> String {
        let colored = color::on_stdout();
        self.render_colored(colored)
    }

    fn render_colored(mut self, colored: bool) -> String {
        if self.truncates {
            self.truncate_last_column();
        }

        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING);
        table.set_header(Row::from(
            self.columns.iter().map(|(name, align)| cell(name, *align)).collect::<Vec<_>>(),
        ));
        for row in &self.rows {
            let cells = row.iter().zip(&self.columns).map(|(text, (_, align))| cell(text, *align));
            table.add_row(cells.collect::<Vec<_>>());
        }
        for column in table.column_iter_mut() {
            column.set_padding((0, GAP));
        }

        let colored_column = if colored { self.states } else { None };
        let states = colored_column.map(|column| (column, self.column_start(column)));
        let lines = table.lines().enumerate().map(|(at, line)| {
            let line = line.trim_end();
            match (states, at.checked_sub(1).and_then(|row| self.rows.get(row))) {
                (Some((column, column_start)), Some(row)) => {
                    colored_line(line, column_start, &row[column])
                }
                _ => line.to_owned(),
            }
        });
        lines.map(|line| format!("{line}\n")).collect()
    }

    /// The screen column at which a table column starts.
    fn column_start(&self, column: usize) -> usize {
        (0..column)
            .map(|at| {
                let cells = self.rows.iter().map(|row| width(&row[at]));
                cells.max().unwrap_or(0).max(width(self.columns[at].0)) + usize::from(GAP)
            })
            .sum()
    }

    fn truncate_last_column(&mut self) {
        let Some(last) = self.columns.len().checked_sub(1) else { return };
        let room = screen_width().saturating_sub(self.column_start(last)).max(8);
        for row in &mut self.rows {
            row[last] = truncate(&row[last], room);
        }
    }
}

/// Colors the state that begins at screen column `column_start`. Escapes are added after the layout, because inside a
/// cell they would count as width.
fn colored_line(line: &str, column_start: usize, state: &str) -> String {
    let mut before = 0;
    let begins = |(_, c): &(usize, char)| {
        let found = before >= column_start;
        before += c.width().unwrap_or(0);
        found
    };
    let Some((at, _)) = line.char_indices().find(begins) else { return line.to_owned() };
    match line[at..].strip_prefix(state) {
        Some(rest) => {
            format!("{}{}{rest}", &line[..at], color::paint(state, color::of_state(state)))
        }
        None => line.to_owned(),
    }
}

/// The number of screen columns that a text takes; wide characters take two.
pub(crate) fn width(text: &str) -> usize {
    text.width()
}

/// The width available for names on a screen of this width.
pub(crate) fn name_width(screen: usize) -> usize {
    (screen / NAME_PART).max(NAME_WIDTH_MIN)
}

/// Truncates a text to `room` screen columns and marks the cut with `…`.
pub(crate) fn truncate(text: &str, room: usize) -> String {
    let mut kept = String::with_capacity(text.len().min(room));
    let mut taken = 0;
    // The length that leaves space for `…`.
    let mut short = 0;
    for c in text.chars().map(printable_char) {
        taken += c.width().unwrap_or(0);
        if taken > room {
            kept.truncate(short);
            if room > 0 {
                kept.push('…');
            }
            return kept;
        }
        kept.push(c);
        if taken < room {
            short = kept.len();
        }
    }
    kept
}

/// Replaces control characters, so that text from others cannot manipulate the terminal.
pub(crate) fn printable(text: &str) -> String {
    text.chars().map(printable_char).collect()
}

fn printable_char(c: char) -> char {
    if c.is_control() { ' ' } else { c }
}

fn cell(text: &str, align: Align) -> Cell {
    Cell::new(text).set_alignment(match align {
        Align::Left => CellAlignment::Left,
        Align::Right => CellAlignment::Right,
    })
}

/// The width of the screen in characters.
pub(crate) fn screen_width() -> usize {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok();
    size.map(|size| usize::from(size.ws_col)).filter(|columns| *columns > 0).unwrap_or(WIDTH)
}

/// The height of the screen; `None` if stdout is not a terminal.
pub(crate) fn screen_height() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    Some(usize::from(size.ws_row)).filter(|lines| *lines > 0)
}

/// Whether a list has more than one owner.
pub(crate) fn are_several<'a>(mut owners: impl Iterator<Item = &'a String>) -> bool {
    let first = owners.next();
    owners.any(|owner| Some(owner) != first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_lines_fit() {
        let mut table =
            Table::new(&[("N", Align::Right), ("NAME", Align::Left), ("X", Align::Left)]);
        table.row(vec!["1".into(), "a".into(), "y".repeat(200)]);
        table.row(vec!["100".into(), "long".into(), "two\nlines".into()]);
        let text = table.render();
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines[0], "  N  NAME  X");
        assert_eq!(lines[2], "100  long  two lines");
        assert!(lines[1].starts_with("  1  a     yyy") && lines[1].ends_with("y…"), "{text}");
    }

    #[test]
    fn only_states_are_colored_and_columns_stay_aligned() {
        let table = || {
            let columns = [("N", Align::Right), ("STATE", Align::Left), ("X", Align::Left)];
            let mut table = Table::new(&columns).with_state_column(1);
            table.row(vec!["1".into(), "failed".into(), "failed".into()]);
            table.row(vec!["2".into(), "running".into(), "x".into()]);
            table
        };
        let colored = table().render_colored(true);
        assert!(colored.contains("1  \x1b[31mfailed\x1b[0m   failed\n"), "{colored:?}");
        let printable = table().render_colored(false);
        assert!(!printable.contains('\x1b'));
        let without = |text: &str| {
            ["\x1b[31m", "\x1b[36m", "\x1b[0m"]
                .iter()
                .fold(text.to_owned(), |text, escape| text.replace(escape, ""))
        };
        assert_eq!(without(&colored), printable);
    }

    #[test]
    fn wide_characters_take_two_columns() {
        assert_eq!(truncate("夜間の集計", 10), "夜間の集計");
        assert_eq!(truncate("夜間の集計", 9), "夜間の集…");
        assert_eq!(truncate("夜間の集計", 8), "夜間の…");
        assert_eq!((truncate("abc", 2), truncate("abc", 0)), ("a…".to_owned(), String::new()));
        let mut table =
            Table::new(&[("NAME", Align::Left), ("STATE", Align::Left), ("X", Align::Left)])
                .with_state_column(1);
        table.row(vec!["夜間".into(), "failed".into(), "集".repeat(99)]);
        table.row(vec!["night".into(), "failed".into(), "x".into()]);
        let text = table.render_colored(true);
        assert_eq!(text.matches("\x1b[31mfailed\x1b[0m").count(), 2, "{text}");
        let printable = text.replace("\x1b[31m", "").replace("\x1b[0m", "");
        assert!(printable.lines().all(|line| width(line) <= 80), "{printable}");
    }

    #[test]
    fn a_wide_screen_shows_more_of_a_name() {
        assert_eq!([40, 80, 100, 200].map(name_width), [16, 16, 20, 40]);
    }

    #[test]
    fn an_empty_table_has_a_heading() {
        assert_eq!(Table::new(&[("A", Align::Left), ("B", Align::Left)]).render(), "A  B\n");
    }
}
