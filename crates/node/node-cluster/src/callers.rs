//! Finds out whether the other voters can call this node, from the checks that each makes of all.
//!
//! Sessions and requests go to the leader. One whose own calls get out, but that nobody can call,
//! keeps its lock or its majority while no work is done. So it leaves the lead to a node that more of
//! the others can call. If none is better, it stays: the lead would only go round.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::NodeId;

/// A voter cannot call this node if it has answered so many checks, and has made none in between.
const UNRETURNED_MAX: u32 = 3;

/// Which voters call this node.
#[derive(Debug, Default)]
pub struct Callers(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// How many checks each voter has answered since its last call.
    unreturned: BTreeMap<NodeId, u32>,
    unheard: Option<u32>,
}

impl Callers {
    pub(crate) fn note_call(&self, from: NodeId) {
        self.known().unreturned.remove(&from);
    }

    /// How many voters seem unable to call this node; `None` if it could not lead anyway.
    pub(crate) fn unheard(&self) -> Option<u32> {
        self.known().unheard
    }

    /// Takes the voters that have answered a check, each with its own [`Callers::unheard`]. Returns
    /// those that cannot call this node, if another node is better off.
    pub(crate) fn note_check(
        &self,
        answers: &BTreeMap<NodeId, Option<u32>>,
        could_lead: bool,
    ) -> BTreeSet<NodeId> {
        let mut known = self.known();
        for node in answers.keys() {
            let count = known.unreturned.entry(*node).or_default();
            *count = count.saturating_add(1);
        }
        let after = |checks: u32| -> BTreeSet<NodeId> {
            answers.keys().filter(|node| known.unreturned[node] >= checks).copied().collect()
        };
        // The others are told one check sooner. A voter that can call nobody then costs nobody the lead.
        let unheard = after(UNRETURNED_MAX);
        let soon = after(UNRETURNED_MAX - 1);
        known.unheard = could_lead.then_some(soon.len() as u32);
        let is_better = |theirs: &u32| (*theirs as usize) < unheard.len();
        if answers.values().flatten().any(is_better) { unheard } else { BTreeSet::new() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which of three nodes stand down at some time, if only these calls fail.
    fn standing_down(cut: &[(usize, usize)], could_lead: [bool; 3]) -> BTreeSet<usize> {
        let id = |at: usize| NodeId::from_bytes(&[at as u8; 16]).unwrap();
        let all: [Callers; 3] = Default::default();
        let check = |from: &usize| {
            let reached = (0..3).filter(|to| to != from && !cut.contains(&(*from, *to)));
            let answers = reached.map(|to| {
                all[to].note_call(id(*from));
                (id(to), all[to].unheard())
            });
            !all[*from].note_check(&answers.collect(), could_lead[*from]).is_empty()
        };
        (0..3).cycle().take(30).filter(check).collect()
    }

    #[test]
    fn a_node_stands_down_only_for_one_that_more_voters_can_call() {
        let all = [true; 3];
        assert_eq!(standing_down(&[], all), [].into());
        assert_eq!(standing_down(&[(1, 0), (2, 0)], all), [0].into());
        assert_eq!(standing_down(&[(1, 0)], all), [0].into());
        assert_eq!(standing_down(&[(1, 0), (2, 0)], [true, false, false]), [].into());
        assert_eq!(standing_down(&[(1, 0), (1, 2)], [true, false, true]), [].into(), "1 is mute");
        assert_eq!(standing_down(&[(0, 1), (1, 0), (2, 1), (1, 2)], all), [].into(), "1 is gone");
    }
}
