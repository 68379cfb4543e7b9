//! The commands, one per file. Each validates everything before it changes the state.

pub(crate) mod access;
pub(crate) mod add_processor;
pub(crate) mod alert;
pub(crate) mod approve;
pub(crate) mod audit_entry;
pub(crate) mod cancel;
pub(crate) mod create_cluster;
pub(crate) mod drain_gpu;
pub(crate) mod drain_node;
pub(crate) mod extension;
pub(crate) mod hold;
mod in_place;
pub(crate) mod job;
pub(crate) mod keep_run;
pub(crate) mod lock;
pub(crate) mod lose_node;
pub(crate) mod member;
pub(crate) mod move_elements;
pub(crate) mod node_condition;
pub(crate) mod pin_image;
pub(crate) mod place;
pub(crate) mod plan_drain;
pub(crate) mod pool;
pub(crate) mod preempt;
pub(crate) mod recover;
pub(crate) mod register_node;
pub(crate) mod reject_unplaceable;
pub(crate) mod remove_node;
pub(crate) mod report;
pub(crate) mod schedule;
pub(crate) mod secret;
pub(crate) mod set_priority;
pub(crate) mod set_timeout;
pub(crate) mod sharing;
pub(crate) mod shift_time;
pub(crate) mod signal;
pub(crate) mod submit_job;
pub(crate) mod ticks;
pub(crate) mod token;
pub(crate) mod update_run;
pub(crate) mod webhook;

use model::NodeId;

use crate::answer::Refusal;
use crate::state::State;

/// Decodes a command's node id and checks that the node is still in the epoch the command was made
/// for.
fn node_in_epoch(state: &State, node_id: &[u8], epoch: u64) -> Result<NodeId, Refusal> {
    let node = NodeId::from_bytes(node_id).ok_or(proto::InvalidField("node_id"))?;
    let current = state.node(node).ok_or(Refusal::UnknownNode { node })?.epoch;
    if current != epoch {
        return Err(Refusal::StaleEpoch { node, current, given: epoch });
    }
    Ok(node)
}
