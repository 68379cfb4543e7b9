//! A node of 0.2.0 that was once started with a clock 30 years ahead. Its schedule has stood still since.

use testkit::until;

use super::unpack;
use crate::jobs::done;

#[test]
fn its_schedule_goes_on_by_itself_and_its_time_is_reset() {
    let (home, expected) = unpack("ac4cc3a4-clock-ahead.tar.gz");
    let node = home.up_as("sample", "2", &[]);
    let held = expected["last_run"].to_string();

    node.until(&["schedule", "history", "tick", "--json"], |ledger| {
        let mut ticks = ledger["ticks"].as_array().unwrap().iter();
        ticks.any(|tick| tick["run"].as_u64() > expected["last_run"].as_u64())
    });
    for words in [&["cluster", "status"][..], &["schedule", "ls"], &["why", &held]] {
        until("the command for the repair is named", || {
            done(node.windlass(words)).contains("`windlass cluster reset-time`").then_some(())
        });
    }

    assert!(done(node.windlass(&["cluster", "reset-time"])).contains("went back by"));
    assert!(!done(node.windlass(&["cluster", "status"])).contains("reset-time"));
    done(node.windlass(&["release", &held]));
    node.until(&["status", &held, "--json"], |status| !status["run"]["ended_at"].is_null());
}
