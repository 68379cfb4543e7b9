//! Data that each control node stores outside the journal and shares with the others: item lists,
//! history, and the tails of output.
//!
//! ```text
//!  submit    lists     a majority of the voters has a list before its job is committed
//!  later     lists     a node fetches a missing list when it is read, or when a live run needs it
//!  read      tails     a node that missed a tail asks for it when it is read
//!  snapshot  history   a node that continues from another's snapshot copies its history
//! ```
//!
//! Data must be on disk before it is reported as stored. A list with a wrong hash and history that
//! lacks requested entries must be rejected.

mod attach_items;
mod history;
mod lists;
mod pieces;
mod server;

pub(crate) use attach_items::ItemAttacher;
pub(crate) use lists::ItemLists;
pub(crate) use server::CopyServer;

pub(crate) use self::history::{HistoryCopier, PendingFacts};
