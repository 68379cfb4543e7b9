//! Starts the rehearsal of a restore with the settings of a real node, but without their effects.
//!
//! The state keeps tasks and ticks from starting. The rest is left out at the start: the settings here, and in
//! `control` the tasks that send alerts, renew logins, and drive watches, pools and processors.

use node_base::error::StartError;

use crate::config::Config;

/// Removes the settings by which the node would be reached by peers, or would act on other machines.
pub(super) fn isolate(config: &mut Config) -> Result<(), StartError> {
    if config.cluster_config.join.is_some() {
        return Err(StartError::RehearsalJoins);
    }

    config.cluster_config.peer_address_given = false;
    config.forward.clear();
    config.on_leader = None;
    config.health = None;
    config.traced = None;
    tracing::warn!(
        "this is the rehearsal of a restore: no task starts, no schedule ticks, no alert is sent, and no other node is called"
    );
    Ok(())
}
