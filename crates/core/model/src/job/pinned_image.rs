//! The images that the tasks of one run use.
//!
//! A tag can move, so the first node that needs the image of a task reports what it has found, and all attempts of the
//! task use that. A task must never get an image that was resolved before its parents had ended, since they may have
//! built or pushed another (`docs/adr/0068-one-image.md`).

use std::collections::BTreeSet;

use super::graph::Rule;
use super::image_reference::Reference;
use super::{JobSpec, Pull};
use crate::{RangeSet, TaskPosition};

/// The length of `sha512:` and its digits, the longest digest that registries have.
const DIGEST_BYTES_MAX: usize = 135;

/// The image that a name stands for in some tasks of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PinnedImage {
    /// The name, as the first of these tasks to resolve it has it.
    pub name: String,
    /// Its id in the engine of the node that resolved the name: `sha256:…`. It may differ on another platform.
    pub id: String,
    /// Its digest in the registry: `sha256:…`. Empty for an image that was built or loaded.
    pub digest: String,
    /// The positions of those tasks.
    pub tasks: RangeSet,
    /// What it is to the run.
    pub role: ImageRole,
}

/// What a [`PinnedImage`] is to its run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ImageRole {
    /// All attempts of its tasks use it.
    #[default]
    Used,
    /// An earlier run has used it for these tasks, and this rerun keeps results of that run.
    Inherited,
    /// It is only a name, for which a rerun was told not to settle for an old pull.
    Refreshed,
}

/// What the tasks that share an image have in common. They become ready together, so no task runs in between.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SharingKey<'a> {
    name: String,
    needs: BTreeSet<(&'a str, bool)>,
    rule: Rule,
    is_finally: bool,
    /// Each approval comes at a time of its own.
    approved_task: Option<TaskPosition>,
}

impl PinnedImage {
    /// Whether its id and digest are safe in a request to an engine.
    pub fn is_valid(&self) -> bool {
        let is_digest = |text: &str| {
            (1..=DIGEST_BYTES_MAX).contains(&text.len())
                && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b':')
        };
        is_digest(&self.id) && (self.digest.is_empty() || is_digest(&self.digest))
    }

    /// Whether both are the same image, perhaps for different platforms.
    pub fn is_same_as(&self, other: &PinnedImage) -> bool {
        self.id == other.id || (!self.digest.is_empty() && self.digest == other.digest)
    }

    /// Whether `name` is its name, in any spelling.
    pub fn has_name(&self, name: &str) -> bool {
        self.name == name || full_name(&self.name) == full_name(name)
    }

    /// A name for it that cannot move: `REPOSITORY@DIGEST`, or else its id.
    pub fn reference(&self) -> String {
        if self.digest.is_empty() {
            return self.id.clone();
        }
        format!("{}@{}", repository(&self.name), self.digest)
    }
}

fn full_name(image: &str) -> String {
    Reference::parse(image).in_full()
}

/// The name of an image without its tag and digest.
fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    match name.rsplit_once(':') {
        // A colon before a slash is that of the registry's port.
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => name,
    }
}

impl JobSpec {
    /// The image that its run uses for a task, once a node has resolved that.
    pub fn pinned_image(&self, task: TaskPosition) -> Option<&PinnedImage> {
        let mut used = self.images.iter().filter(|pinned| pinned.role == ImageRole::Used);
        used.find(|pinned| pinned.tasks.contains(task))
    }

    /// Whether the run is a rerun that was given this name to resolve anew.
    pub fn refreshes_image(&self, name: &str) -> bool {
        let mut refreshed = self.images.iter().filter(|one| one.role == ImageRole::Refreshed);
        refreshed.any(|one| one.has_name(name))
    }

    /// The images that the run uses or has inherited.
    pub fn resolved_images(&self) -> impl Iterator<Item = &PinnedImage> {
        self.images.iter().filter(|one| one.role != ImageRole::Refreshed)
    }

    /// Records an image. If it is known already in that role, it only gains the tasks.
    pub fn add_image(&mut self, image: PinnedImage) {
        let is_equal = |known: &&mut PinnedImage| {
            known.role == image.role
                && known.id == image.id
                && known.digest == image.digest
                && known.has_name(&image.name)
        };
        match self.images.iter_mut().find(is_equal) {
            Some(known) => image.tasks.ranges().for_each(|range| known.tasks.insert_range(range)),
            None => self.images.push(image),
        }
    }

    /// The tasks whose image is not resolved yet, and is resolved together with that of `task`.
    pub fn tasks_resolved_with(&self, task: TaskPosition) -> RangeSet {
        let key = self.sharing_key(task);
        let positions = 0..self.tasks.len() as TaskPosition;
        let sharing = positions.filter(|other| self.sharing_key(*other) == key);
        sharing.filter(|other| self.pinned_image(*other).is_none()).collect()
    }

    /// The tasks with `pull: missing` that share their image with a task that pulls it `always`.
    pub fn tasks_sharing_a_pull(&self) -> Vec<TaskPosition> {
        let with_policy = |pull| {
            let tasks = self.tasks.iter().zip(0..);
            tasks.filter(move |(task, _)| task.container.pull == pull).map(|(_, at)| at)
        };
        let pulled: BTreeSet<SharingKey<'_>> =
            with_policy(Pull::Always).filter_map(|task| self.sharing_key(task)).collect();
        if pulled.is_empty() {
            return Vec::new();
        }

        let is_pulled =
            |task: &TaskPosition| self.sharing_key(*task).is_some_and(|key| pulled.contains(&key));
        with_policy(Pull::Missing).filter(is_pulled).collect()
    }

