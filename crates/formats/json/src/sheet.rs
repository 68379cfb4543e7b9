//! Gives each field of items and results a column, and sorts by one: for `windlass results` and the dashboard.

use std::borrow::Cow;
use std::cmp::Ordering;

use model::results::fields;
use proto::api::ElementStatus;

use crate::results::{ResultColumn, ResultTable, ResultTableRow};

const ELEMENT: &str = "element";
const ITEM: &str = "item";
/// The column with the state of an element.
pub const STATE: &str = "state";
/// The column with the run time of its last attempt.
pub const TOOK: &str = "took_ms";
const RESULT: &str = "result";

/// An element.
#[derive(Debug, Default)]
pub struct Row {
    /// Its id.
    pub id: String,
    /// Its index in its array.
    pub index: u32,
    /// Its state.
    pub state: String,
    /// How long its last attempt ran, if that has ended.
    pub took_ms: Option<u64>,
    /// Its item.
    pub item: Option<String>,
    /// The result of its last attempt.
    pub result: Option<String>,
    /// The fields of its item and its result, once it is in a sheet.
    fields: Fields,
}

/// The values of fields in a single text, which takes much less memory than a text for each.
#[derive(Debug, Default)]
struct Fields {
    values: Box<str>,
    /// The name of each value, and where the value ends.
    ends: Box<[(Name, u32)]>,
}

/// The name of a field, by its position among those of items or of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Name {
    Item(u16),
    Result(u16),
}

impl Fields {
    fn iter(&self) -> impl Iterator<Item = (Name, &str)> {
        let starts = [0].into_iter().chain(self.ends.iter().map(|(_, end)| *end));
        let value = |(&(name, end), start)| (name, &self.values[start as usize..end as usize]);
        self.ends.iter().zip(starts).map(value)
    }
}

impl From<ElementStatus> for Row {
    fn from(ElementStatus { id, index, state, item, mut attempts, .. }: ElementStatus) -> Row {
        let last = attempts.pop().filter(|last| last.started_us > 0 && last.ended_us > 0);
        let took_ms =
            last.as_ref().map(|last| last.ended_us.saturating_sub(last.started_us) / 1000);
        Row {
            id,
            index,
            state,
            took_ms,
            item,
            result: last.and_then(|last| last.outcome?.results?.result),
            fields: Fields::default(),
        }
    }
}

impl Row {
    /// The memory that it takes. In a sheet, its fields take about as much again.
    pub fn bytes(&self) -> usize {
        let texts = [&self.id, &self.state].into_iter().chain(&self.item).chain(&self.result);
        size_of::<Row>() + texts.map(String::len).sum::<usize>()
    }
}

/// The fields of a text; one without a name if it is not a JSON object.
fn cells(text: Option<&str>) -> Vec<(String, String)> {
    let whole = |text: &str| vec![(String::new(), text.to_owned())];
    text.map(|text| fields(text).unwrap_or_else(|| whole(text))).unwrap_or_default()
}

/// The position of a name in a list. A new name is added, unless the list has `names_max` of them.
fn position_in(names: &mut Vec<String>, name: String, names_max: u16) -> Option<u16> {
    let position = names.iter().position(|known| *known == name).unwrap_or(names.len());
    if position >= usize::from(names_max) {
        return None;
    }
    if position == names.len() {
        names.push(name);
    }
    Some(position as u16)
}

/// Rows with these columns: the element, the fields of items, state, time, and the fields of results.
#[derive(Debug)]
pub struct Sheet {
    /// The elements.
    pub rows: Vec<Row>,
    of_items: Vec<String>,
    of_results: Vec<String>,
    /// Whether any has a result.
    pub has_results: bool,
    /// Whether some fields have no column.
    pub has_more_fields: bool,
}

/// The column to sort by does not exist.
#[derive(Debug)]
pub struct NoSuchColumn;

