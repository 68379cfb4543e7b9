//! What `windlass doctor` has to say: the node and the cause of each fault, and no problem after the repair.

use std::time::Duration;

use serde_json::Value;

use crate::fleet::Fleet;
use crate::machine::Machine;
use crate::polling;

/// How long it may take to notice a fault, or its end.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Waits for a finding as in [`find`].
#[track_caller]
pub(crate) fn until_found(client: &Machine, kinds: &[&str], about: Option<&Machine>) -> String {
    polling::within(TIMEOUT, || find(client, kinds, about))
}

/// Returns the command that is advised for a finding of one of these kinds, which names this machine or none.
pub(crate) fn find(
    client: &Machine,
    kinds: &[&str],
    about: Option<&Machine>,
) -> Result<String, String> {
    let printed = client.try_run("windlass doctor --json || true")?;
    let diagnosis: Value = serde_json::from_str(&printed).map_err(|error| error.to_string())?;

    let name = about.map(|machine| machine.name);
    for finding in diagnosis["findings"].as_array().unwrap() {
        if kinds.iter().any(|kind| finding["kind"] == *kind) && finding["node"].as_str() == name {
            return Ok(finding["command"]
                .as_str()
                .unwrap()
                .replace("DATA_DIR", "/var/lib/windlass"));
        }
    }
    Err(format!("{} finds none of {kinds:?} about {name:?}: {printed}", client.name))
}

/// Waits until no control node finds a problem. It does nothing while one has a release without `doctor`.
pub(crate) fn until_healthy(fleet: &Fleet) {
    if fleet.controls().iter().any(|control| control.try_run("windlass doctor --help").is_err()) {
        return;
    }
    for control in fleet.controls() {
        polling::within(TIMEOUT, || control.try_run("windlass doctor"));
    }
}
