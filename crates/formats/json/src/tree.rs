//! Parses JSON into a tree, and stops before that has too many values.
//!
//! The tasks of a job are passed on one by one, so that they are never all in a tree.

use std::collections::HashSet;
use std::fmt;
use std::mem::take;

use model::job::limits::{FAULTS_MAX, PART_VALUES_MAX};
use model::job::{Fault, TooLarge};
use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

/// Up to this value, and down to its negative, a float represents every integer exactly.
const WHOLE_MAX: f64 = (1_u64 << 53) as f64;
/// How many values an object counts for. It takes as much memory as ten scalars.
const OBJECT_VALUES: usize = 10;
/// A name becomes a part of the path of every fault below it.
const NAME_BYTES_MAX: usize = 4_096;

/// Why nothing could be parsed.
#[derive(Debug)]
pub enum ParseError {
    /// It is not JSON.
    NotJson(serde_json::Error),
    /// Too many values have the wrong type, or a limit is exceeded.
    Faults(Vec<Fault>),
}

/// A value that has been parsed.
pub(crate) struct Tree {
    pub(crate) value: Value,
    /// How many values are in it.
    pub(crate) values: usize,
}

/// Takes the items of some lists in the outermost object. These lists are left empty.
pub(crate) trait LongLists {
    /// Whether this is the name of such a list. If so, its value comes next.
    fn begin(&mut self, name: &str) -> bool;
    /// Takes the next item of that list, or returns the faults with which parsing ends.
    fn take(&mut self, at: &str, item: Tree) -> Result<(), Vec<Fault>>;
}

/// The parsed JSON, and a fault for each name that an object has twice.
pub(crate) fn read(
    text: &[u8],
    lists: Option<&mut dyn LongLists>,
) -> Result<(Tree, Vec<Fault>), ParseError> {
    let mut state = State { lists, values: 0, duplicates: Vec::new(), refusal: None };
    let mut json = serde_json::Deserializer::from_slice(text);
    let read =
        Reader { at: &JsonPath::Top, is_long: false, state: &mut state }.deserialize(&mut json);
    match read.and_then(|value| json.end().map(|()| value)) {
        Ok(value) => Ok((Tree { value, values: state.values }, state.duplicates)),
        Err(error) => Err(state.refusal.map_or(ParseError::NotJson(error), ParseError::Faults)),
    }
}

struct State<'a> {
    lists: Option<&'a mut dyn LongLists>,
    /// The values in the present item of a long list, or in the rest.
    values: usize,
    duplicates: Vec<Fault>,
    /// Why parsing was stopped, which an error of `serde` cannot carry.
    refusal: Option<Vec<Fault>>,
}

impl State<'_> {
    fn count<E: Error>(&mut self, values: usize, at: &JsonPath<'_>) -> Result<(), E> {
        self.values += values;
        if self.values <= PART_VALUES_MAX {
            return Ok(());
        }
        Err(self.refuse(vec![Fault::new(&at.to_string(), &TooLarge::Part.to_string())]))
    }

    fn refuse<E: Error>(&mut self, faults: Vec<Fault>) -> E {
        self.refusal = Some(faults);
        E::custom("refused")
    }
}

/// The path of a value. It is formatted only if it is needed.
enum JsonPath<'a> {
    Top,
    Key(&'a JsonPath<'a>, &'a str),
    Index(&'a JsonPath<'a>, usize),
}

impl fmt::Display for JsonPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JsonPath::Top => f.write_str("body"),
            JsonPath::Key(JsonPath::Top, "") => f.write_str("\"\""),
            JsonPath::Key(JsonPath::Top, key) => f.write_str(key),
            JsonPath::Key(of, key) => write!(f, "{of}.{key}"),
            JsonPath::Index(of, index) => write!(f, "{of}[{index}]"),
        }
    }
}

/// Parses one value.
struct Reader<'a, 'b> {
    at: &'a JsonPath<'a>,
    /// Whether it is one of the long lists, if it is a list.
    is_long: bool,
    state: &'a mut State<'b>,
}

impl Reader<'_, '_> {
    fn long_list<'de, A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let rest = take(&mut self.state.values);
        for index in 0.. {
            let at = JsonPath::Index(self.at, index);
            let reader = Reader { at: &at, is_long: false, state: &mut *self.state };
            let Some(value) = items.next_element_seed(reader)? else { break };
            let item = Tree { value, values: take(&mut self.state.values) };
            let taken = self.state.lists.as_mut().map(|lists| lists.take(&at.to_string(), item));
            taken.transpose().map_err(|faults| self.state.refuse::<A::Error>(faults))?;
        }
        self.state.values = rest;
        Ok(Value::Array(Vec::new()))
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_, '_> {
    type Value = Value;

    fn deserialize<D: serde::Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        self.state.count::<D::Error>(1, self.at)?;
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_, '_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    /// JSON has only one type of number: `50.0` is 50, and programs without integers write it so.
    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        let whole = value.fract() == 0.0 && value.abs() <= WHOLE_MAX;
        let number = if whole { Some((value as i64).into()) } else { Number::from_f64(value) };
        Ok(number.map_or(Value::Null, Value::Number))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(Value::String(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        if self.is_long {
            return self.long_list(items);
        }
        let mut list = Vec::new();
        loop {
            let at = JsonPath::Index(self.at, list.len());
            let reader = Reader { at: &at, is_long: false, state: &mut *self.state };
            match items.next_element_seed(reader)? {
                Some(item) => list.push(item),
                None => return Ok(Value::Array(list)),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let Reader { at: outer, state, .. } = self;
        state.count::<A::Error>(OBJECT_VALUES - 1, outer)?;

        let mut object = Map::new();
        let mut reported = HashSet::new();
        while let Some(key) = fields.next_key::<String>()? {
            if key.len() > NAME_BYTES_MAX {
                let fault = Fault::new(&outer.to_string(), "has a name of more than 4,096 bytes");
                return Err(state.refuse(vec![fault]));
            }

            let at = JsonPath::Key(outer, &key);
            state.count::<A::Error>(1, &at)?;
            let is_long = matches!(outer, JsonPath::Top)
                && state.lists.as_mut().is_some_and(|lists| lists.begin(&key));
            let value = fields.next_value_seed(Reader { at: &at, is_long, state: &mut *state })?;

            let is_duplicate = object.contains_key(&key) && state.duplicates.len() < FAULTS_MAX;
            if is_duplicate && reported.insert(key.clone()) {
                let problem = "is given twice".to_owned();
                state.duplicates.push(Fault { field: at.to_string(), problem });
            }
            object.insert(key, value);
        }
        Ok(Value::Object(object))
    }
}
