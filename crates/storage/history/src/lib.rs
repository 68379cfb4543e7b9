//! The history of a node: facts about ended attempts, elements and runs, indexed by run.
//!
//! The replicated state keeps only what decisions need; when something ends, it leaves the state and
//! is stored here. Facts are derived from the journal in its order. At first they are in memory,
//! where readers see them immediately, and after [`History::flush`] on disk. Facts lost in a crash
//! are restored from the journal.
//!
//! ```text
//! add ──> memory ──flush──> part ─┐
//!                           part ─┼─merge──> part      each written once, never changed
//!                           part ─┘
//! ```
//!
//! A part contains sorted blocks of columns, each with a checksum, so that a single element can be
//! read cheaply and damage is limited to one block. Merging, retention and purging run in short
//! steps, whenever the caller has time for them ([`History::maintain`]).
//!
//! The files can be replaced by those of another node ([`History::adopt`]).
//!
//! It must never interpret or change a fact.

mod audit;
mod block;
mod bytes;
mod catalog;
mod codes;
mod copy;
mod deleted;
mod elements;
mod error;
mod eviction;
mod fact;
mod filter;
pub mod fuzz;
mod incoming;
mod ledger;
mod log;
mod maintain;
mod marks;
mod memory;
mod merge;
mod needed;
mod part;
mod purge;
mod ranges;
mod retention;
mod runs;
mod scan;
mod selection;
mod sources;
mod store;
mod sums;

pub use audit::{Change, ChangeFilter};
pub use copy::HistoryFile;
pub use elements::{ElementRecord, Elements};
pub use error::{Error, OpenError};
pub use fact::{AttemptFact, ElementsEnd, Fact, Profile, RunFact, RunHead, StateSet};
pub use filter::{RunAttributes, RunFilter};
pub use incoming::Incoming;
pub use ledger::TickFilter;
pub use log::{LogPage, Position, RecordsAfter};
pub use needed::{Need, NeededRuns};
pub use purge::{Purge, Purged};
pub use retention::Settings;
pub use runs::{Lookup, Page};
pub use selection::Selection;
pub use store::{History, Pending};
pub use sums::{JobNames, RunSum, SumUp, UsageSum};
