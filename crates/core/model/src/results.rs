//! What an attempt hands to other tasks: its result, a list of items, and its artifacts.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::value::RawValue;

/// What an attempt has left in `$WINDLASS_RESULT`, in `$WINDLASS_ITEMS` and in its directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Results {
    /// The result, without its last line ending; `None` if the attempt wrote none.
    pub result: Option<Arc<str>>,
    /// The list as it was written; `None` unless another task takes its items from this one.
    pub items: Option<Arc<str>>,
    /// Its artifacts, if its task names any.
    pub artifacts: Option<Artifacts>,
    /// Which entries are missing from its artifacts and why, for people; empty if none is.
    pub left_out: String,
    /// The checkpoint that it has ended with, once that is stored.
    pub checkpoint: Option<Box<Artifacts>>,
    /// Why they cannot be used, which makes the attempt a failure; empty if they can.
    pub fault: String,
}

crate::rare::shared_default!(Results);

/// What an attempt has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Artifacts {
    /// The hash of their tree.
    pub tree: [u8; 32],
    /// The hash of the tree with their times and modes.
    pub attributes: Option<[u8; 32]>,
    /// The number of files and links.
    pub files: u64,
    /// The size of the files.
    pub bytes: u64,
}

impl Results {
    /// How the fault begins if an artifact is missing.
    pub const MISSING_ARTIFACT: &str = "it has left no";

    /// The maximum size of a result, in bytes.
    pub const RESULT_BYTES_MAX: usize = 64 << 10;
    /// The maximum size of a list, in bytes. It is part of one record of the journal.
    pub const ITEMS_BYTES_MAX: usize = 4 << 20;
    /// The maximum size of the results and lists of a run that its tasks refer to, in bytes.
    pub const RUN_BYTES_MAX: u64 = 16 << 20;

    /// Results that cannot be used.
    pub fn refused(fault: impl Into<String>) -> Results {
        Results { fault: fault.into(), ..Results::default() }
    }

    /// The size of the result and the list.
    pub fn bytes(&self) -> usize {
        self.result.iter().chain(&self.items).map(|text| text.len()).sum()
    }
}

/// A part of a result, or what else a condition compares.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Value {
    /// Its text.
    pub text: String,
    /// Whether it is known to be a string. Any other value is a number if it looks like one.
    pub is_string: bool,
    /// Describes the field that it stands for, if a result lacks that. Its text is empty then.
    pub missing_field: Option<String>,
    /// What limits its comparisons.
    pub shape: Shape,
}

/// What a value is, as far as its text does not tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Shape {
    /// Nothing special.
    #[default]
    Plain,
    /// The results of all elements of an array.
    List,
    /// The result of a task that has succeeded without writing one.
    Unwritten,
}

impl Value {
    /// One that is a string, whatever it looks like.
    pub fn string(text: String) -> Value {
        Value { text, is_string: true, missing_field: None, shape: Shape::Plain }
    }

    /// One that is a number if it looks like one.
    pub fn word(text: String) -> Value {
        Value { text, is_string: false, missing_field: None, shape: Shape::Plain }
    }
}

/// The part of a result in JSON that a path such as `.files.0` names. Strings lose their quotes, and
/// everything else stays as it was written. An empty path names the whole result, whatever it is.
pub fn select(result: &str, path: &str) -> Option<Value> {
    let Some(path) = path.strip_prefix('.') else { return Some(Value::word(result.to_owned())) };
    let mut value: &RawValue = serde_json::from_str(result).ok()?;
    for key in path.split('.') {
        value = match serde_json::from_str::<BTreeMap<String, &RawValue>>(value.get()) {
            Ok(fields) => fields.get(key)?,
            Err(_) => elements(value.get())?.get(key.parse::<usize>().ok()?)?,
        };
    }
    let is_string = value.get().starts_with('"');
    Some(Value { text: unquoted(value), is_string, missing_field: None, shape: Shape::Plain })
}

/// The names of the fields next to the first one of a path that a result lacks; `None` if it is not JSON.
pub fn neighbours(result: &str, path: &str) -> Option<Vec<String>> {
    serde_json::from_str::<&RawValue>(result).ok()?;
    let parents = path.match_indices('.').map_while(|(end, _)| select(result, &path[..end]));
    let found = parents.last().and_then(|parent| strict_fields(&parent.text)).unwrap_or_default();
    Some(found.into_iter().map(|(name, _)| name).collect())
}

/// The fields of a JSON object in their order, with values as [`select`] gives them; `None` for any other text.
pub fn fields(json: &str) -> Option<Vec<(String, String)>> {
    if !json.trim_start().starts_with('{') {
        return None;
    }
    strict_fields(json).or_else(|| strict_fields(&quote_non_numbers(json)))
}

fn strict_fields(json: &str) -> Option<Vec<(String, String)>> {
    let mut all = Vec::from_iter(serde_json::from_str::<BTreeMap<String, &RawValue>>(json).ok()?);
    all.sort_by_key(|(_, value)| value.get().as_ptr());
    Some(all.into_iter().map(|(name, value)| (name, unquoted(value))).collect())
}

