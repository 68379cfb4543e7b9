//! Tests the REST API of a real node.

pub(crate) mod client;

mod lists;
mod output;
mod problems;
mod runs;
mod same_json;
mod schema;
