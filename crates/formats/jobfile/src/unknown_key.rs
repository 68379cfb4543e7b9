//! Says what to write instead of a key that does not exist: by its meaning first, then by its spelling.

use document::closest;
use serde_json::Value;
use synonyms::Place;

use crate::schema::{self, Alternative};

/// The objects whose keys users bring from other programs. In the others, such words mean something else.
const WITH_SYNONYMS: [&str; 5] = ["Job", "Task", "Schedule", "Resources", "Alerts"];
/// An object with more fields does not list them.
const LISTED_MAX: usize = 10;

/// What to say about an unknown key.
pub(crate) struct Advice {
    pub(crate) hint: Option<String>,
    /// The keys of the same object that were probably meant.
    pub(crate) meant: Vec<String>,
}

pub(crate) fn advice(key: &str, object: Alternative) -> Advice {
    let known = keys(object.schema);
    let spelled = |meant: &str| Advice {
        hint: Some(format!("did you mean `{meant}`?")),
        meant: vec![meant.to_owned()],
    };

    if let Some(meant) = known.iter().find(|one| synonyms::is_same(one, key)) {
        return spelled(meant);
    }
    if let Some(place) = other_place(key, object.name) {
        return Advice { hint: Some(format!("it is a field of {place}")), meant: Vec::new() };
    }
    if let Some(hint) = synonym_hint(key, object.name) {
        let meant = known.into_iter().filter(|one| hint.contains(&format!("`{one}:"))).collect();
        return Advice { hint: Some(hint.to_owned()), meant };
    }
    if let Some(meant) = closest(&key.to_lowercase(), &known) {
        return spelled(meant);
    }

    let all =
        (known.len() <= LISTED_MAX).then(|| format!("the fields are `{}`", known.join("`, `")));
    Advice { hint: all, meant: Vec::new() }
}

/// The hint for a key that is another word for one of our fields.
fn synonym_hint(key: &str, object: &str) -> Option<&'static str> {
    if !WITH_SYNONYMS.contains(&object) {
        return None;
    }
    let hint = synonyms::hint(Place::Field, key)?;

    // In `on`, a word such as `start` or `retry` names an event, and no setting.
    let is_about_event =
        ["`on:", "`webhook:", "`schedule: \""].iter().any(|field| hint.contains(field));
    if object == "Alerts" && !is_about_event {
        return None;
    }
    Some(hint)
}

/// Where a key belongs that stands in a neighbouring object.
fn other_place(key: &str, object: &str) -> Option<&'static str> {
    let places: &[(&str, &str)] = match object {
        "Job" => &[("Task", "a task in `tasks`, and of `defaults`"), ("Schedule", "`schedule`")],
        "Task" => &[
            ("Resources", "`resources`"),
            ("Limits", "`limits`"),
            ("Process", "`process`"),
            ("Job", "the top of the job"),
        ],
        "Alerts" => &[("Schedule", "`schedule`")],
        _ => &[],
    };
    let has_key = |name: &str| schema::root()["$defs"][name]["properties"].get(key).is_some();
    places.iter().find(|(name, _)| has_key(name)).map(|(_, place)| *place)
}

fn keys(object: &Value) -> Vec<String> {
    object["properties"].as_object().into_iter().flatten().map(|(key, _)| key.clone()).collect()
}
