//! Records how long each test took, so that slow ones can be found.

use std::fmt::Write as _;
use std::process::Command;

use crate::workspace::UNLOCK_TIMES;

/// Makes a test binary print the time of each test.
pub(super) fn request(command: &mut Command) {
    let (variable, value) = UNLOCK_TIMES;
    command.env(variable, value).args(["-Zunstable-options", "--report-time"]);
}

/// Seconds of wall time, each with the name of its test.
#[derive(Default)]
pub(super) struct Times(Vec<(f64, String)>);

impl Times {
    /// Records the time in a line such as `test a::b ... ok <0.012s>`, and returns the line without it.
    pub(super) fn record<'a>(&mut self, binary: &str, line: &'a str) -> &'a str {
        let Some((untimed, name, seconds)) = parse(line) else { return line };
        self.0.push((seconds, format!("{binary}\t{name}")));
        untimed
    }

    pub(super) fn add(&mut self, other: Times) {
        self.0.extend(other.0);
    }

    /// A line for each test, the slowest first: seconds, binary and name, separated by tabs.
    pub(super) fn table(&self) -> String {
        let mut rows: Vec<_> = self.0.iter().collect();
        rows.sort_by(|(left, _), (right, _)| right.total_cmp(left));

        let mut table = String::new();
        for (seconds, test) in rows {
            let _ = writeln!(table, "{seconds:.3}\t{test}");
        }
        table
    }
}

/// Returns the line without its time, the name of the test, and the seconds.
fn parse(line: &str) -> Option<(&str, &str, f64)> {
    let (untimed, seconds) = line.strip_suffix("s>")?.rsplit_once(" <")?;
    let (name, _result) = untimed.strip_prefix("test ")?.split_once(" ... ")?;
    Some((untimed, name, seconds.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_test_comes_first() {
        let mut times = Times::default();
        assert_eq!(times.record("model", "test a ... ok <9.500s>"), "test a ... ok");
        assert_eq!(times.record("api", "test b::c ... FAILED <12.000s>"), "test b::c ... FAILED");
        assert_eq!(times.record("api", "waited <3s>"), "waited <3s>");
        assert_eq!(times.table(), "12.000\tapi\tb::c\n9.500\tmodel\ta\n");
    }

    #[test]
    fn the_harness_of_this_toolchain_reports_times() {
        let mut command = Command::new(std::env::current_exe().unwrap());
        request(command.arg("the_slowest_test_comes_first"));
        let output = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert_eq!(output.lines().filter_map(parse).count(), 1, "{output}");
    }
}
