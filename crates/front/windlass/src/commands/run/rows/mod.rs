//! Reads the table of `--each-row` as a list of items.

mod quotes;
pub(super) mod separator;

use std::path::Path;

use csv::StringRecord;
use model::job::limits::ELEMENTS_MAX;
use model::job::sweep;

use crate::failure::Failure;
use crate::job_file::read_text;

/// The maximum size of a table, and of the list that it becomes.
const TABLE_BYTES_MAX: usize = 64 << 20;
const LIST_BYTES_MAX: usize = 512 << 20;

/// What a first column without a name is called.
const INDEX: &str = "index";

/// A table with a heading.
#[derive(Debug, PartialEq)]
pub(super) struct Rows {
    /// The names of its columns.
    pub(super) fields: Vec<String>,
    /// A JSON array with an object for each row.
    pub(super) json: String,
    /// A warning that it may have been meant otherwise.
    pub(super) doubt: Option<String>,
}

impl Rows {
    pub(super) fn read(path: &Path, separator: Option<u8>) -> Result<Rows, Failure> {
        let (name, text) = read_text(path, TABLE_BYTES_MAX)?;
        let rows = Rows::parse(&text, separator);
        rows.map_err(|problem| Failure::usage(format!("`{name}` {problem}")))
    }

    /// Fails unless each of these names exactly one column.
    pub(super) fn check_fields(&self, chosen: &[String]) -> Result<(), Failure> {
        chosen.iter().try_for_each(|name| {
            match self.fields.iter().filter(|own| *own == name).count() {
                1 => Ok(()),
                count => {
                    let names = model::text::abridged(&self.fields.join(", "));
                    let failure = Failure::usage(format!(
                        "--fields: the table has {count} columns called `{name}`"
                    ));
                    Err(failure.hint(format!("its columns are {names}")))
                }
            }
        })
    }

    /// Parses a table. An error is worded to follow the name of the file.
    fn parse(text: &str, chosen: Option<u8>) -> Result<Rows, String> {
        if text.contains('\0') {
            return Err("is not text; save the table as CSV".to_owned());
        }

        let declared = separator::declared(text);
        let (written, lines_before) = declared.map_or((text, 0), |(_, rest)| (rest, 1));
        let known = chosen.or(declared.map(|(separator, _)| separator));
        let (separator, separator_doubt) = match known {
            Some(separator) => (separator, None),
            None => separator::choose(written)?,
        };

        // Spaces belong to a value, unless the heading shows that they only align the columns.
        let first = separator::records(written, separator).map_while(Result::ok).next();
        let is_padded = first.is_some_and(|names| names.iter().any(|name| name != name.trim()));
        let text = &*quotes::tidy(written, separator, is_padded).map_err(|(at, what)| {
            let line = written[..at].matches('\n').count() + 1 + lines_before;
            format!("has a quote in line {line} {what}; put the whole value in quotes, and write each quote within it twice")
        })?;
        if has_too_many_rows(text, separator) {
            return Err("has more than 10,000,000 rows; split it into several runs".to_owned());
        }

        let line =
            |row: &StringRecord| row.position().map_or(0, |at| line_at(text, at)) + lines_before;
        let mut records = separator::records(text, separator);
        let heading = records.next().ok_or("is empty; its first row must name the columns")?;
        let heading = heading.map_err(|error| error.to_string())?;
        let mut rows = separator::records(text, separator).map_while(Result::ok).skip(1);
        let columns = Columns::of(&heading, || rows.any(|row| !row[0].is_empty()));

        let mut json = String::from("[");
        let mut doubt = separator_doubt.or_else(|| doubt(&heading, text));
        let mut last_row = None;
        for row in records {
            let row = row.map_err(|error| error.to_string())?;
            if doubt.is_none() && row.len() > 1 && row == heading {
                doubt = Some(format!(
                    "line {} repeats the names of the columns, and runs as a row",
                    line(&row)
                ));
            }
            json += &columns.object(&row, || line(&row))?;
            json.push(',');
            if json.len() > LIST_BYTES_MAX {
                return Err("has more than 512 MiB with the names in each row".to_owned());
            }
            last_row = Some(row);
        }
        if doubt.is_none() && last_row.as_ref().is_some_and(is_total) {
            doubt = Some("the last row looks like a total, and runs like the others".to_owned());
        }
        if json.pop() == Some('[') {
            return Err("has no rows below the names of its columns".to_owned());
        }

        let fields = columns.names.into_iter().filter(|name| !name.is_empty());
        Ok(Rows { fields: fields.collect(), json: json + "]", doubt })
    }
}

