//! The work that a fault keeps away from its node, and which tasks belong to that work.
//!
//! The replicated state checks placements with it, so a change of what a task needs takes a new level of records.

use std::fmt;

use crate::job::image_reference::Reference;
use crate::{Pull, TaskSpec};

/// The work that a fault keeps away from its node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnfitFor {
    /// None, because a single task can cause the fault, and must not close the node to others.
    Nothing,
    /// Work that needs the data disk. Every task does, for its output.
    DataDisk,
    /// All work but the tasks that may use the reserve of the data disk.
    DiskSpace,
    /// Work that needs this absolute directory, or something below it.
    Directory(String),
    /// The same for a directory that does not exist on the node. It may just be mistyped, so the work is kept away
    /// only after another node was seen to have it, and never if it has no choice of nodes.
    MissingDirectory {
        /// The first part of a directory that is missing.
        path: String,
        /// Whether its parent looks like a mount point without its file system.
        is_unmounted: bool,
    },
    /// Work with an image.
    ContainerEngine,
    /// Work with an image that the node is still trying to pull.
    Image {
        /// Its name, in full.
        name: String,
        /// Whether the node has an older copy, so that only the tasks with `pull: always` have to wait.
        has_copy: bool,
    },
    /// Work on the GPU with this number. The node offers its other GPUs.
    Gpu(u32),
    /// All work.
    AllWork,
}

impl UnfitFor {
    /// Reads the form that is sent and stored. `None` for one of a later version.
    pub fn parse(text: &str) -> Option<UnfitFor> {
        match text.split_once(':').unwrap_or((text, "")) {
            ("nothing", "") => Some(Self::Nothing),
            ("data_disk", "") => Some(Self::DataDisk),
            ("disk_space", "") => Some(Self::DiskSpace),
            ("directory", path) => Some(Self::Directory(path.to_owned())),
            (kind @ ("missing" | "unmounted"), path) => Some(Self::MissingDirectory {
                path: path.to_owned(),
                is_unmounted: kind == "unmounted",
            }),
            ("container_engine", "") => Some(Self::ContainerEngine),
            (kind @ ("image" | "newer_image"), name) => {
                Some(Self::Image { name: name.to_owned(), has_copy: kind == "newer_image" })
            }
            ("gpu", number) => number.parse().ok().map(Self::Gpu),
            ("all_work", "") => Some(Self::AllWork),
            _ => None,
        }
    }

    /// Whether a task belongs to this work. None is bound to a GPU before it is placed.
    pub fn includes(&self, task: &TaskSpec) -> bool {
        match self {
            Self::Nothing | Self::Gpu(_) => false,
            Self::MissingDirectory { .. } if task.is_pinned() => false,
            Self::Directory(_) | Self::MissingDirectory { .. } => self.is_needed_by(task),
            Self::DiskSpace => !task.may_use_disk_reserve(),
            Self::ContainerEngine => !task.container.image.is_empty(),
            Self::Image { has_copy: true, .. } if task.container.pull != Pull::Always => false,
            Self::Image { name, .. } => {
                let image = &task.container.image;
                !image.is_empty() && Reference::parse(image).in_full() == *name
            }
            Self::DataDisk | Self::AllWork => true,
        }
    }

    /// The directory that this work needs, if it is defined by one.
    pub fn directory(&self) -> Option<&str> {
        match self {
            Self::Directory(path) | Self::MissingDirectory { path, .. } => Some(path),
            _ => None,
        }
    }

    /// Whether a path is the directory of this work, or below it.
    pub fn covers(&self, path: &str) -> bool {
        self.directory().is_some_and(|directory| is_within(path, directory))
    }

    /// Whether the start of a task opens the directory of this work, or something below it.
    pub fn is_needed_by(&self, task: &TaskSpec) -> bool {
        paths_on_node(task).any(|path| self.covers(path))
    }

    /// Whether it is about a directory that does not exist on the node.
    pub fn is_missing_directory(&self) -> bool {
        matches!(self, Self::MissingDirectory { .. })
    }

    /// The image that this work needs, if it is defined by one.
    pub fn image(&self) -> Option<&str> {
        match self {
            Self::Image { name, .. } => Some(name),
            _ => None,
        }
    }

    /// The words for this work; `None` if it is all work or none.
    pub fn some_work(&self) -> Option<String> {
        match self {
            Self::Nothing | Self::DataDisk | Self::AllWork => None,
            Self::Directory(path) | Self::MissingDirectory { path, .. } => {
                Some(format!("tasks that need `{path}`"))
            }
            Self::DiskSpace => Some("tasks that have files or could run elsewhere".to_owned()),
            Self::ContainerEngine => Some("tasks with an image".to_owned()),
            Self::Image { name, has_copy: false } => Some(format!("tasks with the image `{name}`")),
            Self::Image { name, has_copy: true } => Some(format!("tasks that pull `{name}` anew")),
            Self::Gpu(number) => Some(format!("tasks from GPU {number}")),
        }
    }
}

