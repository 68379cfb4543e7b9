//! Flags of `run` for the container of a task.

use clap::builder::NonEmptyStringValueParser;
use clap_complete::ArgValueCandidates;
use model::{Container, Pull, SecretRef, Volume};

use crate::failure::Failure;
use crate::{complete, working_dir};

#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("container").args(["image", "rootfs"]))]
pub(super) struct ContainerArgs {
    /// Run in a container of this image, with Docker or Podman
    ///
    /// Without a command, the image's default command runs. See `windlass help containers`.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    image: Option<String>,
    /// Use a root file system from the node: DIR, FILE.tar or oci:DIR:TAG
    ///
    /// The task runs in a copy of it. This needs no container engine, and no root.
    #[arg(long, value_name = "FILES", value_parser = NonEmptyStringValueParser::new())]
    #[arg(hide_short_help = true)]
    rootfs: Option<String>,
    /// When to pull the image: `missing` (default), `always` or `never`
    #[arg(long, value_name = "WHEN", requires = "image", hide_short_help = true)]
    #[arg(value_parser = ["missing", "always", "never"], hide_possible_values = true)]
    pull: Option<String>,
    /// Log in to the image's registry with the named secret, which is USER:PASSWORD
    #[arg(long, value_name = "NAME", requires = "image", hide_short_help = true)]
    #[arg(add = ArgValueCandidates::new(complete::secrets))]
    registry_secret: Option<String>,
    /// Mount a path of the node, or a volume of the engine (can be repeated)
    #[arg(long = "volume", value_name = "SOURCE:TARGET[:ro]", value_parser = Volume::parse)]
    #[arg(requires = "container", hide_short_help = true)]
    volumes: Vec<Volume>,
    /// Run as USER in the container
    ///
    /// Default: the task's user if a path of the node is mounted, and otherwise the image's.
    #[arg(long, value_name = "USER[:GROUP]", requires = "container", hide_short_help = true)]
    container_user: Option<String>,
    /// Network of the container: `host`, `none`, or one of the engine
    #[arg(long, value_name = "NAME", requires = "container", hide_short_help = true)]
    network: Option<String>,
    /// Let the command itself be process 1 of the container
    #[arg(long, requires = "container", hide_short_help = true)]
    no_init: bool,
    /// Replace the entry point of the image; `''` removes it
    #[arg(long, value_name = "PROGRAM", requires = "container", hide_short_help = true)]
    entrypoint: Option<String>,
}

impl ContainerArgs {
    /// Whether the task runs in a container.
    pub(super) fn is_set(&self) -> bool {
        self.image.is_some() || self.rootfs.is_some()
    }

    pub(super) fn container(&self) -> Result<Option<Container>, Failure> {
        if !self.is_set() {
            return Ok(None);
        }
        let mut container = Container {
            image: self.image.clone().unwrap_or_default(),
            rootfs: self.rootfs.clone().unwrap_or_default(),
            pull: match self.pull.as_deref() {
                Some("always") => Pull::Always,
                Some("never") => Pull::Never,
                _ => Pull::Missing,
            },
            registry_secret: self.registry_secret.as_deref().map(SecretRef::new),
            volumes: self.volumes.clone(),
            user: self.container_user.clone().unwrap_or_default(),
            network: self.network.clone().unwrap_or_default(),
            no_init: self.no_init,
            entrypoint: self.entrypoint.clone(),
        };
        container.make_absolute(&working_dir::directory(None)?);
        Ok(Some(container))
    }
}
