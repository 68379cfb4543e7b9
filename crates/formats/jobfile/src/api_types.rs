//! The types of `json::Job` and of `forms`, as OpenAPI describes them. The schema and the spellings build on them.

use std::sync::LazyLock;

use serde_json::{Value, json};
use utoipa::{PartialSchema, ToSchema};

use crate::forms::Registration;

/// The schemas of a job and of its parts, by name.
pub(crate) static API_TYPES: LazyLock<Value> = LazyLock::new(|| {
    let mut of_files = vec![("Registration".to_owned(), Registration::schema())];
    Registration::schemas(&mut of_files);
    let mut types: Value = of_files.into_iter().map(|(name, part)| (name, json!(part))).collect();
    // Such a field can be left out, but cannot be `null`.
    let objects = types.as_object_mut().into_iter().flat_map(|all| all.values_mut());
    for fields in objects.filter_map(|object| object.get_mut("properties")?.as_object_mut()) {
        for field in fields.values_mut().filter_map(Value::as_object_mut) {
            field.retain(|keyword, value| keyword != "default" || !value.is_null());
        }
    }

    let mut of_api = vec![("Job".to_owned(), json::Job::schema())];
    json::Job::schemas(&mut of_api);
    for (name, part) in of_api {
        types[name] = json!(part);
    }
    types
});
