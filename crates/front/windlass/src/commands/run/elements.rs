//! The flags of `run` that make many elements of one command.

use std::cell::OnceCell;
use std::ffi::OsString;
use std::fs::Metadata;
use std::path::{Path, PathBuf};

use model::job::sweep::Sweep;
use model::job::{ArraySpec, Indices, is_simple_name};
use model::{Items, ItemsKind, TaskSpec, Upload};

use super::each_file;
use super::items::{self, Source};
use super::rows::{OddRow, Rows, separator};
use crate::failure::Failure;

/// The largest list that is read a second time.
const SMALL_LIST_BYTES_MAX: u64 = 1 << 20;

#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("list").conflicts_with("matrix"))]
pub(super) struct ElementArgs {
    /// Run an array, with one element per index: `1-100`, `1,3,5-7`
    ///
    /// `0-98:2` has a step of 2, and `1-100%8` runs at most 8 elements at once.
    #[arg(long, value_name = "INDICES", value_parser = Indices::parse)]
    array: Option<Indices>,
    /// Run each combination of values, with `{NAME}` replaced
    ///
    /// Repeat the flag for each name. A value is also in the variable WINDLASS_ITEM_NAME; see `windlass help sweeps`.
    #[arg(long, value_name = "NAME=A,B", value_parser = matrix, conflicts_with = "array")]
    matrix: Vec<(String, Vec<String>)>,
    /// Run one element per file, and send it that file
    ///
    /// FILES are names, or patterns such as `'*.wav'`. In the command, `--upload` and `--get`, `{}` stands for the file, `{.}` for that without its extension, `{/}` for
    /// its last name, and `{/.}` for that without its extension. The files of `--get` arrive where a local loop would
    /// have put them. `**` matches any number of directories.
    #[arg(long, value_name = "FILES", group = "list", num_args = 1..)]
    #[arg(conflicts_with_all = ["fields", "null", "separator", "skip_lines"])]
    each_file: Vec<OsString>,
    /// Run one element per line of FILE (`-`: stdin)
    ///
    /// The line is in the variable WINDLASS_ITEM. It also replaces `{}`, and its parts `{.}`, `{/}` and `{/.}`, as with `--each-file`.
    #[arg(long, value_name = "FILE", group = "list")]
    each_line: Option<PathBuf>,
    /// Run one element per row of a CSV file, with `{COLUMN}` replaced
    ///
    /// The first row names the columns. Commas, semicolons or tabs separate them.
    #[arg(long, value_name = "FILE", group = "list", hide_short_help = true)]
    each_row: Option<PathBuf>,
    /// Column separator for `--each-row`: a character, or `tab`
    ///
    /// It is only needed if the first rows are ambiguous, or for a separator other than a comma, a semicolon or a tab.
    #[arg(long, value_name = "CHARACTER", value_parser = separator::parse)]
    #[arg(requires = "each_row", conflicts_with_all = ["each_line", "each_item"], hide_short_help = true)]
    separator: Option<u8>,
    /// Skip the first N lines of `--each-row`, such as a title
    ///
    /// `0` confirms that the first line names the columns, whatever it looks like.
    #[arg(long, value_name = "N", requires = "each_row", hide_short_help = true)]
    #[arg(conflicts_with_all = ["each_line", "each_item"])]
    skip_lines: Option<usize>,
    /// Run one element per item of the JSON array in FILE (`-`: stdin)
    #[arg(long, value_name = "FILE", group = "list", hide_short_help = true)]
    each_item: Option<PathBuf>,
    /// Items are JSON objects with these fields, and `{FIELD}` is replaced
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "list")]
    #[arg(conflicts_with = "null", hide_short_help = true)]
    fields: Vec<String>,
    /// Items of `--each-line` end with a NUL byte, as from `find -print0`
    ///
    /// They may contain all other bytes, such as newlines and names of files that are not UTF-8.
    #[arg(short = '0', long, requires = "each_line", hide_short_help = true)]
    #[arg(conflicts_with_all = ["each_row", "each_item"])]
    null: bool,
    /// Run at most N elements at once
    #[arg(short = 'j', long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    #[arg(allow_negative_numbers = true, hide_short_help = true)]
    parallel: Option<u32>,
    /// The table of `--each-row`. Standard input can be read only once.
    #[arg(skip)]
    rows: OnceCell<Rows>,
    /// The list of any other flag, if this program has needed its items.
    #[arg(skip)]
    content: OnceCell<Vec<u8>>,
}