/// The form that is sent and stored.
impl fmt::Display for UnfitFor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("nothing"),
            Self::DataDisk => f.write_str("data_disk"),
            Self::DiskSpace => f.write_str("disk_space"),
            Self::Directory(path) => write!(f, "directory:{path}"),
            Self::MissingDirectory { path, is_unmounted: false } => write!(f, "missing:{path}"),
            Self::MissingDirectory { path, is_unmounted: true } => write!(f, "unmounted:{path}"),
            Self::ContainerEngine => f.write_str("container_engine"),
            Self::Image { name, has_copy: false } => write!(f, "image:{name}"),
            Self::Image { name, has_copy: true } => write!(f, "newer_image:{name}"),
            Self::Gpu(number) => write!(f, "gpu:{number}"),
            Self::AllWork => f.write_str("all_work"),
        }
    }
}

/// The paths that the node has to open to start a task. What its command opens later is not known.
fn paths_on_node(task: &TaskSpec) -> impl Iterator<Item = &str> {
    let container = &task.container;
    let program = task.command.first().map_or("", String::as_str);
    let output = &task.process.output;
    let of_process = [task.cwd.as_str(), program, output.stdout.as_str(), output.stderr.as_str()];

    // In a container, the paths of the process are not those of the node.
    let is_contained = !container.image.is_empty() || !container.rootfs.is_empty();
    container.paths_on_node().chain(if is_contained { [""; 4] } else { of_process })
}

/// Compares the texts, because links can be resolved only on the node.
fn is_within(path: &str, directory: &str) -> bool {
    let rest = path.strip_prefix(directory.trim_end_matches('/'));
    path.starts_with('/') && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Volume;

    fn needs_home(change: impl FnOnce(&mut TaskSpec)) -> bool {
        let mut task = TaskSpec::new(vec!["true".to_owned()]);
        change(&mut task);
        UnfitFor::Directory("/home".to_owned()).includes(&task)
    }

    #[test]
    fn a_process_needs_the_directories_of_its_start() {
        for (cwd, needs) in
            [("/home", true), ("/home/ann", true), ("/homes", false), ("/", false), ("home", false)]
        {
            assert_eq!(needs_home(|task| task.cwd = cwd.to_owned()), needs, "{cwd}");
        }
        assert!(needs_home(|task| task.command[0] = "/home/ann/train".to_owned()));
        assert!(needs_home(|task| task.process.output.stderr = "/home/ann/log".to_owned()));
    }

    #[test]
    fn a_container_needs_only_what_it_takes_from_the_node() {
        let with_volume = |volume| {
            needs_home(|task| {
                task.cwd = "/home/ann".to_owned();
                task.container.image = "debian".to_owned();
                task.container.volumes = vec![Volume::parse(volume).unwrap()];
            })
        };
        assert!(with_volume("/home/ann:/data"));
        assert!(!with_volume("/data:/home/ann"));
        assert!(needs_home(|task| task.container.rootfs = "oci:/home/ann/image:new".to_owned()));
    }

    #[test]
    fn a_failing_pull_keeps_away_only_the_tasks_that_need_it() {
        let is_kept_away = |has_copy, image: &str, pull| {
            let need = UnfitFor::Image { name: "docker.io/library/a:latest".to_owned(), has_copy };
            assert_eq!(UnfitFor::parse(&need.to_string()).as_ref(), Some(&need));
            let mut task = TaskSpec::new(Vec::new());
            task.container.image = image.to_owned();
            task.container.pull = pull;
            need.includes(&task)
        };
        assert!(is_kept_away(false, "a", Pull::Missing));
        assert!(is_kept_away(true, "a", Pull::Always));
        assert!(!is_kept_away(true, "a", Pull::Missing));
        assert!(!is_kept_away(false, "a:1", Pull::Always));
    }

    #[test]
    fn each_form_is_read_back() {
        let directory = UnfitFor::Directory("/mnt/a:b".to_owned());
        let of_disk = [UnfitFor::DataDisk, UnfitFor::DiskSpace];
        for one in
            of_disk.into_iter().chain([directory, UnfitFor::ContainerEngine, UnfitFor::Gpu(3)])
        {
            assert_eq!(UnfitFor::parse(&one.to_string()), Some(one));
        }
    }
}
