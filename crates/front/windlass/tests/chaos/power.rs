//! What outlives a loss of power.

use std::time::Duration;

use testkit::{pause, text};

use crate::machine::Machine;
use crate::network::Network;

/// Several times what is promised, and far less than the half minute that the kernel would take.
const SYNCED_WITHIN: Duration = Duration::from_secs(6);

#[test]
fn output_that_is_a_few_seconds_old_outlives_a_loss_of_power() {
    let (dir, network) = (tempfile::tempdir().unwrap(), Network::new());
    let machine = Machine::new("a", network.host(1), "control,worker", dir.path()).with_own_disk();
    machine.start_first();
    // Far more than the end of the output, which is kept apart.
    let ran = machine.windlass(&["run", "--raw", "--", "seq", "100000"]).output().unwrap();
    assert!(ran.status.success() && ran.stdout.len() > 500_000, "{}", text(&ran.stderr));
    pause(SYNCED_WITHIN);
    let unsynced = machine.data_dir().join("unsynced");
    std::fs::write(&unsynced, "text").unwrap();
    machine.power_off();
    assert_eq!(std::fs::read(&unsynced).unwrap_or_default(), b"", "the disk loses nothing");
    let _ = std::fs::remove_file(unsynced);
    machine.start();
    machine.ready();
    let logs = machine.windlass(&["logs", "1"]).output().unwrap();
    assert!(logs.stdout == ran.stdout, "{} bytes: {}", logs.stdout.len(), text(&logs.stderr));
}
