//! The calls about the cluster, its nodes, and how it is shared.

pub(crate) mod health;
mod members;
mod nodes;
mod pools;
mod processors;
mod sharing;
