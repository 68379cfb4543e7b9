//! The types of `json::Job` as the API describes them. The schema and the spellings of files build on them.

use std::sync::LazyLock;

use serde_json::{Value, json};
use utoipa::{PartialSchema, ToSchema};

/// The OpenAPI schemas of a job and of its parts, by name.
pub(crate) static API_TYPES: LazyLock<Value> = LazyLock::new(|| {
    let mut parts = vec![("Job".to_owned(), json::Job::schema())];
    json::Job::schemas(&mut parts);
    parts.into_iter().map(|(name, part)| (name, json!(part))).collect()
});
