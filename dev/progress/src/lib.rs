//! Checks that work gets done, in random worlds that mix everything which decides who goes next.
//!
//! `safety` shows that nothing bad happens whatever fails. Here the state machine, the planner, the pools and
//! the answers to users run second by second on a journal that never fails, and the checks ask whether
//! anything waits that need not. They must never use the planner's code to judge the planner.

mod checks;
mod clients;
mod cluster;
mod commands;
mod days;
mod draw;
mod incidents;
mod machines;
mod nodes;
mod random;
mod registered;
mod trace;
mod work;
mod world;

pub use commands::DRAWN_COMMANDS;

/// How often a world has been in the situations that the checks are about, and has committed each command.
pub type Seen = std::collections::BTreeMap<&'static str, u64>;

/// What is wrong: the name of the check, a colon, and the details.
type Fault = String;

/// Runs the world of a seed. With `trace`, it prints each submission, start and end.
pub fn run(seed: u64, trace: bool) -> Result<Seen, String> {
    catching_panics(|| world::run(seed, trace))
}

/// The same for a world of jobs that wait for each other's ticks.
pub fn run_days(seed: u64, trace: bool) -> Result<Seen, String> {
    catching_panics(|| days::run(seed, trace))
}

/// A broken invariant panics, and must be reported with its seed like any fault.
fn catching_panics(
    world: impl FnOnce() -> Result<Seen, Fault> + std::panic::UnwindSafe,
) -> Result<Seen, Fault> {
    std::panic::catch_unwind(world).unwrap_or_else(|panic| {
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(format!("panicked: {}", message.unwrap_or("no message")))
    })
}