/// Turns `NaN`, `Infinity` and `-Infinity` into strings. JSON lacks them, and Python writes them anyway.
fn quote_non_numbers(json: &str) -> String {
    let mut quoted = String::new();
    let mut done = 0;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for (at, c) in json.char_indices() {
        let is_here = |word: &&str| at >= done && !is_in_string && json[at..].starts_with(word);
        if let Some(word) = ["NaN", "Infinity", "-Infinity"].into_iter().find(is_here) {
            quoted.extend([&json[done..at], "\"", word, "\""]);
            done = at + word.len();
        }
        is_in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
    }
    quoted + &json[done..]
}

/// An item for people: `lr=0.1 seed=3` if it has fields, and otherwise as it is.
pub fn describe_item(item: &str) -> String {
    let field = |(name, value): &(String, String)| format!("{name}={value}");
    fields(item).map_or(item.to_owned(), |all| Vec::from_iter(all.iter().map(field)).join(" "))
}

/// A JSON list of results. Those that are not JSON become strings, and missing ones `null`.
pub fn json_list<'a>(results: impl Iterator<Item = Option<&'a str>>) -> String {
    let json = |result: Option<&str>| match result {
        Some(text) if serde_json::from_str::<&RawValue>(text).is_ok() => text.to_owned(),
        other => serde_json::Value::from(other).to_string(),
    };
    format!("[{}]", results.map(json).collect::<Vec<_>>().join(","))
}

fn elements(json: &str) -> Option<Vec<&RawValue>> {
    serde_json::from_str(json).ok()
}

fn unquoted(value: &RawValue) -> String {
    let text = value.get().starts_with('"').then(|| serde_json::from_str(value.get()).ok());
    text.flatten().unwrap_or_else(|| value.get().to_owned())
}

/// A list that a task has written: a JSON array, or else one item per line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemList {
    written: Arc<str>,
    /// All items, one after the other.
    joined: String,
    /// Where each of them ends.
    ends: Vec<u32>,
}

impl ItemList {
    /// The maximum size of an item, in bytes. Linux allows 128 KiB for one variable.
    const ITEM_BYTES_MAX: usize = 120_000;

    /// Splits a list into its items, or says why no element could get one of them.
    pub fn parse(written: Arc<str>) -> Result<ItemList, String> {
        let mut list =
            ItemList { written: written.clone(), joined: String::new(), ends: Vec::new() };
        match elements(&written) {
            Some(values) => values.iter().try_for_each(|value| list.push(&unquoted(value)))?,
            None => written.lines().try_for_each(|line| list.push(line))?,
        }
        Ok(list)
    }

    fn push(&mut self, item: &str) -> Result<(), String> {
        if item.len() > Self::ITEM_BYTES_MAX || item.contains('\0') {
            let number = self.ends.len() + 1;
            return Err(format!(
                "item {number} of its list has a NUL byte or more than 120,000 bytes"
            ));
        }
        self.joined.push_str(item);
        self.ends.push(self.joined.len() as u32);
        Ok(())
    }

    /// The list as the task wrote it.
    pub fn written(&self) -> &str {
        &self.written
    }

    /// The number of items.
    pub fn count(&self) -> u32 {
        self.ends.len() as u32
    }

    /// The item of the element with this ordinal.
    pub fn get(&self, ordinal: u32) -> Option<&str> {
        let end = *self.ends.get(ordinal as usize)?;
        let start = ordinal.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        Some(&self.joined[start as usize..end as usize])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_number_keeps_the_other_fields() {
        let found = fields(r#"{"a": NaN, "b": "\" NaN", "c": -Infinity, "d": 7}"#).unwrap();
        let values: Vec<_> = found.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!(values, ["NaN", "\" NaN", "-Infinity", "7"]);
    }

    #[test]
    fn a_path_selects_a_part_as_it_was_written() {
        let result = r#"{"path": "/a b\n", "sizes": [1.50, {"x": null}]}"#;
        for (path, expected) in [
            ("", Some(result)),
            (".path", Some("/a b\n")),
            (".sizes.0", Some("1.50")),
            (".sizes.1", Some(r#"{"x": null}"#)),
            (".sizes.2", None),
            (".path.x", None),
        ] {
            assert_eq!(select(result, path).map(|part| part.text).as_deref(), expected, "{path}");
        }
        assert_eq!(select("plain", ".x"), None);
        let is_string = |path| select(result, path).unwrap().is_string;
        assert_eq!([".path", ".sizes.0", ""].map(is_string), [true, false, false]);
    }

    #[test]
    fn results_of_an_array_form_a_json_list() {
        let results = [Some("7"), Some("a \"b\""), None, Some("{}")];
        assert_eq!(json_list(results.into_iter()), r#"[7,"a \"b\"",null,{}]"#);
    }

    #[test]
    fn a_list_is_json_or_lines() {
        let check = |written: &str, expected: &[&str]| {
            let list = ItemList::parse(written.into()).unwrap();
            let items: Vec<_> = (0..=list.count()).filter_map(|at| list.get(at)).collect();
            assert_eq!(items, expected);
        };
        check("", &[]);
        check("[]\n", &[]);
        check("a\r\n\n[b] c", &["a", "", "[b] c"]);
        check(r#"["a\nb", {"id": 7}]"#, &["a\nb", r#"{"id": 7}"#]);
        assert!(ItemList::parse(r#"["\u0000"]"#.into()).is_err());
        assert!(ItemList::parse("x".repeat(120_001).into()).is_err());
    }
}
