//! The items of elements, in tables.

use proto::api::ElementStatus;

use super::table::truncate;

/// A table shortens wider items.
const WIDTH_MAX: usize = 40;

/// The item of an element, such as `lr=0.1 seed=3`.
pub(crate) fn cell(element: &ElementStatus) -> Option<String> {
    element.item.as_deref().map(|item| truncate(&model::results::describe_item(item), WIDTH_MAX))
}