impl Sheet {
    /// Items get up to `fields_max` columns, and results as many.
    pub fn new(mut rows: Vec<Row>, fields_max: u16) -> Sheet {
        let mut of_items = Vec::new();
        let mut of_results = Vec::new();
        let mut has_more_fields = false;
        let mut values = String::new();
        let mut ends = Vec::new();
        for row in &mut rows {
            let mut add = |name: Option<Name>, value: &str| {
                let Some(name) = name else {
                    has_more_fields = true;
                    return;
                };
                values.push_str(value);
                ends.push((name, values.len() as u32));
            };
            for (name, value) in cells(row.item.as_deref()) {
                add(position_in(&mut of_items, name, fields_max).map(Name::Item), &value);
            }
            for (name, value) in cells(row.result.as_deref()) {
                add(position_in(&mut of_results, name, fields_max).map(Name::Result), &value);
            }

            row.fields = Fields { values: values.as_str().into(), ends: ends.as_slice().into() };
            values.clear();
            ends.clear();
        }
        Sheet { rows, has_results: !of_results.is_empty(), of_items, of_results, has_more_fields }
    }

    /// A field whose name is taken is called `item.NAME` or `result.NAME`.
    pub fn columns(&self) -> Vec<String> {
        let named = |of: &str, name: &String, taken: &[String]| match name.as_str() {
            "" => of.to_owned(),
            ELEMENT | ITEM | STATE | TOOK | RESULT => format!("{of}.{name}"),
            _ if taken.contains(name) => format!("{of}.{name}"),
            _ => name.clone(),
        };
        let items = self.of_items.iter().map(|name| named(ITEM, name, &[]));
        let results = self.of_results.iter().map(|name| named(RESULT, name, &self.of_items));
        let own = [STATE, TOOK].map(str::to_owned);
        [ELEMENT.to_owned()].into_iter().chain(items).chain(own).chain(results).collect()
    }

    /// The values of a row, one for each column.
    pub fn values<'r>(&self, row: &'r Row) -> Vec<Option<Cow<'r, str>>> {
        let state_at = 1 + self.of_items.len();
        let results_at = state_at + 2;

        let mut values = vec![None; results_at + self.of_results.len()];
        values[0] = Some(row.id.as_str().into());
        values[state_at] = Some(row.state.as_str().into());
        values[state_at + 1] = row.took_ms.map(|ms| ms.to_string().into());
        for (name, value) in row.fields.iter() {
            let at = match name {
                Name::Item(position) => 1 + usize::from(position),
                Name::Result(position) => results_at + usize::from(position),
            };
            values[at] = Some(value.into());
        }
        values
    }

    /// Numbers come first, then text, then rows without a value, whichever way they are sorted.
    pub fn sort(&mut self, column: &str, is_reversed: bool) -> Result<(), NoSuchColumn> {
        let columns = self.columns();
        let find = |column: &str| columns.iter().position(|name| name == column);
        let mut found = find(column);
        if found.is_none() && column == "took" {
            found = find(TOOK);
        }

        let at = found.ok_or(NoSuchColumn)?;

        // Sorting the rows themselves would move much more memory.
        let key = |(row, position): (&Row, usize)| match at {
            0 => (Key::Number(position as f64, 0), position),
            _ => (Key::new(self.values(row).swap_remove(at).as_deref()), position),
        };
        let mut keys = Vec::from_iter(self.rows.iter().zip(0..).map(key));
        keys.sort_by(|(left, _), (right, _)| left.compare(right, is_reversed));
        let sorted = keys.into_iter().map(|(_, position)| std::mem::take(&mut self.rows[position]));
        self.rows = sorted.collect();
        Ok(())
    }

    /// Its JSON form, in which only the fields of items and results are columns.
    pub fn table(&self, complete: bool) -> ResultTable {
        let table_row = |row: &Row| ResultTableRow {
            index: row.index,
            state: row.state.clone(),
            took_ms: row.took_ms,
            values: self
                .only_fields(self.values(row))
                .into_iter()
                .map(|value| value.map(Cow::into_owned))
                .collect(),
        };
        let rows = Vec::from_iter(self.rows.iter().map(table_row));

        let column = |(at, name): (usize, String)| {
            let is_text =
                |row: &ResultTableRow| matches!(Key::new(row.values[at].as_deref()), Key::Text(_));
            let numeric = !rows.iter().any(is_text);
            ResultColumn { name, of_result: at >= self.of_items.len(), numeric }
        };
        let columns =
            self.only_fields(self.columns()).into_iter().enumerate().map(column).collect();
        ResultTable { columns, rows, complete, more_fields: self.has_more_fields }
    }

    /// Removes the element, the state and the time from a list with an entry for each column.
    fn only_fields<T>(&self, mut all: Vec<T>) -> Vec<T> {
        all.remove(0);
        all.drain(self.of_items.len()..self.of_items.len() + 2);
        all
    }
}

