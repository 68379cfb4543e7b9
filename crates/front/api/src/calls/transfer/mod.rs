//! The calls that carry bytes: files, lists and output.

mod files;
pub(crate) mod list_text;
pub(crate) mod output;
pub(crate) mod tail;
pub(crate) mod upload;
