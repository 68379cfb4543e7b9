//! What `port-forward` prints.

use serde::Serialize;
use utoipa::ToSchema;

/// A port of a task on the caller's machine.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Forwarded {
    /// Where it is on this machine.
    #[schema(example = "127.0.0.1:12888")]
    pub address: String,
    /// The element.
    pub id: String,
    /// The port of the task.
    pub port: u32,
}
