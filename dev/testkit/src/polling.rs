//! Waiting for conditions with a time limit, and pauses between injected faults.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// Everything that is waited for happens sooner, even on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// The pause between two looks is as long as a look, within these limits: a cheap one notices a change at once, and one
/// that starts a command leaves the CPU to what it waits for.
const INTERVAL_MIN: Duration = Duration::from_millis(2);
const INTERVAL_MAX: Duration = Duration::from_millis(50);

/// The result of one look at a condition: a `bool`, an `Option`, or a `Result` whose error describes the current state.
pub trait Look {
    /// What is waited for.
    type Found;

    /// What was found, or the state instead.
    fn found(self) -> Result<Self::Found, String>;
}

impl Look for bool {
    type Found = ();

    fn found(self) -> Result<(), String> {
        self.then_some(()).found()
    }
}

impl<T> Look for Option<T> {
    type Found = T;

    fn found(self) -> Result<T, String> {
        self.ok_or_else(|| "no result".to_owned())
    }
}

impl<T> Look for Result<T, String> {
    type Found = T;

    fn found(self) -> Self {
        self
    }
}

/// Polls until there is a result. After the time limit, the error has the last state.
pub fn poll<L: Look>(within: Duration, mut look: impl FnMut() -> L) -> Result<L::Found> {
    let deadline = Instant::now() + within;
    loop {
        let begun = Instant::now();
        match look().found() {
            Ok(found) => return Ok(found),
            Err(state) if Instant::now() >= deadline => bail!("after {within:?} still {state}"),
            Err(_) => pause(begun.elapsed().clamp(INTERVAL_MIN, INTERVAL_MAX)),
        }
    }
}

/// Polls until there is a result, and fails the test after the time limit.
#[track_caller]
pub fn find_within<L: Look>(within: Duration, look: impl FnMut() -> L) -> L::Found {
    match poll(within, look) {
        Ok(found) => found,
        Err(error) => panic!("{error}"),
    }
}

/// The same with the usual time limit.
#[track_caller]
pub fn find<L: Look>(look: impl FnMut() -> L) -> L::Found {
    find_within(PATIENCE, look)
}

/// The same with a description of what is waited for.
#[track_caller]
pub fn until<L: Look>(what: &str, mut look: impl FnMut() -> L) -> L::Found {
    find(|| look().found().map_err(|state| format!("{state}; waited for: {what}")))
}

/// Pauses, so that the next fault happens at a random moment. Never use it to wait for something.
pub fn pause(time: Duration) {
    std::thread::sleep(time);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polling_ends_with_the_result_or_the_last_state() {
        let mut looks = 1..;
        assert_eq!(until("the third", || looks.next().filter(|look| *look == 3)), 3);
        let error = poll(Duration::ZERO, || Err::<(), _>("2 of 3 vote".to_owned())).unwrap_err();
        assert_eq!(error.to_string(), "after 0ns still 2 of 3 vote");
        assert!(poll(INTERVAL_MAX, || false).is_err());
    }
}
