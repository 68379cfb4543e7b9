//! The notes in `.proto` files that say what a message looks like in JSON.
//!
//! A note is a comment at the end of a line. It is no option of protobuf, because every client would have to
//! compile the file that declares the option.
//!
//! ```text
//! message AlertStatus {  // json: Alert
//!   // The name of its job; empty for a test.
//!   string job = 2;  // json: or null
//!   // When it was raised.
//!   uint64 raised_ms = 9;  // json: instant, schema(format = "date-time")
//! }
//! ```
//!
//! A message names its type. With `Alert, by hand` the type is written in `src`, as is that of a message without a
//! note, which has the name of the message. With `Nodes, in node` it is generated for the module `node`, because it
//! contains a type of that module. A field without a note is copied.
//!
//! | note | in JSON, the field |
//! | --- | --- |
//! | `as NAME` | has another name |
//! | `or null` | is `null` if it is empty or 0 |
//! | `if set` | is left out if it is empty, 0, false or unset |
//! | `instant` | is in RFC 3339, or `null` for 0; `raised_ms` becomes `raised_at` |
//! | `second` | is the same, without fractions of a second |
//! | `always` | is a message that is never `null` |
//! | `flatten` | is replaced by the fields of its message |
//! | `left out` | does not exist |
//! | `schema(…)` | has these arguments of utoipa's attribute; it must come last |
//!
//! Comments become descriptions. If a field can be `null`, then `empty`, `0` or `unset` after a semicolon becomes that.
//! A line that begins with `In gRPC,` is left out.

const PREFIX: &str = "json: ";

/// What the note of a message says.
pub(crate) struct MessageNote {
    pub(crate) name: String,
    /// The module that includes the generated type; `None` if it is written by hand.
    pub(crate) module: Option<String>,
}

/// What the note of a field says.
#[derive(Default)]
pub(crate) struct FieldNote {
    pub(crate) name: Option<String>,
    pub(crate) or_null: bool,
    pub(crate) if_set: bool,
    pub(crate) instant: Option<Precision>,
    pub(crate) always: bool,
    pub(crate) flatten: bool,
    pub(crate) is_left_out: bool,
    pub(crate) schema: Option<String>,
}

/// How exactly an instant is shown.
#[derive(Clone, Copy)]
pub(crate) enum Precision {
    /// As exactly as the unit in its name.
    OfUnit,
    Second,
}

impl MessageNote {
    pub(crate) fn parse(comment: &str) -> Option<MessageNote> {
        let note = comment.trim().strip_prefix(PREFIX)?;
        let (name, module) = match note.split_once(", ") {
            None => (note, Some("generated")),
            Some((name, "by hand")) => (name, None),
            Some((name, place)) => (name, Some(place.strip_prefix("in ")?)),
        };
        Some(MessageNote { name: name.to_owned(), module: module.map(str::to_owned) })
    }
}

impl FieldNote {
    pub(crate) fn parse(comment: &str) -> Result<FieldNote, String> {
        let mut note = FieldNote::default();
        let Some(mut words) = comment.trim().strip_prefix(PREFIX) else { return Ok(note) };
        if let Some(at) = words.find("schema(") {
            note.schema = Some(words[at..].to_owned());
            words = &words[..at];
        }

        for word in words.split_terminator(", ") {
            match word {
                "or null" => note.or_null = true,
                "if set" => note.if_set = true,
                "instant" => note.instant = Some(Precision::OfUnit),
                "second" => note.instant = Some(Precision::Second),
                "always" => note.always = true,
                "flatten" => note.flatten = true,
                "left out" => note.is_left_out = true,
                _ => {
                    let name =
                        word.strip_prefix("as ").ok_or(format!("there is no note `{word}`"))?;
                    note.name = Some(name.to_owned());
                }
            }
        }
        Ok(note)
    }
}
