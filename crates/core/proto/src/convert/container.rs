//! Conversions of the container of a task.

use model::{Container, PinnedImage, Pull, Volume};

use crate::job;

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
    fn from(PinnedImage { name, id, digest }: PinnedImage) -> Self {
        job::PinnedImage { name, id, digest }
    }
}

impl From<job::PinnedImage> for PinnedImage {
    fn from(job::PinnedImage { name, id, digest }: job::PinnedImage) -> Self {
        PinnedImage { name, id, digest }
    }
}
