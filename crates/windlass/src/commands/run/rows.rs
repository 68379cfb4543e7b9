//! Reads the table of `--each-row` as a list of items.

use std::path::Path;

use model::job::sweep;

use crate::failure::Failure;
use crate::job_file::read_text;

/// The maximum size of a table, and of the list that it becomes.
const TABLE_BYTES_MAX: usize = 64 << 20;
const LIST_BYTES_MAX: usize = 512 << 20;

/// A table with a heading.
#[derive(Debug, PartialEq)]
pub(super) struct Rows {
    /// The names of its columns.
    pub(super) fields: Vec<String>,
    /// A JSON array with an object for each row.
    pub(super) json: String,
}

impl Rows {
    pub(super) fn read(path: &Path) -> Result<Rows, Failure> {
        let (name, text) = read_text(path, TABLE_BYTES_MAX)?;
        Rows::parse(&text).map_err(|problem| Failure::usage(format!("`{name}` {problem}")))
    }

    /// The error continues the name of the file.
    fn parse(text: &str) -> Result<Rows, String> {
        if text.contains('\0') {
            return Err("is not text; save the table as CSV".to_owned());
        }
        let (text, separator, lines_before) = separated(text);
        let mut reader = csv::ReaderBuilder::new();
        reader.delimiter(separator).has_headers(false).flexible(true);
        let records = reader.from_reader(text.as_bytes()).into_records();
        let records = records.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;
        if let Some(last) = records.last().and_then(csv::StringRecord::position) {
            // The library lets a quote that is never closed take all remaining rows.
            let rest = &text[last.byte() as usize..];
            if rest.trim().contains(['\n', '\r']) && rest.matches('"').count() % 2 == 1 {
                let line = line_at(text, last) + lines_before;
                return Err(format!("has a quote in line {line} that is never closed"));
            }
        }
        let mut records =
            records.iter().filter(|row| row.iter().any(|cell| !cell.trim().is_empty()));
        let heading = records.next().ok_or("is empty; its first row must name the columns")?;
        // Spaces belong to a value, unless the heading shows that they are only for the eye.
        let is_padded = heading.iter().any(|name| name != name.trim());
        let names = Vec::from_iter(heading.iter().map(str::trim));
        let needed = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let mut json = String::from("[");
        for row in records {
            let line = || row.position().map_or(0, |at| line_at(text, at)) + lines_before;
            if row.len() < needed || row.iter().skip(names.len()).any(|cell| !cell.is_empty()) {
                let (found, line) = (row.len(), line());
                return Err(format!(
                    "has {found} values in line {line}, but {needed} in its first row, which must name the columns"
                ));
            }
            let cells = row.iter().map(|cell| if is_padded { cell.trim() } else { cell });
            let cells = names.iter().copied().zip(cells);
            if let Some(at) = cells.clone().position(|cell| cell.0.is_empty() && !cell.1.is_empty())
            {
                return Err(format!(
                    "has no name for column {} in its first row; add one, or remove a title above the names",
                    at + 1
                ));
            }
            json += &sweep::object(cells.filter(|(name, _)| !name.is_empty()));
            json.push(',');
            if json.len() > LIST_BYTES_MAX {
                return Err("has more than 512 MiB with the names in each row".to_owned());
            }
        }
        if json.pop() == Some('[') {
            return Err("has no rows below the names of its columns".to_owned());
        }
        let fields = names.into_iter().filter(|name| !name.is_empty()).map(str::to_owned);
        Ok(Rows { fields: fields.collect(), json: json + "]" })
    }
}

/// The line in which a row begins. Its position is before any empty lines.
fn line_at(text: &str, position: &csv::Position) -> usize {
    let rest = text[position.byte() as usize..].trim_start_matches(['\r', '\n']);
    text[..text.len() - rest.len()].matches('\n').count() + 1
}

/// The table, what is between its values, and the number of lines before it. Excel may say that in a line `sep=;`.
fn separated(text: &str) -> (&str, u8, usize) {
    if let Some((first, rest)) = text.split_once('\n')
        && let Some(&[separator]) =
            first.trim_end_matches('\r').strip_prefix("sep=").map(str::as_bytes)
    {
        return (rest, separator, 1);
    }
    let heading =
        text.trim_start_matches(['\r', '\n']).split(['\r', '\n']).next().unwrap_or_default();
    let unquoted = String::from_iter(heading.split('"').step_by(2));
    let count = |separator: &u8| unquoted.bytes().filter(|byte| byte == separator).count();
    (text, [b'\t', b';', b','].into_iter().max_by_key(count).unwrap_or(b','), 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_read_as_spreadsheets_write_them() {
        let json = r#"[{"a":"1","b":"x y"},{"a":"2","b":""}]"#.to_owned();
        let expected = Ok(Rows { fields: vec!["a".into(), "b".into()], json });
        for text in [
            "a,b\n1,x y\n2,",
            "\r\na;b;\r\n1;\"x y\";\r\n;;\r\n2;;\r\n",
            "a\tb\r1\tx y\r2\t\r",
            "sep=|\r\na|b\r\n1|x y\r\n2|\r\n",
            "a, b\n1, x y\n2, \n\n",
        ] {
            assert_eq!(Rows::parse(text), expected, "{text:?}");
        }
        let quoted = Rows::parse("\"a,b\";c\n\" 1\n\"\"\";2,5\n").unwrap();
        assert_eq!(quoted.json, r#"[{"a,b":" 1\n\"","c":"2,5"}]"#);
    }

    #[test]
    fn no_value_is_lost_without_a_word() {
        for (text, expected) in [
            ("", "is empty"),
            ("a,b\n", "has no rows"),
            ("a,b\n1,2\n\n3\n", "has 1 values in line 4, but 2"),
            ("sep=,\r\na,b\r\n1,2,3\r\n", "has 3 values in line 3, but 2"),
            (",b\n0,2\n", "has no name for column 1"),
            ("a,b\n1,\"x\n2,y\n", "has a quote in line 2"),
        ] {
            let problem = Rows::parse(text).unwrap_err();
            assert!(problem.starts_with(expected), "{text:?}: {problem}");
        }
    }
}