fn matrix(text: &str) -> Result<(String, Vec<String>), String> {
    let (name, values) = text.split_once('=').ok_or("it is written NAME=A,B,C")?;
    let mut values = Vec::from_iter(values.split(',').map(|value| value.trim().to_owned()));
    let is_confirmed = values.pop_if(|last| last.is_empty()).is_some();
    let mistake = mistake(name, &values);
    // A final comma after ordinary values is more likely an empty variable.
    if values.iter().any(String::is_empty) || (is_confirmed && mistake.is_none()) {
        return Err("a value is empty; write them as in `seed=1,2,3`".to_owned());
    }
    match mistake {
        Some(mistake) if !is_confirmed => {
            Err(format!("{mistake}. If it is meant as written, end it with a comma"))
        }
        _ => Ok((name.to_owned(), values)),
    }
}

impl ElementArgs {
    /// How many elements may run at once; 0 for all.
    pub(super) fn parallel(&self) -> u32 {
        self.parallel.unwrap_or(0)
    }

    /// The list that has to be uploaded.
    pub(super) fn list(&self) -> Option<Source<'_>> {
        let kind = if self.null { ItemsKind::NulSeparated } else { ItemsKind::Lines };
        let lines = self.each_line.as_deref().map(|path| Source::file(path, kind));
        let json = self.each_item.as_deref().or(self.each_row.as_deref());
        let json = json.map(|path| Source::file(path, ItemsKind::Json));
        let files = self
            .each_file
            .first()
            .map(|_| Source::file(Path::new("--each-file"), ItemsKind::NulSeparated));

        let rows = self.rows.get().map(|rows| rows.json.as_bytes());
        let content = rows.or(self.content.get().map(Vec::as_slice));
        lines.or(json).or(files).map(|source| Source { content, ..source })
    }

    /// Reads the items of that list, which is then not read again.
    pub(super) fn items(&self) -> Result<Vec<Vec<u8>>, Failure> {
        let Some(source) = self.list() else { return Ok(Vec::new()) };
        let content = items::read_whole(source)?;
        let content = self.content.get_or_init(|| content);
        let refused = |problem| Failure::usage(format!("`{}`: {problem}", source.path.display()));
        let items = files::lists::items(source.kind, content).map_err(refused)?;
        if items.is_empty() {
            return Err(refused("it has no items: there is nothing to run".to_owned()));
        }
        Ok(items)
    }

    /// The same for a small list that can be read after its upload, unlike a pipe. Any other has none.
    pub(super) fn items_if_few(&self) -> Vec<Vec<u8>> {
        let Some(source) = self.list() else { return Vec::new() };
        let bytes = match source.content {
            Some(content) => Some(content.len() as u64),
            None if items::is_stdin(source.path) => None,
            None => source.path.metadata().ok().filter(Metadata::is_file).map(|file| file.len()),
        };
        if bytes.is_none_or(|bytes| bytes > SMALL_LIST_BYTES_MAX) {
            return Vec::new();
        }
        self.items().unwrap_or_default()
    }

    /// The upload that brings each element its file.
    pub(super) fn upload(&self) -> Option<Upload> {
        self.each_file.first()?;
        Some(Upload { path: each_file::WHOLE.to_owned(), ..Upload::default() })
    }

    /// Refuses a command that is not told its file. GNU parallel would append it.
    pub(super) fn check_command(&self, task: &TaskSpec) -> Result<(), Failure> {
        let mut texts = task.command.iter().chain(task.env.iter().map(|(_, value)| value));
        let takes_file =
            |text: &String| task.sweep.name_in(text).is_some() || text.contains("WINDLASS_ITEM");
        if self.each_file.is_empty() || texts.any(takes_file) {
            return Ok(());
        }
        Err(Failure::usage("--each-file: the command does not name its file")
            .hint("write `{}` where it takes the file, as in `wc -c {}`"))
    }

    /// Decides whether the items are paths, in a task that has its command and its files.
    fn fill_paths(&self, task: &mut TaskSpec) -> Result<(), Failure> {
        if !self.each_file.is_empty() && self.content.get().is_none() {
            let list = each_file::list(&self.each_file)?;
            self.content.get_or_init(|| list);
        }
        let may_be_paths = self.each_line.is_some()
            && self.fields.is_empty()
            && ["", each_file::WHOLE].contains(&task.process.replace.as_str());
        if !self.each_file.is_empty() || (may_be_paths && each_file::uses_path_parts(task)) {
            task.sweep.paths = true;
            if task.process.replace == each_file::WHOLE {
                task.process.replace.clear();
            }
        }
        Ok(())
    }

    pub(super) fn fill(&self, task: &mut TaskSpec) -> Result<(), Failure> {
        each_file::refuse_input_sources(&task.command)?;
        self.fill_paths(task)?;
        if let (Some(path), None) = (&self.each_row, self.rows.get()) {
            let rows = Rows::read(path, self.separator, self.skip_lines.unwrap_or(0))?;
            self.check_rows(&rows, task)?;
            self.rows.get_or_init(|| rows);
        }
        if let Some(path) = &self.each_line
            && path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("csv"))
        {
            let message = "--each-line: the names of a table's columns would run as an item";
            return Err(Failure::usage(message)
                .hint("`--each-row` reads a table, and `--each-line - < FILE` takes every line"));
        }

        let fields = match self.rows.get() {
            Some(rows) if self.fields.is_empty() => &rows.fields,
            _ => &self.fields,
        };
        if !fields.is_empty() || !self.matrix.is_empty() {
            task.sweep.fields.clone_from(fields);
            task.sweep.matrix.clone_from(&self.matrix);
            task.sweep.matrix.sort();
            task.array = task.sweep.array(0);
        }

        if let Some(indices) = &self.array {
            task.set_indices(indices.clone());
        }
        if let (Some(array), Some(most)) = (&mut task.array, self.parallel) {
            array.parallel_max = most;
        }
        Ok(())
    }

    /// Gives the task an element for each item of its list, unless `--array` has chosen some.
    pub(super) fn set_list(&self, task: &mut TaskSpec, items: Items, count: u32) {
        let all =
            ArraySpec { first: 1, last: count, step: 1, parallel_max: self.parallel.unwrap_or(0) };
        task.items = Some(items);
        task.array = task.array.or(Some(all));
    }

    /// Refuses a table that may have been meant otherwise, unless the command line shows that it is not.
    fn check_rows(&self, rows: &Rows, task: &TaskSpec) -> Result<(), Failure> {
        let sweep = Sweep { fields: rows.fields.clone(), ..Sweep::default() };
        let has_named_column = !self.fields.is_empty()
            || task.command.iter().any(|word| sweep.name_in(word).is_some());
        if let Some(what) = rows.odd_heading
            && self.skip_lines.is_none()
            && !has_named_column
        {
            let message =
                format!("--each-row: the first row must name the columns, but looks like {what}");
            return Err(Failure::usage(message).hint(
                "`--skip-lines N` skips the lines above the names, and `--skip-lines 0` takes this row",
            ));
        }

        if let Some(OddRow { what, others }) = &rows.odd_row
            && self.array.is_none()
        {
            let hint = format!(
                "`--array {others}` leaves it out, and `--array 1-{}` runs it too",
                rows.count
            );
            return Err(Failure::usage(format!("--each-row: {what}")).hint(hint));
        }
        rows.check_fields(&self.fields)
    }
}

