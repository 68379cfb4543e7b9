//! Conversions of the container of a task.

use model::{Container, ImageRole, PinnedImage, Pull, Volume};

use crate::job;
use crate::job::pinned_image::Role;

impl From<&Container> for job::Container {
    fn from(container: &Container) -> Self {
        let container = container.clone();
        let volume =
            |Volume { source, target, read_only }| job::Volume { source, target, read_only };
        job::Container {
            image: container.image,
            rootfs: container.rootfs,
            pull: match container.pull {
                Pull::Missing => job::container::Pull::Missing,
                Pull::Always => job::container::Pull::Always,
                Pull::Never => job::container::Pull::Never,
            } as i32,
            registry_secret: container.registry_secret.as_ref().map(Into::into),
            volumes: container.volumes.into_iter().map(volume).collect(),
            user: container.user,
            network: container.network,
            no_init: container.no_init,
            entrypoint: container.entrypoint,
            pinned: None,
            awaits_gang: false,
            refresh: false,
        }
    }
}

impl From<job::Container> for Container {
    fn from(container: job::Container) -> Self {
        let volume =
            |job::Volume { source, target, read_only }| Volume { source, target, read_only };
        Container {
            pull: match container.pull() {
                job::container::Pull::Missing => Pull::Missing,
                job::container::Pull::Always => Pull::Always,
                job::container::Pull::Never => Pull::Never,
            },
            image: container.image,
            rootfs: container.rootfs,
            registry_secret: container.registry_secret.map(Into::into),
            volumes: container.volumes.into_iter().map(volume).collect(),
            user: container.user,
            network: container.network,
            no_init: container.no_init,
            entrypoint: container.entrypoint,
        }
    }
}

impl From<PinnedImage> for job::PinnedImage {
    fn from(PinnedImage { name, id, digest, tasks, role }: PinnedImage) -> Self {
        let task_ranges = tasks.ranges().flat_map(|range| [*range.start(), *range.end()]).collect();
        let role = match role {
            ImageRole::Used => Role::Used,
            ImageRole::Inherited => Role::Inherited,
            ImageRole::Refreshed => Role::Refreshed,
        };
        job::PinnedImage { name, id, digest, task_ranges, role: role.into() }
    }
}

impl From<job::PinnedImage> for PinnedImage {
    fn from(pinned: job::PinnedImage) -> Self {
        let role = match pinned.role() {
            Role::Used => ImageRole::Used,
            Role::Inherited => ImageRole::Inherited,
            Role::Refreshed => ImageRole::Refreshed,
        };
        let (pairs, _) = pinned.task_ranges.as_chunks::<2>();
        let ranges = pairs.iter().filter(|[first, last]| first <= last && *last < u32::MAX);
        let tasks = ranges.map(|[first, last]| *first..=*last).collect();
        PinnedImage { name: pinned.name, id: pinned.id, digest: pinned.digest, tasks, role }
    }
}
