//! Much at a glance, for pages and for scripts that would otherwise read many lists.
//!
//! These routes only read, and need the role of a viewer, which every token has. gRPC has the facts
//! that they sum up, but not the sums.

pub(super) mod changes;
pub(super) mod cluster;
pub(super) mod preview;
pub(super) mod run;