/// What is wrong with values that are written as for another program.
fn mistake(name: &str, values: &[String]) -> Option<String> {
    let first = values.first()?;
    let last = values.last()?;
    let number = |text: &str| text.parse::<u32>().ok();
    let range = first
        .trim_matches(['{', '}'])
        .split_once("..")
        .or(first.split_once('-'))
        .and_then(|(from, to)| number(from).zip(number(to)));
    let mut parts = first.split([' ', ';']).filter(|part| !part.is_empty());
    let are_numbers = first.contains([' ', ';']) && parts.all(|part| part.parse::<f64>().is_ok());
    let is_assignment =
        |value: &String| value.split_once('=').is_some_and(|(name, _)| is_simple_name(name));

    let advice = match (range, values.len()) {
        (Some((from, to)), 1) if from < to => {
            format!("for a range, write `--matrix {name}=$(seq -s, {from} {to})`")
        }
        (_, 1) if are_numbers || first.contains('\n') => "commas separate values".to_owned(),
        (_, 2..) if first.starts_with(['[', '(', '{']) && !first.contains([']', ')', '}']) => {
            "a list needs no brackets".to_owned()
        }
        _ if !first.contains('=') && values.iter().any(is_assignment) => {
            "each name needs a `--matrix` of its own".to_owned()
        }
        _ => return None,
    };
    Some(match values.len() {
        1 => format!("`{first}` is one value; {advice}"),
        _ => format!("the values of `{name}` go from `{first}` to `{last}`; {advice}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_ways_to_write_values_are_refused() {
        for text in
            ["a=1-5", "a=1..5", "a={1..5}", "a=1 2", "a=[1,2]", "a=1,b=2", "a=1,", "a=", "a=1,,2"]
        {
            assert!(matrix(text).is_err(), "{text}");
        }
        assert!(matrix("a=x.csv\ny.csv").is_err());
        for text in ["a=1", "a=1e-5", "a=New York", "a=[1],[2]", "a=b=1,b=2", "a=x,--y=1"] {
            assert!(matrix(text).is_ok(), "{text}");
        }
        assert_eq!(matrix("a=2025-2026,").unwrap().1, ["2025-2026"]);
    }
}
