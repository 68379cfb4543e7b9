//! The short spellings, such as `timeout: 20m` for `timeout_ms: 1200000`.
//!
//! One table serves the reader, the writer and the schema, so they cannot disagree. A field of the
//! API whose name ends with a unit is in it without being listed here.

mod form;

use std::sync::LazyLock;

pub(crate) use form::Form;
use serde_json::{Map, Value};

use crate::api_types::API_TYPES;

/// The name of the map `timeout: {run, pending, start, total}` in the schema. Its long spellings
/// are fields of the task.
pub(crate) const TIMEOUTS: &str = "Timeouts";

/// A short spelling of a field. Both may have the same key, if their types differ.
#[derive(Clone, Copy)]
pub(crate) struct Spelling {
    /// The name of the object in the schema.
    pub(crate) object: &'static str,
    pub(crate) short: &'static str,
    pub(crate) long: &'static str,
    pub(crate) form: Form,
}

const fn spelling(
    object: &'static str,
    short: &'static str,
    long: &'static str,
    form: Form,
) -> Spelling {
    Spelling { object, short, long, form }
}

/// All short spellings.
pub(crate) static SPELLINGS: LazyLock<Vec<Spelling>> =
    LazyLock::new(|| LISTED.iter().copied().chain(without_units()).collect());

/// The endings of fields that are amounts, and the form in which a value brings its own unit.
const UNITS: [(&str, Form); 3] =
    [("_ms", Form::Duration), ("_bytes", Form::Size), ("_percent", Form::Percent)];

/// The spellings that do not follow from a unit.
const LISTED: &[Spelling] = &[
    spelling("Job", "locks", "locks", Form::Locks),
    spelling("Task", "script", "command", Form::Script),
    spelling("Task", "secrets", "named_secrets", Form::Secrets),
    spelling("Task", "array", "array", Form::Array),
    spelling("Task", "max_failed", "max_failed", Form::MaxFailed),
    spelling("Task", "locks", "locks", Form::Locks),
    spelling("Task", "placement", "placement", Form::Policy("Policy")),
    spelling("Task", "checkpoint", "checkpoint", Form::Criu),
    spelling("Task", "gang", "gang", Form::Members),
    spelling("Task", "retries", "retries", Form::Attempts),
    spelling(TIMEOUTS, "run", "timeout_ms", Form::Duration),
    spelling(TIMEOUTS, "pending", "pending_timeout_ms", Form::Duration),
    spelling(TIMEOUTS, "start", "start_timeout_ms", Form::Duration),
    spelling(TIMEOUTS, "total", "total_timeout_ms", Form::Duration),
    spelling("Resources", "cpus", "cpu_milli", Form::Cpus),
    spelling("Resources", "counted", "counted", Form::Counted),
    spelling("Limits", "cpus", "cpu_milli", Form::Cpus),
    spelling("IoRates", "rbps", "rbps", Form::Size),
    spelling("IoRates", "wbps", "wbps", Form::Size),
    spelling("OnOom", "memory", "factor_milli", Form::Factor),
    spelling("Retries", "on", "on", Form::Conditions),
    spelling("Retries", "not_on", "not_on", Form::Conditions),
    spelling("Warn", "signal", "signal", Form::Signal),
    spelling("Checkpoint", "signal", "signal", Form::Signal),
    spelling("Schedule", "catch_up", "catch_up", Form::Policy("CatchUpPolicy")),
];

/// `grace` for `grace_ms`, and so on for each field of the API that ends with a unit.
fn without_units() -> impl Iterator<Item = Spelling> {
    API_TYPES.as_object().into_iter().flatten().flat_map(|(object, schema)| {
        let fields = schema["properties"].as_object().into_iter().flat_map(Map::keys);
        fields.filter_map(move |long| {
            UNITS.iter().find_map(|(unit, form)| {
                Some(spelling(object, long.strip_suffix(unit)?, long, *form))
            })
        })
    })
}

/// The short spellings of an object of the schema.
pub(crate) fn of(object: &str) -> impl Iterator<Item = &'static Spelling> {
    SPELLINGS.iter().filter(move |spelling| spelling.object == object)
}

/// Replaces the short spellings in an object by the long ones. What is faulty is removed, and
/// passed to `fault` with its path within the object.
pub(crate) fn expand(
    object: &str,
    fields: &mut Map<String, Value>,
    fault: &mut dyn FnMut(&str, &str),
) {
    for Spelling { short, long, form, .. } in of(object) {
        if !fields.get(*short).is_some_and(|value| form.matches(value)) {
            continue;
        }
        let value = fields.remove(*short).unwrap_or_default();
        if fields.contains_key(*long) {
            fault(short, &format!("cannot be used together with `{long}`, which sets the same"));
        } else if let Some(value) =
            form.expand(&value, &mut |part, problem| fault(&format!("{short}{part}"), problem))
        {
            fields.insert((*long).to_owned(), value);
        }
    }
    if object == "Task"
        && let Some(Value::Object(mut timeouts)) = fields.remove("timeout")
    {
        for Spelling { short, long, .. } in of(TIMEOUTS) {
            let Some(value) = timeouts.remove(*long) else { continue };
            if fields.insert((*long).to_owned(), value).is_some() {
                fault(&format!("timeout.{short}"), "is also set by another field of the task");
            }
        }
    }
}

/// Replaces the long spellings in an object by the short ones, where those mean exactly the same.
pub(crate) fn shorten(object: &str, fields: &mut Map<String, Value>) {
    for Spelling { short, long, form, .. } in of(object) {
        if short != long && fields.contains_key(*short) {
            continue;
        }
        let Some(value) = fields.get(*long) else { continue };
        if let Some(shortened) = form.shorten(value) {
            fields.remove(*long);
            fields.insert((*short).to_owned(), shortened);
        }
    }
}

/// The short spelling of the default of a long one, if that is an amount.
pub(crate) fn default(form: Form, of_long: &Value) -> Option<Value> {
    of_long.as_u64().filter(|amount| *amount > 0).and_then(|_| form.shorten(of_long))
}
