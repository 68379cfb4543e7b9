//! Gives each field of items and results a column, and sorts by one: for `windlass results` and the dashboard.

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

/// An element. Its fields stay text until they are needed, which takes much less memory.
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
        }
    }
}

impl Row {
    /// The memory that it takes.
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
    pub fn new(rows: Vec<Row>, fields_max: usize) -> Sheet {
        let mut names = [Vec::new(), Vec::new()];
        let mut has_more_fields = false;
        for row in &rows {
            for (names, text) in names.iter_mut().zip([&row.item, &row.result]) {
                for (name, _) in cells(text.as_deref()) {
                    if names.contains(&name) {
                        continue;
                    }
                    if names.len() < fields_max {
                        names.push(name);
                    } else {
                        has_more_fields = true;
                    }
                }
            }
        }

        let [of_items, of_results] = names;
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
    pub fn values(&self, row: &Row) -> Vec<Option<String>> {
        let pick = |names: &[String], text: &Option<String>| {
            let mut cells = cells(text.as_deref());
            let take = |name| Some(cells.remove(cells.iter().position(|(own, _)| own == name)?).1);
            Vec::from_iter(names.iter().map(take))
        };
        let own = [Some(row.state.clone()), row.took_ms.map(|ms| ms.to_string())];
        let items = pick(&self.of_items, &row.item);
        let results = pick(&self.of_results, &row.result);
        [Some(row.id.clone())].into_iter().chain(items).chain(own).chain(results).collect()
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

        let rows = std::mem::take(&mut self.rows).into_iter().zip(0u32..);
        let key = |(row, position): (Row, u32)| match at {
            0 => (Key::Number(position.into(), 0), row),
            _ => (Key::new(self.values(&row).swap_remove(at)), row),
        };
        let mut rows = Vec::from_iter(rows.map(key));
        rows.sort_by(|(left, _), (right, _)| left.compare(right, is_reversed));
        self.rows = rows.into_iter().map(|(_, row)| row).collect();
        Ok(())
    }

    /// Its JSON form, in which only the fields of items and results are columns.
    pub fn table(&self, complete: bool) -> ResultTable {
        let table_row = |row: &Row| ResultTableRow {
            index: row.index,
            state: row.state.clone(),
            took_ms: row.took_ms,
            values: self.only_fields(self.values(row)),
        };
        let rows = Vec::from_iter(self.rows.iter().map(table_row));

        let column = |(at, name): (usize, String)| {
            let is_text =
                |row: &ResultTableRow| matches!(Key::new(row.values[at].clone()), Key::Text(_));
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
    fn new(value: Option<String>) -> Key {
        let Some(text) = value.filter(|text| text != "null") else { return Key::Missing };
        match text.parse::<f64>() {
            Ok(number) if number.is_nan() => Key::Missing,
            Ok(number) => Key::Number(number, text.parse().unwrap_or(number as i128)),
            Err(_) => Key::Text(text),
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
    fn numbers_are_sorted_by_value_and_gaps_stay_last() {
        let sorted = |is_reversed| {
            let mut sheet = sheet("a", &["10", "", "9", "NaN", "x", "-1e-3", "y"]);
            sheet.sort("result", is_reversed).unwrap();
            String::from_iter(sheet.rows.into_iter().map(|row| row.id))
        };
        assert_eq!([false, true].map(sorted), ["5204613", "0256413"]);
    }
}
