//! The container of a task.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::format::text;

/// The container that each attempt runs in. It has one of `image` and `rootfs`. Responses leave out
/// what is not set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Container {
    /// The image, which Docker or Podman runs. Without a command, the image's default command runs.
    #[schema(example = "busybox:1.36")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// A root file system on the node, which needs no engine: `DIR`, `FILE.tar` or `oci:DIR:TAG`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rootfs: Option<String>,
    /// When the image is pulled; `missing` if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pull: Option<Pull>,
    /// The named secret with `USER:PASSWORD` for the image's registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry_secret: Option<String>,
    /// The mounts of the container, each as `SOURCE:TARGET` or `SOURCE:TARGET:ro`. The source is a path,
    /// the name of a volume of the engine, or `$WINDLASS_WORKDIR/PATH`.
    #[schema(example = json!(["/srv/data:/data:ro"]))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
    /// `USER` or `USER:GROUP` in the container. If omitted, it is the task's user where a path of the node
    /// is mounted, and otherwise the image's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// `host`, `none`, or a network of the engine. If omitted, it is the engine's default, and `host` for
    /// a `rootfs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    /// Whether process 1 is an init, which passes signals on; `true` if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub init: Option<bool>,
    /// The program that gets the command as its arguments, instead of the image's. An empty text removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entrypoint: Option<String>,
}

/// When an image is pulled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Pull {
    /// If the node lacks it.
    Missing,
    /// When a run resolves its name.
    Always,
    /// Never: the node must have it.
    Never,
}

/// The image that a name stands for in some tasks of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct PinnedImage {
    /// The name, as one of these tasks has it.
    #[schema(example = "busybox:1.36")]
    pub name: String,
    /// Its digest in the registry: `sha256:…`; `null` for an image that was built or loaded.
    pub digest: Option<String>,
    /// Its id in the engine of the node that resolved the name: `sha256:…`.
    pub id: String,
    /// The names of those tasks.
    pub tasks: Vec<String>,
    /// Whether only an earlier run has used it, of which this rerun keeps results.
    pub inherited: bool,
}

impl PinnedImage {
    /// Those of the run with this job.
    pub fn all_of(job: &model::JobSpec) -> Vec<PinnedImage> {
        let convert = |pinned: &model::PinnedImage| {
            let tasks = pinned.tasks.iter().map_while(|task| job.tasks.get(task as usize));
            PinnedImage {
                name: pinned.name.clone(),
                digest: text(&pinned.digest),
                id: pinned.id.clone(),
                tasks: tasks.map(|task| task.name.clone()).collect(),
                inherited: pinned.role == model::ImageRole::Inherited,
            }
        };
        job.resolved_images().map(convert).collect()
    }
}

impl From<&model::Container> for Container {
    fn from(container: &model::Container) -> Container {
        Container {
            image: text(&container.image),
            rootfs: text(&container.rootfs),
            pull: match container.pull {
                model::Pull::Missing => None,
                model::Pull::Always => Some(Pull::Always),
                model::Pull::Never => Some(Pull::Never),
            },
            registry_secret: container.registry_secret.as_ref().map(|secret| secret.name.clone()),
            volumes: container.volumes.iter().map(ToString::to_string).collect(),
            user: text(&container.user),
            network: text(&container.network),
            init: container.no_init.then_some(false),
            entrypoint: container.entrypoint.clone(),
        }
    }
}

impl Container {
    /// The container. What cannot be converted is passed to `fault` and left out.
    pub(crate) fn into_spec(self, fault: &mut impl FnMut(&str, &str)) -> model::Container {
        // Otherwise the command would run outside of any container.
        if [&self.image, &self.rootfs].into_iter().flatten().all(String::is_empty) {
            fault("container", "needs one of `image` and `rootfs`");
        }
        let mut volumes = Vec::new();
        for (at, text) in self.volumes.iter().enumerate() {
            match model::Volume::parse(text) {
                Ok(volume) => volumes.push(volume),
                Err(problem) => fault(&format!("container.volumes[{at}]"), &problem.to_string()),
            }
        }
        model::Container {
            image: self.image.unwrap_or_default(),
            rootfs: self.rootfs.unwrap_or_default(),
            pull: match self.pull {
                None | Some(Pull::Missing) => model::Pull::Missing,
                Some(Pull::Always) => model::Pull::Always,
                Some(Pull::Never) => model::Pull::Never,
            },
            registry_secret: self.registry_secret.as_deref().map(model::SecretRef::new),
            volumes,
            user: self.user.unwrap_or_default(),
            network: self.network.unwrap_or_default(),
            no_init: self.init == Some(false),
            entrypoint: self.entrypoint,
        }
    }
}
