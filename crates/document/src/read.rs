//! Parses a document into a tree of values with their positions.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::{Budget, Location, NonFiniteFloatPolicy, Options, Spanned};

use crate::fault::{Fault, Position};
use crate::node::Node;
use crate::streamed::{self, Items};
use crate::syntax::{self, position};

/// From this size on, the faster reader is tried first.
const LARGE_BYTES: usize = 32 << 10;

/// Parses a document of at most `bytes_max` bytes.
pub fn read(text: &str, bytes_max: usize) -> Result<Node, Fault> {
    let text = &*prepare(text, bytes_max)?;
    if let Some(root) = (text.len() >= LARGE_BYTES).then(|| crate::basic::read(text)).flatten() {
        return Ok(root);
    }
    match serde_saphyr::from_str_with_options::<Spanned<Parsed>>(text, options(bytes_max)) {
        Ok(root) => node(root, text),
        Err(error) => Err(syntax::fault(&error, text)),
    }
}

/// Parses a large document that is a map, and passes the items of its list `key` to `take` instead
/// of keeping them. Returns the rest of the document, in which that list is empty, and what `take`
/// has made of each part of the list.
///
/// This saves the memory for all items, and the parts are read at the same time. Positions are not
/// those in the text. It gives up with `None` if `take` does, and for a document that is small,
/// faulty or more than basic YAML; [`read`] then tells what it means.
pub fn read_streamed<T: Send>(
    text: &str,
    bytes_max: usize,
    key: &str,
    take: impl Fn(Items<'_>) -> Option<T> + Sync,
) -> Option<(Node, Vec<T>)> {
    (text.len() >= LARGE_BYTES).then_some(())?;
    streamed::read(&prepare(text, bytes_max).ok()?, key, take)
}

/// The text as the parser needs it.
fn prepare(text: &str, bytes_max: usize) -> Result<Cow<'_, str>, Fault> {
    if text.len() > bytes_max {
        let problem = format!("the file has {} bytes, at most {bytes_max} are read", text.len());
        return Err(Fault::at(Position::default(), problem));
    }
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    syntax::check_text(text)?;
    Ok(syntax::escape_json(text))
}

fn options(bytes_max: usize) -> Options {
    // The default budget ends at 250,000 values, and at ten aliases for each anchor. A value takes
    // at least two bytes, so these limits stop only aliases that multiply.
    let mut budget = Budget::default();
    budget.max_nodes = budget.max_nodes.max(bytes_max);
    budget.max_events = budget.max_events.max(bytes_max.saturating_mul(2));
    budget.max_aliases = bytes_max;
    budget.max_anchors = bytes_max;
    budget.max_merge_keys = bytes_max;
    budget.enforce_alias_anchor_ratio = false;
    let mut options = Options::default();
    options.budget = Some(budget);
    options.with_snippet = false;
    // Treat `y` and `no` as strings.
    options.strict_booleans = true;
    // A hash such as `12e4567` looks like a number that is too large.
    options.non_finite_float_policy = NonFiniteFloatPolicy::PassThrough;
    options
}

/// A value as the parser delivers it.
enum Parsed {
    Empty,
    Text(String),
    /// A number or a boolean. The parser has converted it, so its spelling is taken from the source.
    Converted,
    List(Vec<Spanned<Parsed>>),
    Map(Vec<(Spanned<String>, Spanned<Parsed>)>),
}

fn node(parsed: Spanned<Parsed>, text: &str) -> Result<Node, Fault> {
    Ok(match parsed.value {
        Parsed::Empty => Node::Empty,
        Parsed::Text(value) => {
            syntax::check_scalar(source(parsed.defined, text), position(parsed.defined))?;
            Node::Value(value)
        }
        // Quotes occur after a tag: `!!int "5"`.
        Parsed::Converted => Node::Value(source(parsed.defined, text).replace(['"', '\''], "")),
        Parsed::List(items) => {
            let item = |item: Spanned<Parsed>| Ok((position(item.defined), node(item, text)?));
            Node::List(items.into_iter().map(item).collect::<Result<_, _>>()?)
        }
        Parsed::Map(entries) => {
            let entry = |(key, value): (Spanned<String>, Spanned<Parsed>)| {
                syntax::check_key(source(key.defined, text), position(key.defined))?;
                Ok((position(key.defined), key.value, position(value.defined), node(value, text)?))
            };
            Node::Map(entries.into_iter().map(entry).collect::<Result<_, _>>()?)
        }
    })
}

/// The source of a scalar, with its quotes.
fn source(location: Location, text: &str) -> &str {
    let span = location.span();
    let start = span.byte_offset().unwrap_or_default() as usize;
    text.get(start..start + span.byte_len().unwrap_or_default() as usize).unwrap_or_default()
}

impl<'de> Deserialize<'de> for Parsed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Parsed, D::Error> {
        deserializer.deserialize_any(Reader)
    }
}

struct Reader;

impl<'de> Visitor<'de> for Reader {
    type Value = Parsed;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value, a list or a map")
    }

    fn visit_bool<E>(self, _: bool) -> Result<Parsed, E> {
        Ok(Parsed::Converted)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Parsed, E> {
        Ok(Parsed::Converted)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Parsed, E> {
        Ok(Parsed::Converted)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Parsed, E> {
        Ok(Parsed::Converted)
    }

    fn visit_str<E>(self, value: &str) -> Result<Parsed, E> {
        Ok(Parsed::Text(value.to_owned()))
    }

    fn visit_unit<E>(self) -> Result<Parsed, E> {
        Ok(Parsed::Empty)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Parsed, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element()? {
            items.push(item);
        }
        Ok(Parsed::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Parsed, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }
        Ok(Parsed::Map(entries))
    }
}
