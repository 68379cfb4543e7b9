//! One module per command, with its flags and its implementation.

pub(crate) mod ui;
pub(crate) mod up;

pub(crate) mod apply;
pub(crate) mod approve;
pub(crate) mod artifact;
pub(crate) mod audit;
pub(crate) mod cancel;
pub(crate) mod cluster;
pub(crate) mod completions;
pub(crate) mod config;
pub(crate) mod down;
pub(crate) mod events;
pub(crate) mod exec;
pub(crate) mod filter;
pub(crate) mod graph;
pub(crate) mod help;
pub(crate) mod history;
pub(crate) mod hold;
pub(crate) mod import;
pub(crate) mod job;
pub(crate) mod join;
mod journal_args;
pub(crate) mod lock;
pub(crate) mod logs;
pub(crate) mod man;
pub(crate) mod move_elements;
pub(crate) mod node;
pub(crate) mod plan;
pub(crate) mod priority;
pub(crate) mod ps;
pub(crate) mod purge;
pub(crate) mod queue_reporter;
pub(crate) mod release;
pub(crate) mod rerun;
pub(crate) mod run;
pub(crate) mod schedule;
pub(crate) mod secret;
pub(crate) mod status;
pub(crate) mod synonyms;
pub(crate) mod tasks;
pub(crate) mod top;
pub(crate) mod version;
pub(crate) mod wait;
pub(crate) mod why;

pub(crate) mod token;
