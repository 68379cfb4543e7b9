//! Requests that change many runs: how their ids are sent and named, and how the refusal of one is reported.

use model::Missing;
use proto::api::RefusedId;

use crate::failure::Failure;

/// How many ids a message lists.
const LISTED_IDS_MAX: usize = 10;

/// The fields `id` and `ids` of a request that takes one of them.
pub fn id_or_ids(ids: &[String]) -> (String, Vec<String>) {
    match ids {
        [id] => (id.clone(), Vec::new()),
        _ => (String::new(), ids.to_vec()),
    }
}

/// The ids for a message: `1 2 3`, with only the first of a long list.
pub fn listed(ids: &[String]) -> String {
    if ids.len() <= LISTED_IDS_MAX {
        return ids.join(" ");
    }
    format!("{} …", ids[..LISTED_IDS_MAX].join(" "))
}

/// The failure that a request for this id alone would have had; `what` names the attempted action.
pub fn failure(what: &str, refused: &RefusedId) -> Failure {
    Failure {
        hint: Some(refused.hint.clone()).filter(|hint| !hint.is_empty()),
        missing: Missing::named(&refused.missing),
        ..Failure::new(format!("cannot {what}: {}", refused.detail))
    }
}