#[derive(PartialEq, PartialOrd)]
enum Key {
    /// The integer tells apart what is the same as a float.
    Number(f64, i128),
    Text(String),
    Missing,
}

impl Key {
    fn new(value: Option<&str>) -> Key {
        let Some(text) = value.filter(|text| *text != "null") else { return Key::Missing };
        match text.parse::<f64>() {
            Ok(number) if number.is_nan() => Key::Missing,
            Ok(number) => Key::Number(number, text.parse().unwrap_or(number as i128)),
            Err(_) => Key::Text(text.to_owned()),
        }
    }

    fn compare(&self, other: &Key, is_reversed: bool) -> Ordering {
        let order = self.partial_cmp(other).unwrap_or(Ordering::Equal);
        let is_same_kind = std::mem::discriminant(self) == std::mem::discriminant(other);
        if is_reversed && is_same_kind { order.reverse() } else { order }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sheet(item: &str, results: &[&str]) -> Sheet {
        let row = |(result, id): (&&str, u32)| Row {
            id: id.to_string(),
            item: Some(item.to_owned()),
            result: (!result.is_empty()).then(|| (*result).to_owned()),
            ..Row::default()
        };
        Sheet::new(results.iter().zip(0..).map(row).collect(), 10)
    }

    #[test]
    fn no_two_columns_have_one_name() {
        let sheet = sheet(r#"{"lr":"1","state":"TX"}"#, &[r#"{"z":[1],"lr":2}"#, "plain"]);
        let columns = "element lr item.state state took_ms z result.lr result";
        assert_eq!(sheet.columns().join(" "), columns);
        let shown =
            |row| Vec::from_iter(sheet.values(row).into_iter().map(Option::unwrap_or_default));
        assert_eq!(shown(&sheet.rows[0]).join("|"), "0|1|TX|||[1]|2|");
        assert_eq!(shown(&sheet.rows[1]).join("|"), "1|1|TX|||||plain");
    }

    #[test]
    fn fields_are_parsed_once_for_sorting_and_showing() {
        let mut sheet =
            sheet(r#"{"lr":1}"#, &[r#"{"loss":NaN,"a":"\u00e4"}"#, r#"{"a":"b","loss":2}"#]);
        for row in &mut sheet.rows {
            row.item = None;
            row.result = None;
        }

        sheet.sort("loss", false).unwrap();
        let shown =
            |row| Vec::from_iter(sheet.values(row).into_iter().map(Option::unwrap_or_default));
        assert_eq!(shown(&sheet.rows[0]).join("|"), "1|1|||2|b");
        assert_eq!(shown(&sheet.rows[1]).join("|"), "0|1|||NaN|ä");
    }

    #[test]
    fn fields_beyond_the_limit_have_no_column() {
        let row = |result: &str| Row { result: Some(result.to_owned()), ..Row::default() };
        let sheet = Sheet::new(vec![row(r#"{"a":1,"b":2}"#), row(r#"{"c":3,"b":4}"#)], 2);
        assert!(sheet.has_more_fields);
        assert_eq!(sheet.table(true).rows[1].values, [None, Some("4".to_owned())]);
    }

    #[test]
    fn numbers_are_sorted_by_value_and_gaps_stay_last() {
        let sorted = |is_reversed| {
            let mut sheet = sheet("a", &["10", "", "9", "NaN", "x", "-1e-3", "y"]);
            sheet.sort("result", is_reversed).unwrap();
            String::from_iter(sheet.rows.into_iter().map(|row| row.id))
        };
        assert_eq!([false, true].map(sorted), ["5204613", "0256413"]);
    }
}
