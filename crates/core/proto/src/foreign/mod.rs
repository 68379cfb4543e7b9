//! The one place where what is stored about the products of others becomes what decisions need.
//!
//! Stored messages name ECS, EC2 and Slurm. The state machine and the reactors never ask for these names, only for
//! the properties here, so another cloud adds a variant and its arm in this folder, and edits no decision.
//! The replicated state depends on them: a change for an existing variant needs a new level of records.

mod ecs;
mod providers;
mod remote;
mod slurm;
mod traits;

pub use ecs::{FARGATE_GRACE_MS_MAX, FARGATE_SIZE_MAX};
pub use providers::ProviderTraits;
pub use remote::{describe, needs, needs_of_task};
pub use traits::{Cloud, Remote, Takes};
