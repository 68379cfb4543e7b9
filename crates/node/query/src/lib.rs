//! Queries on runs, elements, attempts and nodes, combined from the state and from history.
//!
//! History may be newer than the state. If it contains the end of an element, the element has
//! ended.
//!
//! This crate must never change anything, or ask another node.

mod after;
mod assigned;
pub mod chains;
#[cfg(test)]
mod cost_tests;
mod criu;
mod element;
pub mod events;
pub mod facts;
mod find;
mod graph;
mod heard;
mod history_reader;
mod hung;
mod inherited;
mod item;
pub mod jobs;
pub mod ledger;
pub mod limits;
mod list;
mod live;
pub mod locks;
mod names;
mod nodes;
mod occasion;
mod outline;
mod own;
mod page;
pub mod people;
pub mod pools;
pub mod rerun;
mod rerun_after;
mod reruns;
mod resolve;
mod runs;
mod schedule_status;
mod select;
pub mod sharing;
pub mod slurm;
pub mod snapshot;
mod status;
pub mod stranded;
pub mod summary;
#[cfg(test)]
mod tests;
pub mod tick_summary;
pub mod ticks;
mod view;
mod waiting_parent;
mod watchers;
mod why;

pub use after::{broken_after, end_for_followers};
pub use assigned::{assigned, assigned_before};
pub use criu::lack_of_criu;
pub use element::{OLDER_RUNS_MAX, older_runs, written_list};
pub use find::{Cursor, ElementFilter, FoundElements, find_elements};
pub use graph::{RunGraph, graph};
pub use heard::Heard;
pub use history::{Need, Purged, RunFilter, StateSet};
pub use history_reader::HistoryReader;
pub use inherited::{before_checkpoints, inherited, kept_with_sources};
pub use item::Item;
pub use list::runs;
pub use names::NamedRuns;
pub use nodes::{nodes, placed, state as node_state};
pub use outline::{Outline, listed_run, sight_of};
pub use own::locate;
pub use page::{contains_position, elements};
pub use rerun_after::rerun_after;
pub use resolve::{Resolved, ended_run, rerun_of, resolve};
pub use runs::{code_without_attempt, detail, end, progress, state_counts};
pub use schedule_status::StatusCache;
pub use status::{
    AttemptStatus, ElementPage, ElementPosition, ElementStatus, Progress, RunDetail, RunPage,
};
pub use view::View;
pub use waiting_parent::check_wait;
pub use watchers::Watchers;
pub use why::{GROUPS_MAX, Holder, NodeConditions, Reason, ReasonCode, Why, why};
