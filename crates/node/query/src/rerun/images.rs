//! Works out which images a rerun uses again, and which it only shows for the results that it keeps.
//!
//! A task that is repeated after its parent must never keep its image, since the parent may build or push another.

use std::collections::BTreeMap;

use model::{ImageRole, JobSpec, PinnedImage, RangeSet, TaskPosition, Topology};

/// Sets the images of `new`, which has those of `old` that its caller has not replaced, at their old positions.
pub(super) fn carry_over(
    old: &JobSpec,
    new: &mut JobSpec,
    topology: Option<&Topology>,
    repeated: &[RangeSet],
) {
    if old.images.is_empty() {
        return;
    }
    let (refreshed, offered): (Vec<_>, Vec<_>) = std::mem::take(&mut new.images)
        .into_iter()
        .partition(|one| one.role == ImageRole::Refreshed);
    new.images = refreshed;

    let old_positions =
        BTreeMap::from_iter(old.tasks.iter().zip(0..).map(|(task, at)| (&task.name, at)));
    let is_repeated = |task: TaskPosition| !repeated[task as usize].is_empty();
    let repeats_main_task = (0..new.main_tasks() as TaskPosition).any(is_repeated);

    for position in 0..new.tasks.len() as TaskPosition {
        let task = &new.tasks[position as usize];
        let Some(was) = old_positions.get(&task.name).copied() else { continue };
        let is_whole = repeated[position as usize] == task.ordinals(None);
        let parents = topology.map_or(&[][..], |topology| topology.parents(position));
        let follows_repeated_task = (task.graph.is_finally && repeats_main_task)
            || parents.iter().any(|parent| is_repeated(parent.task));

        let is_offered = offered.iter().any(|one| {
            one.role == ImageRole::Used
                && one.tasks.contains(was)
                && one.has_name(&task.container.image)
        });
        let keeps_image = is_offered && !(is_whole && follows_repeated_task);

        for image in old.resolved_images().filter(|image| image.tasks.contains(was)) {
            if image.role == ImageRole::Used && keeps_image {
                new.add_image(for_task(image, position, ImageRole::Used));
            } else if !is_whole {
                new.add_image(for_task(image, position, ImageRole::Inherited));
            }
        }
    }
}

fn for_task(image: &PinnedImage, task: TaskPosition, role: ImageRole) -> PinnedImage {
    PinnedImage {
        name: image.name.clone(),
        id: image.id.clone(),
        digest: image.digest.clone(),
        tasks: RangeSet::from_iter([task]),
        role,
    }
}

#[cfg(test)]
mod tests {
    use model::{ArraySpec, TaskSpec};

    use super::*;

    /// `build`, and then the array `test` of two elements. Both have run with one image.
    fn old_job() -> JobSpec {
        let task = |name: &str| {
            let mut task = TaskSpec { name: name.into(), ..TaskSpec::new(Vec::new()) };
            task.container.image = "tool".to_owned();
            task
        };
        let mut test = TaskSpec { array: ArraySpec::parse("1-2").ok(), ..task("test") };
        test.graph.needs = vec!["build"].into();
        let tasks = RangeSet::from_iter([0_u32, 1]);
        let image =
            PinnedImage { name: "tool".into(), id: "old".into(), tasks, ..Default::default() };
        JobSpec { tasks: vec![task("build"), test], images: vec![image], ..JobSpec::default() }
    }

    fn images(old: &JobSpec, new: &mut JobSpec, repeated: [&[u32]; 2]) -> Vec<String> {
        let topology = Topology::new(new).unwrap();
        let repeated = repeated.map(|ordinals| ordinals.iter().copied().collect());
        carry_over(old, new, Some(&topology), &repeated);
        new.resolved_images().map(|image| format!("{:?} {}", image.role, image.tasks)).collect()
    }

    #[test]
    fn a_task_keeps_its_image_unless_its_parent_runs_again() {
        assert_eq!(images(&old_job(), &mut old_job(), [&[], &[1]]), ["Used 0-1"]);
        assert_eq!(images(&old_job(), &mut old_job(), [&[], &[0, 1]]), ["Used 0-1"]);
        assert_eq!(images(&old_job(), &mut old_job(), [&[0], &[0, 1]]), ["Used 0"]);
    }

    #[test]
    fn the_image_of_kept_results_is_shown_until_they_are_replaced() {
        let mut from_file = JobSpec { images: Vec::new(), ..old_job() };
        assert_eq!(images(&old_job(), &mut from_file, [&[], &[1]]), ["Inherited 0-1"]);
        assert_eq!(images(&from_file, &mut from_file.clone(), [&[], &[0, 1]]), ["Inherited 0"]);
    }
}
