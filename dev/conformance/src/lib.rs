//! Checks what every executor promises. An executor is whatever runs tasks and speaks the protocol
//! in `supervisor.proto` over a stream; that file lists the promises.
//!
//! Each promise is a function that needs nothing but the protocol and tasks without a process. The
//! test of an executor implements [`Executor`] and calls [`check`]. That of a driver calls
//! [`check_driver`]. This crate must know no service, and is part of no program.

// Clippy does not recognise these checks as tests.
#![allow(clippy::unwrap_used)]

mod connections;
mod daemon;
mod drivers;
mod leases;
mod queue;
mod relay;
mod requests;
mod running;
mod stops;

use std::os::unix::net::UnixStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use drivers::Service;
use model::TaskSpec;
use relay::Relay;
use task_driver::Driver;

/// An executor under test.
pub trait Executor {
    /// Opens another connection, as a daemon does that was started again.
    fn connect(&mut self) -> UnixStream;

    /// A task that runs until it is stopped and needs one CPU. `None` if the executor runs no
    /// such tasks, so that promises about them do not concern it.
    fn endless_task(&self) -> Option<TaskSpec> {
        None
    }
}

/// Checks one promise, and panics if it is broken.
type Check = fn(&mut dyn Executor);

/// All promises, by name.
const PROMISES: &[(&str, Check)] = &[
    ("a greeting comes first", connections::a_greeting_comes_first),
    ("it keeps its id", connections::it_keeps_its_id),
    ("the newest connection counts", connections::the_newest_connection_counts),
    ("a new daemon learns what it missed", connections::a_new_daemon_learns_what_it_missed),
    ("an attempt is held until it is forgotten", connections::an_attempt_is_held_until_forgotten),
    ("a no-op attempt succeeds at once", queue::a_noop_attempt_succeeds_at_once),
    ("attempts start by priority and number", queue::attempts_start_by_priority_and_number),
    ("what fits overtakes what does not", queue::what_fits_overtakes_what_does_not),
    ("an assignment counts once", queue::an_assignment_counts_once),
    ("an end is urgent if less waits", queue::an_end_is_urgent_if_only_lower_priorities_wait),
    ("what cannot run is refused", queue::what_cannot_run_is_refused),
    ("a stop ends what waits", stops::a_stop_ends_what_waits),
    ("a withdrawal ends what waits", stops::a_withdrawal_ends_what_waits),
    ("a shutdown ends all and the executor", stops::a_shutdown_ends_all_and_the_executor),
    ("a new daemon cancels a shutdown", stops::a_new_daemon_cancels_a_shutdown),
    ("a lease is confirmed and kept", leases::a_lease_is_confirmed_and_kept),
    ("nothing starts after the lease", leases::nothing_starts_after_the_lease),
    ("what waits ends with the lease", leases::what_waits_ends_with_the_lease),
    ("what runs is reported until it is stopped", running::it_is_reported_until_it_is_stopped),
    ("what runs ends with the lease", running::it_ends_with_the_lease),
    ("what runs ends with a shutdown", running::it_ends_with_a_shutdown),
];

/// Checks one promise of a driver.
type DriverCheck = fn(&Service);

/// All promises of drivers, by name.
const DRIVER_PROMISES: &[(&str, DriverCheck)] = &[
    ("a job has output and an exit code", drivers::a_job_has_variables_output_and_an_exit_code),
    ("an id starts one job", drivers::an_id_starts_one_job),
    ("a kill uses up an unknown id", drivers::a_kill_uses_up_an_unknown_id),
    ("a job outlives its executor", drivers::a_job_outlives_its_executor),
    ("jobs wait for slots, and time out", drivers::jobs_wait_for_slots_and_time_out),
];

/// Checks every promise, each with a new executor, and fails with the names of those that are
/// broken. The reasons are printed before.
pub fn check<E: Executor>(mut start: impl FnMut() -> E) {
    check_each(PROMISES, |promise| promise(&mut start()));
}

/// Checks the promises of a driver, whose service runs `sh`, and then those of an executor with it.
pub fn check_driver(driver: Arc<dyn Driver>) {
    check_each(DRIVER_PROMISES, |promise| promise(&Service::new(driver.clone())));
    check(|| Relay::remote(Service::new(driver.clone()).remote));
}

fn check_each<P>(promises: &[(&str, P)], mut check: impl FnMut(&P)) {
    let mut broken = Vec::new();
    for (name, promise) in promises {
        println!("{name}");
        if catch_unwind(AssertUnwindSafe(|| check(promise))).is_err() {
            broken.push(*name);
        }
    }
    assert!(broken.is_empty(), "it breaks these promises: {broken:#?}");
}
