//! Enforces the limits of attempts and measures their memory, with the controllers of cgroups.
//!
//! In cgroup v2 they act on the cgroup that contains the attempt. In v1 each has a hierarchy of its
//! own, which the first process enters as well. A machine may have some controllers in each.

mod delegation;
mod group;
mod settings;

use std::io;
use std::path::{Path, PathBuf};

use model::{Controllers, NodeId};

pub use group::ResourceGroup;
pub use settings::Settings;

use super::cgroupfs;
use super::mounts::{Mounts, base_name};

/// Where the cgroups of a controller are.
#[derive(Clone, Debug)]
struct Hierarchy {
    controller: Controllers,
    /// The directory that holds those of this node.
    base: PathBuf,
    is_v2: bool,
}

/// The controllers that a node can use.
#[derive(Debug, Default)]
pub(super) struct Limiter {
    hierarchies: Vec<Hierarchy>,
    /// Why it cannot use the others.
    reason: String,
    v2_base: Option<PathBuf>,
}

impl Limiter {
    /// No controllers, for this reason.
    pub(super) fn none(reason: &str) -> Limiter {
        Limiter { reason: reason.to_owned(), ..Limiter::default() }
    }

    /// Takes each controller where the machine has it. `v2_base` is the node's cgroup v2, if that
    /// contains its attempts.
    pub(super) fn open(node_id: NodeId, v2_base: Option<&Path>) -> Limiter {
        let mounts = Mounts::read();
        let mut limiter = Limiter { v2_base: v2_base.map(Path::to_owned), ..Limiter::default() };
        for (controller, name) in Controllers::EACH {
            let opened = match (mounts.v1_controller(controller), v2_base) {
                (Some(own), _) => {
                    let base = own.join(base_name(node_id));
                    let failed =
                        |error| format!("cannot make a cgroup in `{}`: {error}", own.display());
                    cgroupfs::make(&base).map(|()| (base, false)).map_err(failed)
                }
                (None, Some(base)) => {
                    delegation::enable(base, name).map(|()| (base.to_owned(), true))
                }
                (None, None) => Err(format!("the controller `{name}` is not mounted")),
            };
            match opened {
                Ok((base, is_v2)) => {
                    limiter.hierarchies.push(Hierarchy { controller, base, is_v2 })
                }
                Err(reason) if limiter.reason.is_empty() => limiter.reason = reason,
                Err(_) => {}
            }
        }
        limiter.weigh_node();
        limiter
    }

    /// The controllers that another process has opened: those of v1 that have their directory among
    /// `v1_bases`, and the others in `v2_base`.
    pub(super) fn of_other_process(
        controllers: Controllers,
        v2_base: Option<&Path>,
        v1_bases: &[&Path],
    ) -> Limiter {
        let mounts = Mounts::read();
        let hierarchy = |controller: Controllers| match mounts.v1_mount_point(controller) {
            Some(top) => {
                let base = v1_bases.iter().find(|base| base.starts_with(&top))?;
                Some(Hierarchy { controller, base: base.into(), is_v2: false })
            }
            None => Some(Hierarchy { controller, base: v2_base?.into(), is_v2: true }),
        };
        let used = Controllers::EACH.into_iter().filter(|(one, _)| controllers.contains(*one));
        let hierarchies = used.filter_map(|(one, _)| hierarchy(one)).collect();
        Limiter { hierarchies, ..Limiter::default() }
    }

    /// Sets up again what [`Limiter::open`] has set up, as far as it is missing.
    pub(super) fn restore(&self) -> io::Result<()> {
        for Hierarchy { controller, base, is_v2 } in &self.hierarchies {
            if *is_v2 {
                delegation::enable(base, &controller.to_string()).map_err(io::Error::other)?
            } else {
                std::fs::create_dir_all(base)?
            }
        }
        self.weigh_node();
        Ok(())
    }

    /// Against other programs, the tasks together count as one process for each CPU, as they
    /// would without a cgroup.
    fn weigh_node(&self) {
        let cpus = std::thread::available_parallelism().map_or(1, |count| count.get() as u64);
        let nice = rustix::process::getpriority_process(None).ok();
        for cpu in self.hierarchies.iter().filter(|one| one.controller == Controllers::CPU) {
            let (file, weight) =
                settings::weight_file(settings::weight(cpus * 1000, nice), cpu.is_v2);
            // With the default weight, tasks still run.
            let _ = std::fs::write(cpu.base.join(file), weight);
        }
    }

    /// The controllers that work, and why the others do not.
    pub(super) fn enforcement(&self) -> (Controllers, &str) {
        (self.hierarchies.iter().map(|one| one.controller).collect(), &self.reason)
    }

    /// The node's directories in the hierarchies of v1.
    pub(super) fn v1_bases(&self) -> impl Iterator<Item = &Path> {
        self.hierarchies.iter().filter(|one| !one.is_v2).map(|one| one.base.as_path())
    }

    /// Applies the settings to the cgroups with this name, and creates those of v1.
    pub(super) fn make(&self, name: &str, settings: &Settings) -> io::Result<ResourceGroup> {
        ResourceGroup::make(&self.hierarchies, name, settings)
    }

    /// Removes what it has made. The node's cgroup v2 must be gone by then.
    pub(super) fn close(self) {
        self.v1_bases().for_each(|base| _ = cgroupfs::remove(base));
        if let Some(base) = &self.v2_base {
            delegation::undo(base);
        }
    }
}
