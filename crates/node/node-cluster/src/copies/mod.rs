//! Serves and uses what each control node stores outside the journal: item lists, history, and the
//! tails of output.
//!
//! ```text
//!  attach_items  reads lists for assignments, and fetches them if they are missing
//!  history       a node that continues from another's snapshot copies its history
//!  server        sends lists, history and tails to a control node that lacks them
//! ```
//!
//! History that lacks requested entries must be rejected.

mod attach_items;
mod fill_names;
mod history;
mod server;

pub(crate) use attach_items::ItemAttacher;
pub use server::CopyServer;

pub use self::history::{HistoryCopier, PendingFacts};
