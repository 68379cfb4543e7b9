//! Jobs that a task submits: they come after it has started, and it may wait for them.

use std::collections::BTreeMap;

use model::Attempt;

use crate::{ElementPosition, Job};

/// An element with children.
#[derive(Default)]
struct Family {
    /// The children that are still to be scheduled, each with its time after the start.
    unborn: Vec<(u64, usize)>,
    /// How many of those that it waits for have not ended.
    awaited: usize,
    /// How long it goes on after the last of them, in milliseconds.
    tail_ms: Option<u64>,
    attempt: Option<Attempt>,
}

/// The children of each element that has any.
pub(crate) struct Families(BTreeMap<ElementPosition, Family>);

impl Families {
    pub(crate) fn new(jobs: &[Job]) -> Families {
        let mut families: BTreeMap<_, Family> = BTreeMap::new();
        for (at, job) in jobs.iter().enumerate() {
            let Some(child) = job.child else { continue };
            let family = families.entry(child.parent).or_default();
            if job.needs.is_empty() {
                family.unborn.push((child.after_ms, at));
            }
            family.awaited += usize::from(child.tail_ms.is_some());
            family.tail_ms = family.tail_ms.into_iter().chain(child.tail_ms).min();
        }
        Families(families)
    }

    /// Notes a start. Returns the children that come now, and whether the attempt waits for any.
    pub(crate) fn start(
        &mut self,
        element: ElementPosition,
        attempt: Attempt,
    ) -> (Vec<(u64, usize)>, bool) {
        let Some(family) = self.0.get_mut(&element) else { return (Vec::new(), false) };
        family.attempt = Some(attempt);
        (std::mem::take(&mut family.unborn), family.awaited > 0)
    }

    /// The last attempt of the parent of a job.
    pub(crate) fn parent(&self, job: &Job) -> Option<Attempt> {
        self.0.get(&job.child?.parent)?.attempt
    }

    /// Records the end of a job. If its parent waits for no other child, returns the parent's attempt
    /// and remaining run time.
    pub(crate) fn end(&mut self, job: &Job) -> Option<(Attempt, u64)> {
        let family = self.0.get_mut(&job.child.filter(|child| child.tail_ms.is_some())?.parent)?;
        family.awaited -= 1;
        if family.awaited > 0 {
            return None;
        }
        family.attempt.zip(family.tail_ms)
    }
}