/// What the first row says.
struct Columns {
    /// Empty for a column without a name, which must have no values.
    names: Vec<String>,
    /// How many values each row must have.
    needed: usize,
}

impl Columns {
    fn of(heading: &StringRecord, first_has_values: impl FnOnce() -> bool) -> Columns {
        let mut names = Vec::from_iter(heading.iter().map(|name| name.trim().to_owned()));
        // pandas and R write the labels of the rows first.
        if names.len() > 1 && names[0].is_empty() && !names[1].is_empty() && first_has_values() {
            let mut name = INDEX.to_owned();
            while names.iter().any(|other| other.eq_ignore_ascii_case(&name)) {
                name.push('_');
            }
            names[0] = name;
        }
        Columns { names, needed: separator::filled(heading) }
    }

    /// A row as JSON.
    fn object(&self, row: &StringRecord, line: impl Fn() -> usize) -> Result<String, String> {
        let Columns { names, needed } = self;
        if row.len() < *needed || separator::filled(row) > names.len() {
            let found = row.len();
            let line = line();
            let is_of_r = line == 2 && found == needed + 1;
            let advice =
                if is_of_r { "; R's `write.table` does that with `col.names = NA`" } else { "" };
            return Err(format!(
                "has {found} values in line {line}, but {needed} in its first row, which must name the columns{advice}"
            ));
        }
        let cells = names.iter().map(String::as_str).zip(row);
        if let Some(at) = cells.clone().position(|cell| cell.0.is_empty() && !cell.1.is_empty()) {
            return Err(format!(
                "has no name for column {} in its first row; add one, or remove a title above the names",
                at + 1
            ));
        }
        Ok(sweep::object(cells.filter(|(name, _)| !name.is_empty())))
    }
}

/// A warning about a first row that hardly names the columns.
fn doubt(heading: &StringRecord, text: &str) -> Option<String> {
    let mut lines = text.trim_start().lines().map(str::trim);
    let first = lines.next()?;
    let stands_apart =
        lines.next() == Some("") && lines.take(2).filter(|line| !line.is_empty()).count() == 2;

    if heading.len() == 1 && heading[0].contains([',', ';', '\t', '|']) {
        return Some(
            "the table has one column; `--separator` names what splits it into more".to_owned(),
        );
    }

    let looks_like = if heading.iter().all(|name| name.parse().is_ok_and(f64::is_finite)) {
        "values"
    } else if first.starts_with("# ") {
        "a comment"
    } else if first.starts_with("```") {
        "a fence of Markdown"
    } else if stands_apart {
        "a title"
    } else {
        return None;
    };
    Some(format!("the first row is used as the column names, but looks like {looks_like}"))
}

/// Whether a row begins like the sums that a spreadsheet puts below a table.
fn is_total(row: &StringRecord) -> bool {
    row.len() > 1 && ["Total", "TOTAL", "Grand Total"].contains(&row[0].trim())
}

/// Lines are quicker to count than rows, of which there are never more.
fn has_too_many_rows(text: &str, separator: u8) -> bool {
    let most = ELEMENTS_MAX as usize + 1;
    text.split(['\r', '\n']).filter(|line| !line.is_empty()).nth(most).is_some()
        && separator::records(text, separator).nth(most).is_some()
}

