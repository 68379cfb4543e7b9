//! Tells systemd's watchdog that the daemon is not frozen.
//!
//! A restart helps against a daemon that is stopped or deadlocked. It does not help against a missing
//! leader or a slow disk, so neither may look like that: the daemon counts as alive if its runtime
//! still runs tasks, or if one of its threads waits for a device or a file server.

use std::sync::mpsc::sync_channel;
use std::time::Duration;
use std::{fs, io};

use sd_notify::NotifyState;
use tokio::runtime::Handle;

/// systemd recommends two per timeout. More of them leave more time for one that is late.
const CHECKS_PER_TIMEOUT: u32 = 10;

/// Starts a thread that runs until the process exits, if the unit has a watchdog.
pub(crate) fn start(runtime: Handle) -> io::Result<()> {
    let Some(timeout) = sd_notify::watchdog_enabled() else { return Ok(()) };
    let interval = timeout / CHECKS_PER_TIMEOUT;
    let watch = move || {
        loop {
            if runs_tasks(&runtime, interval) || waits_for_disk() {
                // If systemd cannot be reached, it will restart the daemon.
                let _ = sd_notify::notify(&[NotifyState::Watchdog]);
            }
            std::thread::sleep(interval);
        }
    };
    background::Lasting.spawn_thread("watchdog", watch).map(drop)
}

fn runs_tasks(runtime: &Handle, within: Duration) -> bool {
    let (answer, answered) = sync_channel(1);
    background::Isolated.spawn_on(runtime, "watchdog probe", async move { answer.send(()) });
    answered.recv_timeout(within).is_ok()
}

/// Whether a thread is in the state that `proc_pid_stat(5)` calls "disk sleep".
fn waits_for_disk() -> bool {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let mut stats =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    stats.any(|stat| stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('D')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runtime_whose_threads_are_all_blocked_does_not_count_as_alive() {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let (blocks, is_blocked) = sync_channel(1);
        let (release, released) = sync_channel::<()>(1);
        runtime.spawn(async move { (blocks.send(()), released.recv()) });
        is_blocked.recv().unwrap();
        assert!(!runs_tasks(runtime.handle(), Duration::from_millis(50)));
        drop(release);
        assert!(runs_tasks(runtime.handle(), Duration::from_secs(60)));
    }
}
