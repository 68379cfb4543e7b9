//! Wall clocks that can be set without touching that of the host.
//!
//! A clock is a file that lists how far it has been ahead of the host since when. `preload.c` makes the programs of a
//! machine follow it. That reaches only programs which are linked dynamically and ask the C library for the time.

use std::fs;
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use crate::shell;

pub(crate) const HOUR_S: i64 = 3_600;
pub(crate) const YEAR_S: i64 = 365 * 24 * HOUR_S;

/// As in `preload.c`.
const STEPS_MAX: usize = 256;
const STEP_BYTES: usize = 16;

/// The file of a clock.
pub(crate) struct Clock(pub(crate) PathBuf);

/// From a time of the host on, the clock is this far ahead of it.
struct Step {
    from_ns: i64,
    ahead_s: i64,
}

impl Clock {
    /// Sets the clock this far ahead of that of the host, at once for all programs.
    pub(crate) fn set(&self, ahead_s: i64) {
        let mut file = fs::File::options().create(true).append(true).open(&self.0).unwrap();
        assert!(self.steps().len() < STEPS_MAX, "a clock can be set only {STEPS_MAX} times");
        file.write_all(&[host_ns().to_ne_bytes(), ahead_s.to_ne_bytes()].concat()).unwrap();
    }

    /// How far it is ahead of that of the host.
    pub(crate) fn ahead_s(&self) -> i64 {
        self.steps().last().map_or(0, |step| step.ahead_s)
    }

    /// Its time in Unix milliseconds.
    pub(crate) fn now_ms(&self) -> u64 {
        (host_ns() / 1_000_000 + self.ahead_s() * 1_000) as u64
    }

    /// The times that it has jumped over, in Unix milliseconds.
    pub(crate) fn skipped_ms(&self) -> Vec<Range<u64>> {
        let skipped = |pair: &[Step]| {
            let shown_ms = |ahead_s| (pair[1].from_ns / 1_000_000 + ahead_s * 1_000_i64) as u64;
            shown_ms(pair[0].ahead_s)..shown_ms(pair[1].ahead_s)
        };
        self.steps().windows(2).map(skipped).collect()
    }

    fn steps(&self) -> Vec<Step> {
        let number = |bytes: &[u8]| i64::from_ne_bytes(bytes.try_into().unwrap());
        let step =
            |bytes: &[u8]| Step { from_ns: number(&bytes[..8]), ahead_s: number(&bytes[8..]) };
        fs::read(&self.0).unwrap().chunks(STEP_BYTES).map(step).collect()
    }
}

/// Compiles the library that every program of a machine loads.
pub(crate) fn build_library(library: &Path) {
    let source = library.with_extension("c");
    fs::write(&source, include_str!("preload.c")).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-O2", "-o"]).args([library, &source]);
    shell::succeed(&mut compiler);
}

fn host_ns() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64
}
