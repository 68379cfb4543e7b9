//! A user who runs commands on the machine of any control node while disruptions occur.

use testkit::{Rng, text};

use crate::node::{Node, any};
use crate::output::Outputs;

/// The exit code if no node or leader responded within the retry time of a command.
const OWN_FAILURE: i32 = 125;
/// Less than what is copied to the control nodes when an attempt ends.
const LINES_MAX: u64 = 4_000;

/// Results of the commands.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) ended: usize,
    pub(crate) given_up: usize,
    /// Commands whose output was incomplete, as a message said.
    pub(crate) marked: usize,
}

/// Runs a command that writes, sleeps and exits with a code, and checks everything that is printed.
pub(crate) fn run_random_command(controls: &[&impl Node], rng: &mut Rng, seen: &mut Seen) {
    let (half, code) = (rng.from(1, LINES_MAX / 2), rng.from(0, 4) as i32);
    let (seconds, lines) = (rng.from(0, 4), half * 2);
    let rest = half + 1;
    let script = format!("seq 1 {half}; sleep {seconds}; seq {rest} {lines}; exit {code}");
    let control = any(controls, rng);
    let run = ["run", "--json", "--losses-max", "1000", "--cpus", "0.5"];
    let shown = control.output(&[&run[..], &["--", "sh", "-c", &script]].concat());
    let details = || {
        let (stdout, stderr) = (text(&shown.stdout), text(&shown.stderr));
        format!("`{script}` on {} ends with {}: {stderr}{stdout}", control.name(), shown.status)
    };
    let exit = shown.status.code().unwrap_or_default();
    if exit == OWN_FAILURE {
        let is_told_an_end = text(&shown.stdout).contains(r#"{"event":"ended""#);
        let says_why = text(&shown.stderr).lines().any(|line| line.starts_with("error: "));
        assert!(!is_told_an_end && says_why, "{}", details());
        seen.given_up += 1;
        return;
    }
    assert_eq!(exit, code, "{}", details());
    seen.ended += 1;
    let output = Outputs::read(&shown.stdout);
    if !output.marks.is_empty() {
        // The worker was unreachable while its output was read. After the storm nothing is missing.
        seen.marked += 1;
        return;
    }
    assert!(output.gaps.is_empty(), "output is missing without a message: {}", details());
    let whole: String = (1..=lines).map(|line| format!("{line}\n")).collect();
    let last = output.bytes.keys().next_back().copied();
    for (attempt, [stdout, stderr]) in &output.bytes {
        let right = if Some(*attempt) == last {
            *stdout == whole.as_bytes()
        } else {
            whole.as_bytes().starts_with(stdout)
        };
        assert!(right && stderr.is_empty(), "{attempt:?}: {}", details());
    }
    assert!(last.is_some(), "{}", details());
}
