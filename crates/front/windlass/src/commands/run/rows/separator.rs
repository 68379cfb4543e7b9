//! Finds what stands between the values of a table.

use csv::StringRecord;

use super::{SKIP_TITLE, quotes};

/// The separators that are tried if none is given.
const USUAL: [Separator; 3] = [
    Separator { byte: b'\t', plural: "tabs", flag_value: "tab" },
    Separator { byte: b';', plural: "semicolons", flag_value: "';'" },
    Separator { byte: b',', plural: "commas", flag_value: "," },
];
/// One that is only used if it is given, since commands have it too.
const BAR: Separator = Separator { byte: b'|', plural: "bars", flag_value: "'|'" };
/// How many rows decide.
const ROWS_MAX: usize = 100;

#[derive(Clone, Copy)]
struct Separator {
    byte: u8,
    /// Its name in messages.
    plural: &'static str,
    /// The value of `--separator` that chooses it, quoted for a shell.
    flag_value: &'static str,
}

/// The value of `--separator`.
pub(in super::super) fn parse(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | br"\t" => Ok(b'\t'),
        &[one] if !b"\"\r\n".contains(&one) => Ok(one),
        _ => Err("expected one ASCII character other than a quote, or `tab`".to_owned()),
    }
}

/// The separator that Excel names in a first line such as `sep=;`, and the rest.
pub(super) fn declared(text: &str) -> Option<(u8, &str)> {
    let (first, rest) = text.split_once('\n')?;
    match first.trim_end_matches('\r').strip_prefix("sep=")?.as_bytes() {
        &[separator] => Some((separator, rest)),
        _ => None,
    }
}

/// The rows that are not empty.
pub(super) fn records(
    text: &str,
    separator: u8,
) -> impl Iterator<Item = csv::Result<StringRecord>> {
    let mut reader = csv::ReaderBuilder::new();
    reader.delimiter(separator).has_headers(false).flexible(true);
    let has_value = |row: &StringRecord| row.iter().any(|cell| !cell.trim().is_empty());
    reader
        .from_reader(text.as_bytes())
        .into_records()
        .filter(move |row| row.as_ref().map_or(true, has_value))
}

/// The number of cells up to the last that has a value.
pub(super) fn filled(row: &StringRecord) -> usize {
    (0..row.len()).rfind(|at| !row[*at].trim().is_empty()).map_or(0, |last| last + 1)
}

/// How the first rows look with one separator.
struct Reading {
    separator: Separator,
    columns: usize,
    /// There are several columns, and each row has a value for each.
    fits: bool,
    /// Most of the rows below the first have several values, or the last two have equally many.
    splits_rows: bool,
}

impl Reading {
    fn of(text: &str, separator: Separator) -> Reading {
        let text = quotes::tidy(text, separator.byte, false).unwrap_or(text.into());
        let rows =
            Vec::from_iter(records(&text, separator.byte).map_while(Result::ok).take(ROWS_MAX));

        let (columns, needed) = rows.first().map_or((0, 0), |first| (first.len(), filled(first)));
        let below = || rows.iter().skip(1);
        // A semicolon at the end, as in SQL, splits nothing.
        let width =
            |row: &StringRecord| if separator.byte == b',' { row.len() } else { filled(row) };
        let ends_as_table =
            matches!(&rows[..], [_, .., one, other] if width(one) > 1 && one.len() == other.len());
        Reading {
            separator,
            columns,
            fits: columns > 1 && below().all(|row| row.len() >= needed && filled(row) <= columns),
            splits_rows: ends_as_table
                || 2 * below().filter(|row| width(row) > 1).count() > below().count(),
        }
    }
}

/// The one separator with which the first rows are a table. An error is
/// worded to follow the name of the file.
pub(super) fn choose(text: &str) -> Result<u8, String> {
    let readings = USUAL.map(|usual| Reading::of(text, usual));
    let mut fitting = readings.iter().filter(|one| one.fits).map(|one| one.separator);
    match (fitting.next(), fitting.next()) {
        (Some(only), None) => return Ok(only.byte),
        (Some(one), Some(other)) => {
            return Err(format!(
                "can be split at its {} or at its {}; choose with `--separator {}` or `--separator {}`",
                one.plural, other.plural, one.flag_value, other.flag_value
            ));
        }
        _ => {}
    }

    // Reading it shows which row is wrong.
    if let Some(widest) =
        readings.iter().max_by_key(|one| one.columns).filter(|one| one.columns > 1)
    {
        return Ok(widest.separator.byte);
    }

    let with_bars = Reading::of(text, BAR);
    if with_bars.columns > 1 {
        return Err("has bars in its first row; `--separator '|'` splits it there, and `--separator ,` reads one column".to_owned());
    }
    let Some(reading) = readings.iter().chain([&with_bars]).find(|one| one.splits_rows) else {
        return Ok(b',');
    };
    let absent = if reading.separator.byte == b',' { "tab" } else { "," };
    Err(format!(
        "has {} in its rows, but none in the first, which must name the columns; {SKIP_TITLE}, and `--separator {absent}` reads one column",
        reading.separator.plural
    ))
}
