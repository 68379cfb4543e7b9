//! Reads the table of `--each-row` as a list of items.

mod doubts;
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

/// The end of an error that a title may have caused.
const SKIP_TITLE: &str = "`--skip-lines N` skips a title above the names";
/// How many rows show whether the first has units.
const SAMPLE_ROWS: usize = 100;

/// What a first column without a name is called.
const INDEX: &str = "index";

/// A table with a heading.
#[derive(Debug, PartialEq)]
pub(super) struct Rows {
    /// The names of its columns.
    pub(super) fields: Vec<String>,
    /// A JSON array with an object for each row.
    pub(super) json: String,
    /// The number of its rows.
    pub(super) count: usize,
    /// What the first row looks like, unless that is the names of the columns.
    pub(super) odd_heading: Option<&'static str>,
    pub(super) odd_row: Option<OddRow>,
}

/// A row that hardly is data.
#[derive(Debug, PartialEq)]
pub(super) struct OddRow {
    /// Which it is, and what it looks like.
    pub(super) what: &'static str,
    /// The range of the other rows.
    pub(super) others: String,
}

impl Rows {
    /// Reads the table that begins after `skipped` lines.
    pub(super) fn read(
        path: &Path,
        separator: Option<u8>,
        skipped: usize,
    ) -> Result<Rows, Failure> {
        let (name, text) = read_text(path, TABLE_BYTES_MAX)?;
        let rows = Rows::parse(&text, separator, skipped);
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
    fn parse(text: &str, chosen: Option<u8>, skipped: usize) -> Result<Rows, String> {
        if text.contains('\0') {
            return Err("is not text; save the table as CSV".to_owned());
        }

        let declared = separator::declared(text);
        let (written, lines_before) = match declared {
            Some((_, rest)) if skipped == 0 => (rest, 1),
            _ => ((0..skipped).try_fold(text, |rest, _| after_line(rest)).unwrap_or(""), skipped),
        };
        let known = chosen.or(declared.map(|(separator, _)| separator));
        let separator = known.map_or_else(|| separator::choose(written), Ok)?;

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
        let mut count = 0;
        let mut last_row = None;
        for row in records {
            let row = row.map_err(|error| error.to_string())?;
            // Tables that were joined with `cat` repeat their names.
            if row.len() > 1 && row == heading {
                continue;
            }
            count += 1;
            json += &columns.object(&row, || line(&row))?;
            json.push(',');
            if json.len() > LIST_BYTES_MAX {
                return Err("has more than 512 MiB with the names in each row".to_owned());
            }
            last_row = Some(row);
        }
        if json.pop() == Some('[') {
            return Err("has no rows below the names of its columns".to_owned());
        }

        let sample = separator::records(text, separator).map_while(Result::ok).skip(1);
        let has_units = doubts::begins_with_units(&Vec::from_iter(sample.take(SAMPLE_ROWS)));
        let has_total = count > 1 && last_row.as_ref().is_some_and(doubts::is_total);
        let others = format!("{}-{}", 1 + usize::from(has_units), count - usize::from(has_total));
        let what = match (has_units, has_total) {
            (true, true) => Some("the rows begin with units, and end with a total"),
            (true, false) => Some("the row below the names looks like units"),
            (false, true) => Some("the last row looks like a total"),
            (false, false) => None,
        };

        Ok(Rows {
            fields: columns.names.into_iter().filter(|name| !name.is_empty()).collect(),
            json: json + "]",
            count,
            odd_heading: doubts::heading(&heading, text, separator),
            odd_row: what.map(|what| OddRow { what, others }),
        })
    }
}

/// What follows the first line of a text, if that has an end.
fn after_line(text: &str) -> Option<&str> {
    let end = &text[text.find(['\r', '\n'])?..];
    end.strip_prefix("\r\n").or(end.get(1..))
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
                "has {found} values in line {line}, but {needed} in its first row, which must name the columns{advice}; `--separator` says what splits them, and {SKIP_TITLE}"
            ));
        }
        let cells = names.iter().map(String::as_str).zip(row);
        if let Some(at) = cells.clone().position(|cell| cell.0.is_empty() && !cell.1.is_empty()) {
            return Err(format!(
                "has no name for column {} in its first row; add one, or {SKIP_TITLE}",
                at + 1
            ));
        }
        Ok(sweep::object(cells.filter(|(name, _)| !name.is_empty())))
    }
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

    fn parse(text: &str) -> Result<Rows, String> {
        Rows::parse(text, None, 0)
    }

    #[test]
    fn tables_are_read_as_spreadsheets_write_them() {
        let json = r#"[{"a":"1","b":"x y"},{"a":"2","b":""}]"#.to_owned();
        let fields = vec!["a".into(), "b".into()];
        let expected = Ok(Rows { fields, json, count: 2, odd_heading: None, odd_row: None });
        for text in [
            "a,b\n1,x y\n2,",
            "\r\na;b;\r\n1;\"x y\";\r\n;;\r\n2;;\r\n",
            "a\tb\r1\tx y\r2\t\r",
            "sep=|\r\na|b\r\n1|x y\r\n2|\r\n",
            "a,b\n1,x y\na,b\n2,",
            "a, b\n1, x y\n2, \n\n",
            "\"a\", \"b\"\n1, \"x y\" \n2, \n",
        ] {
            assert_eq!(parse(text), expected, "{text:?}");
        }
        let quoted = parse("\"a,b\";c\n\" 1\n\"\"\";2,5\n").unwrap();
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
            assert_eq!(Rows::parse(text, chosen, 0).map(|rows| rows.json).as_deref(), Ok(json));
        }
    }

    #[test]
    fn a_first_column_without_a_name_is_the_index() {
        let json = |text| parse(text).unwrap().json;
        assert_eq!(json(",b\n,2\n"), r#"[{"b":"2"}]"#, "an empty column is none");
        assert_eq!(json(",b\n0,2\n"), r#"[{"index":"0","b":"2"}]"#);
        assert_eq!(json("\"\",\"Index\"\n\"1\",2\n"), r#"[{"index_":"1","Index":"2"}]"#);
    }

    #[test]
    fn a_first_row_that_hardly_names_the_columns_is_noticed() {
        let is_odd = |text| parse(text).unwrap().odd_heading.is_some();
        let odd =
            ["1,2\n3,4", "# x, y\na,b", "On:,May\n,\na,b\n1,2", "T\n\"\"\na\n1", "```\na\n```"];
        assert_eq!(odd.map(is_odd), [true; 5]);
        assert_eq!(["id,2025\n1,2", "#id,b\n1,2", "a,b\n\n1,2\n\n3,4"].map(is_odd), [false; 3]);
    }

    #[test]
    fn units_and_totals_are_noticed() {
        let others = |text| parse(text).unwrap().odd_row.map(|odd| odd.others).unwrap_or_default();
        assert_eq!(others("a,b\nx,1\nTotal,1\n"), "1-1");
        assert_eq!(others("a,b\n,m/s\nx,1\ny,2.5\n"), "2-3");
        assert_eq!(others("a,b\nTotal,1\nx,1\n"), "");
        assert_eq!(others("a,b\nbase,none\nx,1\ny,2\n"), "");
    }

    #[test]
    fn a_title_is_refused_until_it_is_skipped() {
        for separator in [",", ";", "\t", "|"] {
            let table = "a;b\r\n1;2\r\n".replace(';', separator);
            let chosen = Some(separator.as_bytes()[0]);
            for title in ["Report\r\n", "Report\n\n", "Of May, or so\nby\nus\n\n", "A\nB\nC\nD\n"] {
                let text = format!("{title}{table}");
                for chosen in [None, chosen] {
                    let problem = Rows::parse(&text, chosen, 0).unwrap_err();
                    assert!(
                        problem.contains("`--skip-lines N` skips a title"),
                        "{text:?}: {problem}"
                    );
                }
                let skipped = Rows::parse(&text, chosen, title.lines().count());
                assert_eq!(skipped.unwrap().json, r#"[{"a":"1","b":"2"}]"#);
            }
        }
    }

    #[test]
    fn one_column_may_have_separators_in_its_values() {
        let json = parse("query\nVACUUM a;\nVACUUM b;\n").unwrap().json;
        assert_eq!(json, r#"[{"query":"VACUUM a;"},{"query":"VACUUM b;"}]"#);
        assert!(parse("line\ncd a; make\n").unwrap_err().contains("`--separator ,`"));
        assert!(parse("a|b\n1|2\n").unwrap_err().contains("`--separator '|'`"));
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
            let problem = parse(text).unwrap_err();
            assert!(problem.starts_with(expected), "{text:?}: {problem}");
        }
    }
}
