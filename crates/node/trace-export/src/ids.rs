//! Trace and span ids, computed from data in the journal.
//!
//! A trace stands for a run in one incarnation of a cluster, so all nodes compute the same id, also
//! after a restart. The stage's number is part of the hash and must never change its meaning.

use model::{Attempt, ClusterId, RunId};
use sha2::{Digest, Sha256};

/// What a span stands for. The numbers must never change their meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Run = 1,
    Submit = 2,
    Commit = 3,
    Place = 4,
    Assign = 5,
    Attempt = 6,
    Start = 7,
    Process = 8,
    Report = 9,
}

/// Computes the trace ids of a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ids {
    pub(crate) cluster: ClusterId,
    pub(crate) incarnation: u16,
}

impl Ids {
    /// The trace of a run.
    pub(crate) fn trace(&self, run: RunId) -> [u8; 16] {
        let mut hash = Sha256::new();
        hash.update(self.cluster.0.as_bytes());
        hash.update(self.incarnation.to_be_bytes());
        hash.update(run.0.to_be_bytes());
        first(&hash)
    }
}

/// A span for a whole run; `at`, such as the journal index, distinguishes several spans of one
/// stage.
pub(crate) fn of_run(trace: [u8; 16], stage: Stage, at: u64) -> [u8; 8] {
    span(trace, stage, [0, 0, 0], at)
}

/// A span for the elements of a task that were placed at one journal index.
pub(crate) fn of_task(trace: [u8; 16], stage: Stage, task: u32, first: u32, at: u64) -> [u8; 8] {
    span(trace, stage, [task, first, 0], at)
}

/// A span for an attempt.
pub(crate) fn of_attempt(trace: [u8; 16], stage: Stage, attempt: Attempt) -> [u8; 8] {
    let Attempt { element, number } = attempt;
    span(trace, stage, [element.task, element.index, number], 0)
}

/// A child of another span, such as its commit.
pub(crate) fn child_of(trace: [u8; 16], parent: [u8; 8], stage: Stage) -> [u8; 8] {
    span(trace, stage, [0, 0, 0], u64::from_be_bytes(parent))
}

fn span(trace: [u8; 16], stage: Stage, of: [u32; 3], at: u64) -> [u8; 8] {
    let mut hash = Sha256::new();
    hash.update(trace);
    hash.update([stage as u8]);
    for number in of {
        hash.update(number.to_be_bytes());
    }
    hash.update(at.to_be_bytes());
    first(&hash)
}

fn first<const N: usize>(hash: &Sha256) -> [u8; N] {
    let whole = hash.clone().finalize();
    let mut id = [0; N];
    id.copy_from_slice(&whole[..N]);
    // An id must not be all zeros.
    id[N - 1] |= u8::from(id == [0; N]);
    id
}

#[cfg(test)]
mod tests {
    use model::Element;

    use super::*;

    #[test]
    fn ids_are_stable_and_distinct() {
        let cluster = ClusterId("67e55044-10b1-426f-9247-bb680e5fe0c8".parse().unwrap());
        let ids = Ids { cluster, incarnation: 1 };
        let trace = ids.trace(RunId(7));
        // Collectors have stored these ids: every version must compute the same.
        assert_eq!(hex::encode(trace), "2e81f22f154a95165868c9216598ff71");
        assert_eq!(hex::encode(of_run(trace, Stage::Run, 0)), "e204ac7e36359caf");
        assert_ne!(trace, ids.trace(RunId(8)));
        assert_ne!(trace, Ids { incarnation: 2, ..ids }.trace(RunId(7)));
        let attempt = |index, number| {
            let element = Element { run: RunId(7), task: 0, index };
            of_attempt(trace, Stage::Attempt, Attempt { element, number })
        };
        assert_ne!(attempt(1, 2), attempt(2, 1));
        assert_ne!(of_run(trace, Stage::Place, 4), of_run(trace, Stage::Place, 5));
        assert_ne!(of_run(trace, Stage::Run, 0), of_run(trace, Stage::Submit, 0));
    }
}
