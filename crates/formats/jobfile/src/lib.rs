//! Reads and writes job files: a job with its parameters and schedules, in YAML or JSON.
//!
//! The format is the JSON of a job, plus short spellings, parameters and schedules. One schema
//! describes it, and guides the reader and the writer, so a new field of `json::Task` needs no
//! change here. What only files have is in the types of `forms`.
//!
//! This crate must never read a file or the environment, or write the value of a secret.

mod mistakes;
mod read;
mod warnings;
mod write;

mod api_types;
mod schema;
mod spelling;

mod convert;
mod defaults;
mod env_file;
mod example;
mod faults;
mod forgotten_unit;
mod forms;
mod locate;
mod pipes;
mod placeholders;
mod script;
mod shell_code;
mod tasks;
mod unknown_key;
mod yaml;
mod zone;

mod options;

pub use forgotten_unit::{UNIT_HINT, forgotten_unit};
pub use options::Options;
pub use read::{first_unset, locate, read, read_while, read_with_files};
pub use schema::schema;
pub use warnings::{tied_task_warning, warnings};
pub use write::{diff, to_value, to_yaml};
pub use zone::zone_hint;
