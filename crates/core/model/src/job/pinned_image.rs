//! The image that a name stands for in one run.
//!
//! A tag can move, so the first node that needs a name reports what it has found, and all attempts of the run
//! use that (`docs/adr/0068-one-image.md`).

use std::collections::BTreeSet;

use super::{JobSpec, Pull};

/// The length of `sha512:` and its digits, the longest digest that registries have.
const DIGEST_BYTES_MAX: usize = 135;

/// The image that all attempts of a run use for a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PinnedImage {
    /// The name, as tasks have it.
    pub name: String,
    /// Its id in the engine of the node that resolved the name: `sha256:…`. It may differ on another platform.
    pub id: String,
    /// Its digest in the registry: `sha256:…`. Empty for an image that was built or loaded.
    pub digest: String,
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

    /// A name for it that cannot move: `REPOSITORY@DIGEST`, or else its id.
    pub fn reference(&self) -> String {
        if self.digest.is_empty() {
            return self.id.clone();
        }
        format!("{}@{}", repository(&self.name), self.digest)
    }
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
    /// The image that its run uses for a name, once a node has resolved that.
    pub fn pinned_image(&self, name: &str) -> Option<&PinnedImage> {
        self.images.iter().find(|pinned| pinned.name == name)
    }

    /// The positions of the tasks with `pull: missing` whose image another task wants to be pulled `always`.
    pub fn tasks_sharing_a_pull(&self) -> Vec<usize> {
        let containers = || self.tasks.iter().map(|task| &*task.container);
        let always = containers().filter(|container| container.pull == Pull::Always);
        let pulled: BTreeSet<&str> = always.map(|container| container.image.as_str()).collect();

        let sharing = containers().enumerate().filter(|(_, container)| {
            container.pull == Pull::Missing && pulled.contains(container.image.as_str())
        });
        sharing.map(|(position, _)| position).collect()
    }

    /// Lets a rerun resolve `image` anew, in place of the images of the same repository or else of the only one.
    pub fn replace_image(&mut self, image: &str) -> Result<(), String> {
        let named = self.tasks.iter().map(|task| &task.container.image);
        let mut replaced: BTreeSet<String> =
            named.filter(|name| !name.is_empty()).cloned().collect();
        if replaced.is_empty() {
            return Err("the run has no image to replace".to_owned());
        }
        if replaced.len() > 1 {
            let some = Vec::from_iter(replaced.iter().take(5).map(|name| format!("`{name}`")));
            replaced.retain(|name| repository(name) == repository(image));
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
        self.images.retain(|pinned| !replaced.contains(&pinned.name));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TaskSpec;

    fn pinned(name: &str, id: &str, digest: &str) -> PinnedImage {
        PinnedImage { name: name.into(), id: id.into(), digest: digest.into() }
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
    fn a_rerun_replaces_the_images_of_one_repository() {
        let replaced = |names: &[&str], image| {
            let mut job = JobSpec::default();
            for name in names {
                let mut task = TaskSpec::new(Vec::new());
                task.container.image = (*name).to_owned();
                job.tasks.push(task);
                job.images.push(pinned(name, "a", ""));
            }
            job.replace_image(image).ok()?;
            let shown =
                job.tasks.iter().map(|task| match job.pinned_image(&task.container.image) {
                    Some(pinned) => format!("{} pinned", pinned.name),
                    None => task.container.image.clone(),
                });
            Some(Vec::from_iter(shown).join(", "))
        };
        assert_eq!(replaced(&["a:1"], "b").unwrap(), "b");
        assert_eq!(replaced(&["a:1", "b"], "a:1").unwrap(), "a:1, b pinned");
        assert_eq!(replaced(&["a:1", "b"], "a:2").unwrap(), "a:2, b pinned");
        assert_eq!([replaced(&["a", "b"], "c"), replaced(&[""], "c")], [None, None]);
    }
}
