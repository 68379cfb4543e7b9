//! Explains limits that a node does not enforce, and resource requests that are far from what was used.

use model::{NodeId, Outcome, TaskSpec, Usage, text};

use super::answer::{Reason, ReasonCode};
use super::context::Context;

/// By which factor a use has to differ from its request to be mentioned.
const FAR: u64 = 4;
/// Smaller differences in memory are not worth changing a job for, in bytes.
const MEMORY_BYTES_MIN: u64 = 128 << 20;
/// The same for CPUs, in thousandths.
const CPU_MILLI_MIN: u64 = 1_500;
/// Shorter attempts say little about the CPUs that a task needs, in microseconds.
const RUN_US_MIN: u64 = 5_000_000;

impl Context<'_> {
    /// The reason for a node that does not enforce all limits of a task.
    pub(super) fn not_enforced(&self, node: NodeId, task: &TaskSpec) -> Reason {
        let name = self.view.node_name(node);
        let limits = crate::limits::unenforced(self.view, node, task);
        let why = crate::limits::reason(self.view, node, task);
        let text = format!("node {name} cannot enforce its limits of {limits}{why}");
        let change = match self.view.state.node(node).and_then(|node| node.cloud()) {
            Some(_) => "submit it again without them, or for another node",
            None => "the node gets its own cgroups, as `windlass help limits` describes",
        };
        Reason { node: name, ..Reason::new(ReasonCode::NotEnforced, text, change) }
    }
}

/// What an ended attempt tells about the limits and the resource request of its task.
pub(super) fn reasons(task: &TaskSpec, outcome: &Outcome) -> Vec<Reason> {
    let unenforced = outcome.usage.unenforced;
    let unenforced = (!unenforced.is_empty()).then(|| {
        let text =
            format!("it ran without its limits of {unenforced}, which its node cannot enforce");
        Reason::new(
            ReasonCode::NotEnforced,
            text,
            "`--enforce required` prevents placement on such nodes",
        )
    });
    [unenforced, memory(task, outcome), cpus(task, outcome)].into_iter().flatten().collect()
}

fn memory(task: &TaskSpec, outcome: &Outcome) -> Option<Reason> {
    let reserved = task.resources_at(outcome.usage.memory_limit_bytes).memory_bytes;
    let peak = Some(outcome.usage.memory_peak_bytes).filter(|peak| *peak > 0)?;
    // The peak includes page cache, which the kernel takes back; the largest process does not.
    let largest = outcome.memory_peak_bytes;
    let text = if reserved >= peak.saturating_mul(FAR).max(peak + MEMORY_BYTES_MIN) {
        format!(
            "it reserved {} of memory, and its peak was {}",
            text::size(reserved),
            Usage::peak_text(peak)
        )
    } else if largest >= reserved.saturating_mul(2).max(reserved + MEMORY_BYTES_MIN) {
        format!(
            "it reserved {} of memory, and one process used {}",
            text::size(reserved),
            text::size(largest)
        )
    } else {
        return None;
    };
    Some(Reason::new(
        ReasonCode::Reservation,
        text,
        "with a `--memory` close to the actual usage, nodes are neither underused nor overloaded",
    ))
}

fn cpus(task: &TaskSpec, outcome: &Outcome) -> Option<Reason> {
    let ran_us = outcome.ended_us.saturating_sub(outcome.started_us);
    // Nothing was measured at another service.
    let is_measured = outcome.remote.get().is_none() && outcome.started_us > 0;
    if !is_measured || ran_us < RUN_US_MIN || outcome.stopped.is_some() {
        return None;
    }

    let reserved = task.resources.cpu_milli;
    let used = outcome.cpu_us.saturating_mul(1000) / ran_us;
    let is_far = reserved >= used.saturating_mul(FAR) || used >= reserved.saturating_mul(2);
    if !is_far || reserved.abs_diff(used) < CPU_MILLI_MIN {
        return None;
    }

    let reserved = text::cpus(reserved);
    let used = text::cpus(used / 100 * 100);
    let text = format!("it reserved {reserved} of the CPUs, and used {used} on average");
    Some(Reason::new(
        ReasonCode::Reservation,
        text,
        "with a `--cpus` close to the actual usage, nodes are neither underused nor overloaded",
    ))
}

#[cfg(test)]
mod tests {
    use model::{Ending, Resources};

    use super::*;

    #[test]
    fn only_requests_that_are_far_off_are_mentioned() {
        let check = |(cpu_milli, mib): (u64, u64),
                     (cpu_s, largest, peak): (u64, u64, u64),
                     expected: &[&str]| {
            let resources = Resources { cpu_milli, memory_bytes: mib << 20 };
            let outcome = Outcome {
                started_us: 1,
                ended_us: 10_000_001,
                cpu_us: cpu_s * 1_000_000,
                memory_peak_bytes: largest << 20,
                usage: Usage { memory_peak_bytes: peak << 20, ..Usage::default() }.into(),
                ..Outcome::from_ending(Ending::Exited { code: 0 })
            };
            let found = reasons(&TaskSpec { resources, ..TaskSpec::new(Vec::new()) }, &outcome);
            assert_eq!(found.iter().map(|reason| &reason.text).collect::<Vec<_>>(), expected);
        };
        check((1_000, 0), (0, 20, 9_000), &[]);
        check((4_000, 1024), (20, 500, 600), &[]);
        check(
            (1_000, 1024),
            (9, 20, 30),
            &["it reserved 1 GiB of memory, and its peak was 30 MiB"],
        );
        check(
            (1_000, 100),
            (9, 900, 950),
            &["it reserved 100 MiB of memory, and one process used 900 MiB"],
        );
        check((8_000, 0), (9, 1, 4), &["it reserved 8 of the CPUs, and used 0.9 on average"]);
        check((1_000, 0), (75, 1, 4), &["it reserved 1 of the CPUs, and used 7.5 on average"]);
    }
}