    fn sharing_key(&self, position: TaskPosition) -> Option<SharingKey<'_>> {
        let task = &self.tasks[position as usize];
        if task.container.image.is_empty() {
            return None;
        }
        Some(SharingKey {
            name: full_name(&task.container.image),
            needs: task.graph.parents().collect(),
            rule: task.graph.rule,
            is_finally: task.graph.is_finally,
            approved_task: task.graph.approval.is_some().then_some(position),
        })
    }

    /// Lets a rerun resolve `image` anew, in place of the images of the same repository or else of the only one.
    pub fn replace_image(&mut self, image: &str) -> Result<(), String> {
        let named = self.tasks.iter().map(|task| &task.container.image);
        let mut replaced: BTreeSet<String> =
            named.filter(|name| !name.is_empty()).cloned().collect();
        if replaced.is_empty() {
            return Err("the run has no image to replace".to_owned());
        }
        if BTreeSet::from_iter(replaced.iter().map(|name| full_name(name))).len() > 1 {
            let some = Vec::from_iter(replaced.iter().take(5).map(|name| format!("`{name}`")));
            let repository = Reference::parse(image).repository;
            replaced.retain(|name| Reference::parse(name).repository == repository);
            if replaced.is_empty() {
                return Err(format!(
                    "the run has several images, and none is a version of `{image}`; it has {}",
                    some.join(", ")
                ));
            }
        }

        for task in self.tasks.iter_mut().filter(|task| replaced.contains(&task.container.image)) {
            image.clone_into(&mut task.container.image);
        }
        self.images.retain(|pinned| !replaced.iter().any(|name| pinned.has_name(name)));
        let name = image.to_owned();
        self.add_image(PinnedImage { name, role: ImageRole::Refreshed, ..PinnedImage::default() });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TaskSpec;

    fn pinned(name: &str, id: &str, digest: &str) -> PinnedImage {
        PinnedImage {
            name: name.into(),
            id: id.into(),
            digest: digest.into(),
            ..Default::default()
        }
    }

    #[test]
    fn a_reference_has_the_digest_in_place_of_the_tag() {
        for (name, reference) in [
            ("tool", "tool@sha256:d"),
            ("tool:1", "tool@sha256:d"),
            ("host:5000/tool", "host:5000/tool@sha256:d"),
            ("host:5000/tool:1@sha256:d", "host:5000/tool@sha256:d"),
        ] {
            assert_eq!(pinned(name, "sha256:a", "sha256:d").reference(), reference);
        }
        assert_eq!(pinned("tool", "sha256:a", "").reference(), "sha256:a");
    }

    #[test]
    fn images_are_the_same_by_id_or_by_digest() {
        let same = |digest, other_id, other_digest| {
            pinned("tool", "a", digest).is_same_as(&pinned("tool", other_id, other_digest))
        };
        assert!(same("d", "a", ""), "loaded from a file");
        assert!(same("d", "b", "d"), "another platform");
        assert!(!same("d", "b", "e"));
        assert!(!same("", "b", ""), "built on each node");
    }

    #[test]
    fn only_tasks_that_become_ready_together_share_an_image() {
        let task = |image: &str, needs: &[&str]| {
            let mut task = TaskSpec::new(Vec::new());
            task.container.image = image.to_owned();
            task.graph.needs = needs.to_vec().into();
            task
        };
        let mut tasks = vec![
            task("tool", &[]),
            task("tool:latest", &[]),
            task("docker.io/library/tool", &[]),
            task("tool:1", &[]),
            task("tool", &["a", "b"]),
            task("tool", &["b", "a"]),
            task("tool", &["a"]),
            task("tool", &["a", "b"]),
            task("tool", &[]),
            task("tool", &[]),
        ];
        tasks[7].graph.rule = Rule::AllDone;
        tasks[8].graph.approval = Some("pushed?".into());
        tasks[9].graph.is_finally = true;
        tasks[4].container.pull = Pull::Always;
        let job = JobSpec { tasks, ..JobSpec::default() };

        let sharing = [0, 3, 4, 6, 7, 8, 9].map(|task| job.tasks_resolved_with(task).to_string());
        assert_eq!(sharing, ["0-2", "3", "4-5", "6", "7", "8", "9"]);
        assert_eq!(job.tasks_sharing_a_pull(), [5]);
    }

    #[test]
    fn a_rerun_replaces_the_images_of_one_repository() {
        let replaced = |names: &[&str], image| {
            let mut job = JobSpec::default();
            for (name, position) in names.iter().zip(0_u32..) {
                let mut task = TaskSpec::new(Vec::new());
                task.container.image = (*name).to_owned();
                job.tasks.push(task);
                let tasks = RangeSet::from_iter([position]);
                job.add_image(PinnedImage { tasks, ..pinned(name, "a", "") });
            }
            job.replace_image(image).ok()?;
            assert!(job.refreshes_image(image));
            let shown = job.tasks.iter().zip(0..).map(|(task, at)| match job.pinned_image(at) {
                Some(pinned) => format!("{} pinned", pinned.name),
                None => task.container.image.clone(),
            });
            Some(Vec::from_iter(shown).join(", "))
        };
        assert_eq!(replaced(&["a:1"], "b").unwrap(), "b");
        assert_eq!(replaced(&["a", "a:latest"], "b").unwrap(), "b, b");
        assert_eq!(replaced(&["a:1", "b"], "a:1").unwrap(), "a:1, b pinned");
        assert_eq!(replaced(&["a:1", "b"], "a:2").unwrap(), "a:2, b pinned");
        assert_eq!([replaced(&["a", "b"], "c"), replaced(&[""], "c")], [None, None]);
    }
}