/// The line in which a row begins. Its position is before any empty lines.
fn line_at(text: &str, position: &csv::Position) -> usize {
    let rest = text[position.byte() as usize..].trim_start_matches(['\r', '\n']);
    text[..text.len() - rest.len()].matches('\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_read_as_spreadsheets_write_them() {
        let json = r#"[{"a":"1","b":"x y"},{"a":"2","b":""}]"#.to_owned();
        let expected = Ok(Rows { fields: vec!["a".into(), "b".into()], json, doubt: None });
        for text in [
            "a,b\n1,x y\n2,",
            "\r\na;b;\r\n1;\"x y\";\r\n;;\r\n2;;\r\n",
            "a\tb\r1\tx y\r2\t\r",
            "sep=|\r\na|b\r\n1|x y\r\n2|\r\n",
            "a, b\n1, x y\n2, \n\n",
            "\"a\", \"b\"\n1, \"x y\" \n2, \n",
        ] {
            assert_eq!(Rows::parse(text, None), expected, "{text:?}");
        }
        let quoted = Rows::parse("\"a,b\";c\n\" 1\n\"\"\";2,5\n", None).unwrap();
        assert_eq!(quoted.json, r#"[{"a,b":" 1\n\"","c":"2,5"}]"#);
    }

    #[test]
    fn all_of_the_first_rows_choose_the_separator() {
        for (text, chosen, json) in [
            ("n;a, b, c\n1;2\n", None, r#"[{"n":"1","a, b, c":"2"}]"#),
            ("n;m, g\nA;1,5\nB;2\n", None, r#"[{"n":"A","m, g":"1,5"},{"n":"B","m, g":"2"}]"#),
            ("n;m, g\nA;1,5\n", Some(b';'), r#"[{"n":"A","m, g":"1,5"}]"#),
            ("a, b\n 1, \" \"\n", None, r#"[{"a":"1","b":" "}]"#),
            ("c\na;b\n", Some(b','), r#"[{"c":"a;b"}]"#),
            ("n,tags\n1,a;b\n2,c;d\n", None, r#"[{"n":"1","tags":"a;b"},{"n":"2","tags":"c;d"}]"#),
            ("a,b\n1, \"x, \"\"y\"\"\"\n", None, r#"[{"a":"1","b":"x, \"y\""}]"#),
            ("a,b\n\"1, \"\"\", \"x\" y\n", None, r#"[{"a":"1, \"","b":" \"x\" y"}]"#),
        ] {
            assert_eq!(Rows::parse(text, chosen).map(|rows| rows.json).as_deref(), Ok(json));
        }
    }

    #[test]
    fn a_first_column_without_a_name_is_the_index() {
        let json = |text| Rows::parse(text, None).unwrap().json;
        assert_eq!(json(",b\n,2\n"), r#"[{"b":"2"}]"#, "an empty column is none");
        assert_eq!(json(",b\n0,2\n"), r#"[{"index":"0","b":"2"}]"#);
        assert_eq!(json("\"\",\"Index\"\n\"1\",2\n"), r#"[{"index_":"1","Index":"2"}]"#);
    }

    #[test]
    fn a_first_row_that_hardly_names_the_columns_gets_a_warning() {
        let warns = |text| Rows::parse(text, None).unwrap().doubt.is_some();
        let odd = ["1,2\n3,4", "# x, y\na,b", "On:,May\n\na,b\n1,2", "a|b\n1|2", "a,b\n1,2\na,b"];
        assert_eq!(odd.map(warns), [true; 5]);
        assert_eq!(["id,2025\n1,2", "#id,b\n1,2", "a,b\n\n1,2\n\n3,4"].map(warns), [false; 3]);
    }

    #[test]
    fn a_total_and_a_fence_of_markdown_get_a_warning() {
        let warning = |text| Rows::parse(text, None).unwrap().doubt.unwrap_or_default();
        assert!(warning("a,b\nx,1\nTotal,1\n").contains("a total"));
        assert!(warning("```csv\na\nx\n```\n").contains("Markdown"));
        assert_eq!(warning("a,b\nTotal,1\nx,1\n"), "");
    }

    #[test]
    fn one_column_with_separators_in_its_values_gets_a_warning() {
        let queries = "query\nVACUUM a;\nVACUUM b;\n";
        let json = Rows::parse(queries, None).unwrap().json;
        assert_eq!(json, r#"[{"query":"VACUUM a;"},{"query":"VACUUM b;"}]"#);
        assert_eq!(Rows::parse(queries, Some(b',')).unwrap().doubt, None);

        for (text, expected) in [
            (queries, "one column, with semicolons"),
            ("Report\n\na;b\n1;2\n", "remove a title"),
            ("Report\nof May\na\tb\n1\t2\n", "one column, with tabs"),
        ] {
            let warning = Rows::parse(text, None).unwrap().doubt.unwrap();
            assert!(warning.contains(expected), "{text:?}: {warning}");
        }
    }

    #[test]
    fn no_value_is_lost_without_a_word() {
        for (text, expected) in [
            ("", "is empty"),
            ("a,b\n", "has no rows"),
            ("a,b\n1,2\n\n3\n", "has 1 values in line 4, but 2"),
            ("sep=,\r\na,b\r\n1,2,3\r\n", "has 3 values in line 3, but 2"),
            ("Report,,\na,b,c\n", "has no name for column 2"),
            ("sample;mass, g\nA;1,5\n", "can be split at its semicolons or at its commas"),
            ("a,b\n1,\"x\n2,y\n3,\"z z\"\n", "has a quote in line 2 whose value continues"),
            ("a\tb\n1\t\"x\" or y\n", "has a quote in line 2 whose value continues"),
            ("Report\n\na,b\n1,2\n", "has commas in its rows, but none in the first"),
            ("a,b\n1,\"x\n2,y\n", "has a quote in line 2"),
        ] {
            let problem = Rows::parse(text, None).unwrap_err();
            assert!(problem.starts_with(expected), "{text:?}: {problem}");
        }
    }
}
