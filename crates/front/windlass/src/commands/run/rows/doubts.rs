//! Finds first rows that hardly name the columns, and other rows that hardly are data.

use csv::StringRecord;

/// What a spreadsheet puts before the sums below a table, in lower case.
const TOTALS: [&str; 3] = ["total", "totals", "grand total"];

/// What the first row looks like, unless that is the names of the columns.
pub(super) fn heading(heading: &StringRecord, text: &str, separator: u8) -> Option<&'static str> {
    let is_blank =
        |line: &str| line.bytes().all(|byte| byte == separator || b"\" ".contains(&byte));
    let mut lines = text.lines().skip_while(|line| is_blank(line));
    let first = lines.next()?.trim();
    let stands_apart = lines.next().is_some_and(is_blank)
        && lines.skip_while(|line| is_blank(line)).take(2).filter(|line| !is_blank(line)).count()
            == 2;

    if heading.iter().all(|name| name.parse().is_ok_and(f64::is_finite)) {
        Some("values")
    } else if first.starts_with("# ") {
        Some("a comment")
    } else if first.starts_with("```") {
        Some("a fence of Markdown")
    } else if stands_apart {
        Some("a title")
    } else {
        None
    }
}

/// Whether the first of these rows has nothing but words, and those only above numbers.
pub(super) fn begins_with_units(rows: &[StringRecord]) -> bool {
    let [first, below @ ..] = rows else { return false };
    let has_digit = |cell: &str| cell.contains(|c: char| c.is_ascii_digit());
    let is_number = |cell: &str| has_digit(cell) && !cell.contains(char::is_alphabetic);
    let is_unit = |(at, cell): (usize, &str)| {
        let mut values = below.iter().filter_map(|row| row.get(at));
        cell.is_empty() || (!is_number(cell) && values.all(is_number))
    };
    first.len() > 1 && below.len() > 1 && first.iter().enumerate().all(is_unit)
}

/// Whether a row begins like the sums that a spreadsheet puts below a table.
pub(super) fn is_total(row: &StringRecord) -> bool {
    row.len() > 1 && TOTALS.iter().any(|word| row[0].trim().eq_ignore_ascii_case(word))
}
