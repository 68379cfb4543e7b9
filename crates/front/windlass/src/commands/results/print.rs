//! Prints results as a table, as CSV or as JSON, a few rows at a time.

use std::borrow::Cow;
use std::io::IsTerminal;

use json::ResultRow;
use json::sheet::{Row, STATE, Sheet, TOOK};
use serde_json::Value;

use crate::failure::Failure;
use crate::show::table::{printable, truncate, width};
use crate::show::{color, out};

/// How many rows are written at once.
const BATCH: usize = 1_000;
/// A table shortens wider values.
const WIDTH_MAX: usize = 60;

/// Unlike other tables, this one is never in memory as a whole.
pub(super) fn table(sheet: &Sheet) -> Result<(), Failure> {
    let columns = sheet.columns();
    let heading = columns.iter().map(|name| if name == TOOK { "took" } else { name });
    let heading = Vec::from_iter(heading.map(|name| fitted(name.into())));

    let mut widths = Vec::from_iter(heading.iter().map(|name| width(name)));
    for row in &sheet.rows {
        for (widest, cell) in widths.iter_mut().zip(table_cells(sheet, &columns, row)) {
            *widest = width(&cell).max(*widest);
        }
    }

    let is_colored = color::on_stdout();
    let line = |cells: &[Cow<'_, str>]| table_line(cells, &columns, &widths, is_colored);
    out::data(line(&heading))?;
    for rows in sheet.rows.chunks(BATCH) {
        let lines = rows.iter().map(|row| line(&table_cells(sheet, &columns, row)));
        out::data(String::from_iter(lines))?;
    }
    Ok(())
}

fn table_cells<'r>(sheet: &Sheet, columns: &[String], row: &'r Row) -> Vec<Cow<'r, str>> {
    let values = sheet.values(row).into_iter().zip(columns);
    let cells = values.map(|(value, name)| match row.took_ms {
        Some(ms) if name == TOOK => model::text::duration_ms(ms).into(),
        _ => fitted(value.unwrap_or("-".into())),
    });
    cells.collect()
}

/// A value as a table shows it. Most are short and plain, and need no copy.
fn fitted(value: Cow<'_, str>) -> Cow<'_, str> {
    let is_plain = value.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if is_plain && value.len() <= WIDTH_MAX { value } else { truncate(&value, WIDTH_MAX).into() }
}

/// Pads each cell but the last to the width of its column.
fn table_line(
    cells: &[Cow<'_, str>],
    columns: &[String],
    widths: &[usize],
    is_colored: bool,
) -> String {
    let mut line = String::with_capacity(widths.iter().map(|room| room + 2).sum());
    let mut gap = 0;
    for ((cell, room), name) in cells.iter().zip(widths).zip(columns) {
        line.extend(std::iter::repeat_n(' ', gap));
        if is_colored && name == STATE {
            line += &color::paint(cell, color::of_state(cell));
        } else {
            line += cell;
        }
        gap = room - width(cell) + 2;
    }
    line + "\n"
}

pub(super) fn csv(sheet: &Sheet) -> Result<(), Failure> {
    let is_shown = std::io::stdout().is_terminal();
    let cell = |value: Option<Cow<'_, str>>| {
        let value = value.unwrap_or_default();
        if is_shown { inert(&printable(&value)) } else { inert(&value) }
    };
    let write = |records: &mut dyn Iterator<Item = Vec<Option<Cow<'_, str>>>>| {
        let mut text = Vec::new();
        let mut writer = csv::Writer::from_writer(&mut text);
        for record in records {
            let written = writer.write_record(record.into_iter().map(cell));
            written.map_err(|error| Failure::new(format!("cannot write CSV: {error}")))?;
        }
        drop(writer);
        out::data(text)
    };
    write(&mut std::iter::once(
        sheet.columns().into_iter().map(|name| Some(name.into())).collect(),
    ))?;
    sheet
        .rows
        .chunks(BATCH)
        .try_for_each(|rows| write(&mut rows.iter().map(|row| sheet.values(row))))
}

/// The text with a `'` wherever a spreadsheet could begin a formula. Some split at semicolons and tabs as well.
fn inert(text: &str) -> String {
    if text.parse::<f64>().is_ok() {
        return text.to_owned();
    }
    let guarded = |part: &str| {
        let start = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        let is_formula = start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
        format!("{}{part}", if is_formula { "'" } else { "" })
    };
    text.split_inclusive([';', '\t', '\r', '\n']).map(guarded).collect()
}

/// A [`json::Results`], with a line for each row.
pub(super) fn json(rows: &[Row]) -> Result<(), Failure> {
    let value = |text: &Option<String>| {
        let parsed =
            |text: &String| serde_json::from_str(text).unwrap_or_else(|_| text.as_str().into());
        text.as_ref().map_or(Value::Null, parsed)
    };
    let line = |Row { id, state, took_ms, item, result, .. }: &Row| {
        let row = ResultRow {
            id: id.clone(),
            item: value(item),
            state: state.clone(),
            took_ms: *took_ms,
            result: value(result),
        };
        format!("\n  {}", serde_json::to_string(&row).expect("all keys are strings"))
    };
    out::data("{\"results\": [")?;
    for (at, rows) in rows.chunks(BATCH).enumerate() {
        let lines = Vec::from_iter(rows.iter().map(line)).join(",");
        out::data(if at == 0 { lines } else { format!(",{lines}") })?;
    }
    out::line("\n]}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_stay_numbers_and_no_text_is_a_formula() {
        for same in ["-1.5e-3", "+7", "-Infinity", "a=b", "x-1; y", ""] {
            assert_eq!(inert(same), same);
        }
        let guarded = ["=1+1", " @SUM(A1)", "-2+3", "-inf(1)", "a;=1", "\t+x"].map(inert);
        assert_eq!(guarded, ["'=1+1", "' @SUM(A1)", "'-2+3", "'-inf(1)", "a;'=1", "\t'+x"]);
    }
}
