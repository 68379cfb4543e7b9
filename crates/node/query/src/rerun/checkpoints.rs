//! Works out which elements of a rerun may continue from their last checkpoints.
//!
//! One whose input is made anew must never do so, since it would mix old and new data.

use model::{JobSpec, RangeSet, TaskPosition, Topology};

/// Those of the `unsuccessful` elements of a task that are repeated with the same input.
pub(super) fn resumable(
    spec: &JobSpec,
    topology: Option<&Topology>,
    repeated: &[RangeSet],
    task: TaskPosition,
    unsuccessful: &RangeSet,
) -> RangeSet {
    // A dump is encrypted for its own run, and children belong to theirs.
    let of = &spec.tasks[task as usize];
    let saves_itself = of.checkpoint.as_ref().is_some_and(|checkpoint| !checkpoint.criu);
    if !saves_itself || of.graph.children || of.graph.is_finally {
        return RangeSet::new();
    }

    let mut ordinals = RangeSet::new();
    for range in repeated[task as usize].ranges() {
        ordinals.extend_from(unsuccessful, range);
    }
    let size = |task: TaskPosition| spec.tasks[task as usize].array.map(|array| array.count());
    for parent in topology.map_or(&[][..], |topology| topology.parents(task)) {
        let of_parent = &repeated[parent.task as usize];
        if parent.is_element_wise && size(task).is_some() && size(task) == size(parent.task) {
            of_parent.ranges().for_each(|range| ordinals.remove_range(range));
        } else if !of_parent.is_empty() {
            return RangeSet::new();
        }
    }
    ordinals
}

#[cfg(test)]
mod tests {
    use model::{ArraySpec, TaskSpec};

    use super::*;

    #[test]
    fn an_element_whose_parent_is_repeated_starts_anew() {
        let task = |name: &str| TaskSpec {
            name: name.into(),
            array: ArraySpec::parse("1-3").ok(),
            checkpoint: Some(Box::default()),
            ..TaskSpec::new(Vec::new())
        };
        for (need, expected) in [("prepare[*]", "1"), ("prepare", "")] {
            let mut train = task("train");
            train.graph.needs = vec![need].into();
            let spec = JobSpec { tasks: vec![task("prepare"), train], ..JobSpec::default() };
            let topology = Topology::new(&spec).unwrap();
            let repeated = [vec![0_u32], vec![0, 1, 2]].map(RangeSet::from_iter);
            let unsuccessful = RangeSet::from_iter([0_u32, 1]);
            let found = resumable(&spec, Some(&topology), &repeated, 1, &unsuccessful);
            assert_eq!(found.to_string(), expected);
        }
    }
}
