//! Shows the right form of a value that has a wrong one.

use document::Node;

use crate::schema::Alternative;

/// Values of one word that are written for a map, and that map. `VALUE` stands for the word.
const MAPS: [(&str, &str); 13] = [
    ("nodes", "{names: [VALUE]}"),
    ("backoff", "{base: VALUE}"),
    ("container", "{image: VALUE}"),
    ("resources", "{cpus: 2, memory: 4GiB}"),
    ("limits", "{memory: 4GiB}"),
    ("env", "{NAME: value}"),
    ("labels", "{team: data}"),
    ("params", "{day: today}"),
    ("matrix", "{lr: [0.1, 0.01]}"),
    ("counted", "{gpu: 1}"),
    ("on", "{failed: VALUE}"),
    ("webhook", "{secret: NAME}"),
    ("watch", "{task: list, param: file, every: 1m}"),
];
/// A map with more fields names only these many.
const FIELDS_MAX: usize = 8;
const VALUE_BYTES_MAX: usize = 60;

/// A hint for the value at this path, which should be one of `wanted`.
pub(crate) fn of(path: &str, given: &Node, wanted: &[Alternative]) -> Option<String> {
    let key = path.rsplit('.').next()?;
    let word = |node: &Node| match node {
        Node::Value(text) if text.len() <= VALUE_BYTES_MAX => Some(text.clone()),
        _ => None,
    };
    let value = match given {
        Node::List(items) => items.first().and_then(|(_, first)| word(first)),
        one => word(one),
    };

    let Some(map) = wanted.iter().find(|one| one.allows("object")) else {
        if !wanted.iter().any(|one| one.allows("array")) {
            return None;
        }
        return value.map(|value| format!("write a list such as `[{value}]`"));
    };

    if let Some((_, form)) = MAPS.iter().find(|(name, _)| *name == key) {
        let value = value.as_deref().unwrap_or("…");
        return Some(match key {
            "on" if !value.contains(['@', ':']) => {
                "this field lists who is notified, as in `on: {failed: ann@example.org}`; `schedule`, `webhook` or `watch` starts a job".to_owned()
            }
            "nodes" if value.contains('=') => format!("write `nodes: {{constraints: [{value}]}}`"),
            "nodes" if value.parse::<u32>().is_ok() => {
                format!("`gang: {value}` runs it on that number of nodes at once")
            }
            _ => format!("write `{key}: {}`", form.replace("VALUE", value)),
        });
    }

    let fields = map.schema["properties"].as_object()?;
    let names = Vec::from_iter(fields.keys().map(String::as_str).take(FIELDS_MAX));
    let which = if fields.len() > FIELDS_MAX { "fields such as" } else { "the fields" };
    Some(format!("write a map with {which} `{}`", names.join("`, `")))
}
