//! Fields that have one value, or a list of them.

use serde_json::Value;

/// The items of a value that is a list, a single item or missing.
pub(crate) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

/// The reverse of [`items`].
pub(crate) fn one_or_list(mut items: Vec<Value>) -> Value {
    if items.len() > 1 { items.into() } else { items.pop().unwrap_or_default() }
}
