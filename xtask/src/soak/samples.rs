//! Periodic measurements of the node and its processes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Result;

use super::tally::Tally;
use crate::metrics::Metrics;
use crate::node::Node;
use crate::proc;

/// The most rows in the table; more samples are thinned out.
const ROWS_MAX: usize = 36;

/// A measured value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Column {
    DaemonMib,
    /// What the daemon has allocated. Unlike its resident memory, this shows a small leak.
    HeapMib,
    SupervisorMib,
    DaemonFiles,
    SupervisorFiles,
    Threads,
    JournalMib,
    HistoryMib,
    OutputMib,
    FilesMib,
    OtherMib,
    /// The runs that have ended since the daemon started.
    Ended,
    Submitted,
    Left,
    Refused,
}

impl Column {
    pub(super) const ALL: [Column; 15] = {
        use Column::*;
        [
            DaemonMib,
            HeapMib,
            SupervisorMib,
            DaemonFiles,
            SupervisorFiles,
            Threads,
            JournalMib,
            HistoryMib,
            OutputMib,
            FilesMib,
            OtherMib,
            Ended,
            Submitted,
            Left,
            Refused,
        ]
    };

    pub(super) fn name(self) -> &'static str {
        match self {
            Column::DaemonMib => "daemon MiB",
            Column::HeapMib => "heap MiB",
            Column::SupervisorMib => "supervisor MiB",
            Column::DaemonFiles => "daemon fds",
            Column::SupervisorFiles => "supervisor fds",
            Column::Threads => "threads",
            Column::JournalMib => "journal MiB",
            Column::HistoryMib => "history MiB",
            Column::OutputMib => "output MiB",
            Column::FilesMib => "files MiB",
            Column::OtherMib => "other MiB",
            Column::Ended => "ended",
            Column::Submitted => "submitted",
            Column::Left => "left",
            Column::Refused => "refused",
        }
    }

    /// Whether the value is shown as an integer.
    fn is_count(self) -> bool {
        !self.name().ends_with("MiB")
    }
}

/// All samples with their time in seconds.
#[derive(Default)]
pub(super) struct Samples {
    rows: Vec<(f64, [f64; Column::ALL.len()])>,
}

impl Samples {
    /// Takes a sample. Values that cannot be read, for example because a process has just exited, are missing.
    pub(super) fn take(&mut self, node: &Node, at: Duration, tally: &Tally) -> Result<()> {
        let [daemon, ..] = node.pids();
        let supervisor = supervisor(node);
        let of_supervisor =
            |read: &dyn Fn(u32) -> Result<f64>| supervisor.and_then(|pid| read(pid).ok());
        let files = |pid| proc::open_files(pid).map(|count| count as f64);
        let metrics = Metrics::of(node).inspect_err(|error| tally.record_error(error));
        let metrics = metrics.unwrap_or_default();
        let bytes = |part: &str| proc::file_bytes(&node.data().join(part)).1 as f64;
        let parts = ["journal", "history", "output", "files"].map(bytes);
        let other = (bytes("") - parts.iter().sum::<f64>()).max(0.0);
        let figure = |column| match column {
            Column::DaemonMib => proc::resident_mib(&[daemon]).ok(),
            // It is 0 where the allocator cannot tell.
            Column::HeapMib => metrics.get("allocated_bytes").filter(|bytes| *bytes > 0.0).map(mib),
            Column::SupervisorMib => of_supervisor(&|pid| proc::resident_mib(&[pid])),
            Column::DaemonFiles => files(daemon).ok(),
            Column::SupervisorFiles => of_supervisor(&files),
            Column::Threads => proc::threads(daemon).ok(),
            Column::JournalMib => Some(mib(parts[0])),
            Column::HistoryMib => Some(mib(parts[1])),
            Column::OutputMib => Some(mib(parts[2])),
            Column::FilesMib => Some(mib(parts[3])),
            Column::OtherMib => Some(mib(other)),
            Column::Ended => metrics.get("runs_ended_total"),
            Column::Submitted => Some(tally.submitted() as f64),
            Column::Left => metrics.get("runs"),
            Column::Refused => Some(tally.refused.load(Ordering::Relaxed) as f64),
        };
        let figures = Column::ALL.map(|column| figure(column).unwrap_or(f64::NAN));
        self.rows.push((at.as_secs_f64(), figures));
        Ok(())
    }

