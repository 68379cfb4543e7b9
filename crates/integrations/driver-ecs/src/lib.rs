//! Runs tasks on AWS ECS, as a [`task_driver::Driver`], and reads their output from CloudWatch Logs.
//!
//! ECS names its tasks itself, forgets them an hour after their end, shows them late, and throttles.
//! What a driver promises rests on two fields of `RunTask` that follow from the attempt: `clientToken`
//! makes a repeated request harmless, and `startedBy` tells whose a task is. Everything that this
//! crate remembers can be found again from those.
//!
//! It must never send `RunTask` once the token of an earlier one may have expired, conclude anything
//! from a task that it does not find, or stop a task that another cluster has started.

mod api;
mod client;
mod inventory;
mod logs;
mod pace;
mod request;
mod settings;
mod size;
mod table;
mod task;

pub use api::SecretKeys;
pub use client::Client;
pub use settings::{SCHEME, Settings, complete};
