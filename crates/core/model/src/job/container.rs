//! The container that the attempts of a task run in.

use std::fmt;

use super::secret::SecretRef;
use crate::rare::shared_default;
use crate::text::InvalidAmount;

/// The container of a task. It has one of `image` and `rootfs`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Container {
    /// The image that an engine runs, such as `busybox:1.36`.
    pub image: String,
    /// The files that become the root of namespaces of Windlass's own: see [`Rootfs`].
    pub rootfs: String,
    /// When the image is pulled.
    pub pull: Pull,
    /// The named secret with `USER:PASSWORD` for the image's registry.
    pub registry_secret: Option<SecretRef>,
    /// What it sees of the node.
    pub volumes: Vec<Volume>,
    /// `USER` or `USER:GROUP` in the container, by name or number; empty for the default.
    pub user: String,
    /// `host`, `none`, or a network of the engine; empty for the default.
    pub network: String,
    /// Whether the command itself is process 1.
    pub no_init: bool,
    /// Replaces the image's entry point. An empty text removes it.
    pub entrypoint: Option<String>,
}

shared_default!(Container);

/// When an image is pulled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pull {
    /// If the node lacks it.
    #[default]
    Missing,
    /// When a run resolves its name.
    Always,
    /// Never: the node must have it.
    Never,
}

/// A path of the node, a volume of the engine or a part of the attempt's directory, which appears in
/// the container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    /// An absolute path, the name of a volume, or a path that begins with [`Volume::WORK_DIR`].
    pub source: String,
    /// The absolute path in the container.
    pub target: String,
    /// Whether the container cannot change it.
    pub read_only: bool,
}

/// Where the files of a root file system are, on the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rootfs<'a> {
    /// A directory, or a tar file.
    Path(&'a str),
    /// An image in a directory with the layout of OCI.
    Oci {
        /// The directory.
        dir: &'a str,
        /// The name of the image there; empty if there is only one.
        tag: &'a str,
    },
}

impl Container {
    /// The label of nodes that have a container engine. Tasks with an image need it.
    pub const ENGINE_LABEL: &str = "container-engine";
    /// The variable in which the registry's secret travels to the node. No task sees it.
    pub const REGISTRY_VARIABLE: &str = "WINDLASS_REGISTRY_SECRET";
    /// The maximum number of volumes.
    pub const VOLUMES_MAX: usize = 32;
    /// The maximum length of a name or a path, in bytes.
    pub const TEXT_BYTES_MAX: usize = 512;

    /// The paths of the node that it mounts: volumes, and the root file system.
    pub fn paths_on_node(&self) -> impl Iterator<Item = &str> {
        let sources = self.volumes.iter().map(|volume| volume.source.as_str());
        sources.chain([Rootfs::parse(&self.rootfs).path()]).filter(|path| path.starts_with('/'))
    }
}

impl Pull {
    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Pull::Missing => "missing",
            Pull::Always => "always",
            Pull::Never => "never",
        }
    }
}

impl Volume {
    /// Begins a source in the directory of the attempt.
    pub const WORK_DIR: &str = "$WINDLASS_WORKDIR/";

    /// Parses `SOURCE[:TARGET][:ro]`. Without a target, a path stays what it is.
    pub fn parse(text: &str) -> Result<Volume, InvalidAmount> {
        let mut parts: Vec<&str> = text.split(':').collect();
        let mode =
            if parts.len() > 1 { parts.pop_if(|last| matches!(*last, "ro" | "rw")) } else { None };
        match (&parts[..], parts.last()) {
            ([source] | [source, _], Some(target))
                if !source.is_empty() && target.starts_with('/') =>
            {
                Ok(Volume {
                    source: (*source).to_owned(),
                    target: (*target).to_owned(),
                    read_only: mode == Some("ro"),
                })
            }
            _ => Err(InvalidAmount {
                text: text.to_owned(),
                expected: "a volume such as `/srv/data:/data` or `/srv/data:/data:ro`",
            }),
        }
    }

    /// Whether it is a path of the node.
    pub fn is_path(&self) -> bool {
        self.source.starts_with('/')
    }

    /// Its path in the directory of the attempt, if it is a part of that.
    pub fn part(&self) -> Option<&str> {
        self.source.strip_prefix(Volume::WORK_DIR)
    }

    /// Whether its source is a path that starts in some directory of the client.
    pub fn is_relative(&self) -> bool {
        let is_no_name = self.source.starts_with('.') || self.source.contains('/');
        is_no_name && !self.is_path() && self.part().is_none()
    }
}

impl fmt::Display for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}{}", self.source, self.target, if self.read_only { ":ro" } else { "" })
    }
}

impl<'a> Rootfs<'a> {
    /// Reads `DIR`, `FILE.tar`, `oci:DIR` or `oci:DIR:TAG`.
    pub fn parse(text: &'a str) -> Rootfs<'a> {
        let Some(rest) = text.strip_prefix("oci:") else { return Rootfs::Path(text) };
        let (dir, tag) = rest.split_once(':').unwrap_or((rest, ""));
        Rootfs::Oci { dir, tag }
    }

    /// The path on the node.
    pub fn path(self) -> &'a str {
        match self {
            Rootfs::Path(path) | Rootfs::Oci { dir: path, .. } => path,
        }
    }
}

impl Container {
    /// Whether it mounts parts of the attempt's directory, instead of all of it as `/work`.
    pub fn mounts_parts(&self) -> bool {
        self.volumes.iter().any(|volume| volume.part().is_some())
    }

    /// Lets relative paths start in `dir`.
    pub fn make_absolute(&mut self, dir: &str) {
        let absolute = |path: &str| {
            let names = dir.split('/').chain(path.split('/'));
            names
                .filter(|name| !matches!(*name, "" | "."))
                .fold(String::new(), |all, name| all + "/" + name)
        };
        let path = Rootfs::parse(&self.rootfs).path();
        if !path.is_empty() && !path.starts_with('/') {
            let at = if self.rootfs.starts_with("oci:") { "oci:".len() } else { 0 };
            let range = at..at + path.len();
            let path = absolute(path);
            self.rootfs.replace_range(range, &path);
        }
        for volume in self.volumes.iter_mut().filter(|volume| volume.is_relative()) {
            volume.source = absolute(&volume.source);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_are_written_as_for_docker() {
        let read = |text| Volume::parse(text).map(|volume| volume.to_string()).ok();
        assert_eq!(read("/a").as_deref(), Some("/a:/a"));
        assert_eq!(read("/a:ro").as_deref(), Some("/a:/a:ro"));
        assert_eq!(read("cache:/b:rw").as_deref(), Some("cache:/b"));
        assert_eq!(["", "ro", "a", ":/b", "/a:b", "/a:/b:z"].map(read), [const { None }; 6]);
    }

    #[test]
    fn relative_paths_start_in_the_directory_and_names_stay() {
        let volumes = ["./in:/in", ".:/all", "cache:/c", "$WINDLASS_WORKDIR/a:/a"]
            .map(|text| Volume::parse(text).unwrap());
        let mut container = Container {
            rootfs: "oci:o:v1".into(),
            volumes: volumes.into(),
            ..Container::default()
        };
        container.make_absolute("/home/ann");
        let sources: Vec<_> = container.volumes.iter().map(|volume| &volume.source).collect();
        assert_eq!(sources, ["/home/ann/in", "/home/ann", "cache", "$WINDLASS_WORKDIR/a"]);
        assert_eq!(container.rootfs, "oci:/home/ann/o:v1");
    }
}