    /// The values of a column between two fractions of the total time.
    pub(super) fn of(&self, column: Column, from: f64, to: f64) -> Vec<(f64, f64)> {
        let length = self.rows.last().map_or(0.0, |row| row.0);
        let inside = |at: f64| at >= from * length && at <= to * length;
        let position = Column::ALL.iter().position(|other| *other == column);
        let position = position.expect("`ALL` contains every column");
        let figures = self.rows.iter().map(|(at, figures)| (*at, figures[position]));
        figures.filter(|(at, figure)| inside(*at) && figure.is_finite()).collect()
    }

    /// The latest sample on one line.
    pub(super) fn last_line(&self) -> String {
        let Some((at, figures)) = self.rows.last() else { return String::new() };
        let cells = Column::ALL.iter().zip(figures);
        let cells =
            cells.map(|(column, figure)| format!("{} {}", column.name(), show(*column, *figure)));
        format!("{at:.0} s: {}", cells.collect::<Vec<_>>().join(", "))
    }

    /// A table of all samples, thinned out.
    pub(super) fn table(&self) -> String {
        let names = Column::ALL.map(Column::name);
        let mut lines = vec![format!("| {:>6} | {} |", "second", names.join(" | "))];
        let rule = names.map(|name| "-".repeat(name.len()));
        lines.push(format!("| {} | {} |", "-".repeat(6), rule.join(" | ")));
        let step = self.rows.len().div_ceil(ROWS_MAX).max(1);
        for (at, figures) in self.rows.iter().step_by(step) {
            let cells = Column::ALL.iter().zip(figures);
            let cells = cells.map(|(column, figure)| {
                format!("{:>1$}", show(*column, *figure), column.name().len())
            });
            lines.push(format!("| {at:>6.0} | {} |", cells.collect::<Vec<_>>().join(" | ")));
        }
        lines.join("\n")
    }
}

/// The current supervisor of the node's data directory.
pub(super) fn supervisor(node: &Node) -> Option<u32> {
    node.daemon.supervisors().first().map(|pid| *pid as u32)
}

fn show(column: Column, figure: f64) -> String {
    match figure {
        none if none.is_nan() => "–".to_owned(),
        count if column.is_count() => format!("{count:.0}"),
        mib => format!("{mib:.1}"),
    }
}

fn mib(bytes: f64) -> f64 {
    bytes / f64::from(1 << 20)
}

#[cfg(test)]
impl Samples {
    /// Test data: one column as a function of time, ten runs that end each second, and all others zero.
    pub(super) fn made_up(seconds: u32, column: Column, figure: impl Fn(f64) -> f64) -> Samples {
        let row = |second: u32| {
            let at = f64::from(second);
            let value = |other| match other {
                _ if other == column => figure(at),
                Column::Ended => at * 10.0,
                _ => 0.0,
            };
            (at, Column::ALL.map(value))
        };
        Samples { rows: (0..=seconds).map(row).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_selects_samples_by_time() {
        let samples = Samples::made_up(90, Column::DaemonMib, |at| at);
        let middle = samples.of(Column::DaemonMib, 1.0 / 3.0, 2.0 / 3.0);
        assert_eq!((middle[0], middle.len()), ((30.0, 30.0), 31));
        assert!(samples.of(Column::Left, 0.0, 1.0).iter().all(|(_, figure)| *figure == 0.0));
    }

    #[test]
    fn a_missing_value_is_a_dash() {
        let samples = Samples::made_up(2, Column::SupervisorMib, |_| f64::NAN);
        assert!(samples.table().contains("–") && samples.last_line().contains("supervisor MiB –"));
        assert!(samples.of(Column::SupervisorMib, 0.0, 1.0).is_empty());
    }
}
