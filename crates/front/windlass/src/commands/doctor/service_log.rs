//! Finds in the log of systemd why the service on this machine has ended.
//!
//! The note in the data directory is not enough: a node that cannot start often cannot write there.

use std::process::Command;

use model::{FindingKind, Hint};
use proto::api::Finding;

/// Begins the line that systemd logs once the node is ready.
const STARTED: &str = "Started ";

/// Returns `None` also if that log cannot be read, or a known finding quotes the same error.
pub(super) fn last_failure(known: &[Finding]) -> Option<Finding> {
    let args = ["--boot", "--unit", "windlass", "--lines", "200", "--output", "cat"];
    let output = Command::new("journalctl").args(args).output().ok()?;
    let error = last_error(&String::from_utf8_lossy(&output.stdout))?;
    let first_line = error.lines().next()?;
    if known.iter().any(|finding| finding.text().contains(first_line)) {
        return None;
    }

    let summary = "the service on this machine has ended with an error";
    Some(Finding::new(FindingKind::StartFailed, summary).quoting(&error).with_repair(
        "repair what the error names; systemd keeps trying to start the node",
        "journalctl --unit windlass --lines 50",
    ))
}

/// The last error with its hint, unless the node has started since.
fn last_error(log: &str) -> Option<String> {
    let mut hint = String::new();
    for line in log.lines().rev().take_while(|line| !line.starts_with(STARTED)) {
        if let Some(error) = line.strip_prefix("error: ") {
            return Some(format!("{error}{hint}"));
        }
        if Hint::from_line(line).is_some() {
            hint = format!("\n{line}");
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::Failure;

    #[test]
    fn an_error_counts_until_the_node_has_started() {
        let failure = Failure::new("cannot open the journal").hint("restore it");
        let log = format!("error: an earlier one\n{failure}\nStarting windlass.service\n");
        assert_eq!(last_error(&log), Some(failure.text()));
        assert_eq!(last_error(&format!("{log}Started windlass.service\n")), None);
    }
}
