//! Tracks the whole process tree of a task: signals it, kills it, and proves it gone.
//!
//! | kind | identifies the tree by | proof that it is gone |
//! | --- | --- | --- |
//! | `cgroup-v2` | the cgroup its first process was created in | `populated 0` |
//! | `cgroup-v1` | a cgroup of the freezer (or pids) hierarchy that its first process entered | no process listed |
//! | `weak` | descent, session, process group, environment variables | none found |
//!
//! Empty cgroups are pooled and reused, so that a short task does not cost a directory. A pid alone
//! identifies nothing, because pids are reused. So a process is signalled only while a frozen
//! cgroup, or a parent that has not reaped it, keeps its pid from being reused.
//!
//! Any empty cgroup may disappear at any time: systemd removes them whenever the daemon's unit stops.

mod cgroupfs;
mod devices;
mod footprint;
mod kind;
mod limits;
mod members;
mod mounts;
mod nested_cgroups;
pub mod predecessor;
mod procfs;
pub mod record;
mod tree;
mod v1;
mod v2;
mod weak;

use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use model::{Controllers, NodeId};

pub use footprint::Footprint;
pub use kind::{Error, Kind, UnknownKind};
use limits::Limiter;
pub use limits::{ResourceGroup, Settings};
pub use members::{Members, ProcessTable};
pub use mounts::cgroup_dirs;
pub use nested_cgroups::is_gone;
pub use procfs::{boot_id, has_executed, kill_children, lower_oom_score, reap_ended_children};
pub use tree::Tree;

use crate::spawn::{Pid, Spawner};

/// How many empty cgroups are kept for reuse.
const IDLE_MAX: usize = 256;
/// How many of them may have other settings than are needed, and how many keep their files open.
const IDLE_FEW: usize = 4;

/// The processes of an attempt, for a caller outside of the supervisor. Without a cgroup, these are
/// the session of its main process and the descendants of that process.
pub(crate) fn processes_of(main: Pid, cgroup: Option<&Path>) -> Vec<Pid> {
    if let Some(cgroup) = cgroup {
        let dir = cgroupfs::open_dir(cgroup);
        return dir.map(|dir| cgroupfs::processes(dir.as_fd())).unwrap_or_default();
    }
    let all = procfs::processes().unwrap_or_default();
    let is_member = |pid: &Pid| all[pid].session == main || weak::descends(*pid, main, &all);
    all.keys().copied().filter(is_member).collect()
}

/// The containment of a node's tasks.
#[derive(Debug)]
pub struct Containment {
    node_id: NodeId,
    cgroups: Cgroups,
    limiter: Limiter,
    /// The oldest first.
    idle: Vec<(Tree, ResourceGroup)>,
    /// The trees of ended attempts in which a killed process is still blocked.
    abandoned: Vec<(Tree, ResourceGroup)>,
    /// How many cgroups were made, which gives each its name.
    made: u64,
}

#[derive(Debug)]
enum Cgroups {
    V2(v2::Cgroups),
    V1(v1::Cgroups),
    Weak,
}

impl Containment {
    /// Opens this kind of containment, and tests it with a process that does nothing.
    pub fn open(kind: Kind, node_id: NodeId, spawner: &mut Spawner) -> Result<Containment, Error> {
        let mounts = mounts::Mounts::read();
        let name = mounts::base_name(node_id);
        let missing = || Error::Missing { kind, why: "no such hierarchy is mounted" };
        let (cgroups, limiter) = match kind {
            Kind::Weak => (Cgroups::Weak, Limiter::none("it may not create cgroups")),
            Kind::V2 => {
                let base = mounts.v2().ok_or_else(missing)?.join(name);
                let cgroups = v2::Cgroups::open(base.clone(), spawner.clones_into_cgroup())?;
                (Cgroups::V2(cgroups), Limiter::open(node_id, Some(&base)))
            }
            Kind::V1 => {
                let (parent, freezes) = mounts.v1().ok_or_else(missing)?;
                let cgroups = v1::Cgroups::open(parent.join(name), freezes)?;
                (Cgroups::V1(cgroups), Limiter::open(node_id, None))
            }
        };

        let mut containment = Containment {
            node_id,
            cgroups,
            limiter,
            idle: Vec::new(),
            abandoned: Vec::new(),
            made: 0,
        };
        match containment.self_test(spawner) {
            Ok(()) => Ok(containment),
            Err(source) => {
                let path = containment.base().map(Path::to_owned).unwrap_or_default();
                containment.close();
                Err(Error::Refused { kind, what: "starting a process in", path, source })
            }
        }
    }

    /// Tests whether a process can still start in a new cgroup.
    pub fn probe(&mut self) -> io::Result<()> {
        if self.kind() == Kind::Weak {
            return Ok(());
        }
        let mut spawner = Spawner::new(false)?;
        // An idle cgroup would hide that no new one can be made.
        for (tree, group) in std::mem::take(&mut self.idle) {
            self.remove(tree, group);
        }
        let (tree, group) = self.take(&Settings::default())?;
        self.put_back(tree, group);

        match self.self_test(&mut spawner) {
            // Cgroups can be made, so the machine is only short of processes or memory.
            Err(error) if matches!(error.raw_os_error(), Some(libc::EAGAIN | libc::ENOMEM)) => {
                Ok(())
            }
            tested => tested,
        }
    }

    fn self_test(&mut self, spawner: &mut Spawner) -> io::Result<()> {
        let (tree, group) = self.take(&Settings::default())?;
        let tried = spawner.probe(tree.entry(), group.entries());
        if let Ok(pid) | Err(crate::spawn::SpawnFailure { pid: Some(pid), .. }) = tried {
            procfs::wait_for(pid);
        }
        if let Err(failure) = tried {
            self.remove(tree, group);
            return Err(failure.error);
        }
        // The kernel may count the last process for a moment after it was reaped.
        for _ in 0..1000 {
            if tree.is_empty()? {
                self.put_back(tree, group);
                return Ok(());
            }
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        Err(io::Error::other("a process that has ended is still counted"))
    }

    /// The kind of this containment.
    pub fn kind(&self) -> Kind {
        match self.cgroups {
            Cgroups::V2(_) => Kind::V2,
            Cgroups::V1(_) => Kind::V1,
            Cgroups::Weak => Kind::Weak,
        }
    }

    /// The directory that holds all its cgroups.
    pub fn base(&self) -> Option<&Path> {
        match &self.cgroups {
            Cgroups::V2(cgroups) => Some(cgroups.base()),
            Cgroups::V1(cgroups) => Some(cgroups.base()),
            Cgroups::Weak => None,
        }
    }

    /// Its other directories, in the hierarchies of v1 that limit attempts.
    pub fn limit_bases(&self) -> impl Iterator<Item = &Path> {
        self.limiter.v1_bases()
    }

    /// The limits that its cgroups enforce, and why they do not enforce the others.
    pub fn enforcement(&self) -> (Controllers, &str) {
        self.limiter.enforcement()
    }

    /// Whether it closes the devices that settings name.
    pub fn closes_devices(&self) -> bool {
        self.kind() == Kind::V2 && devices::can_close()
    }

    /// An empty tree for an attempt, and the cgroups that limit it.
    pub fn take(&mut self, settings: &Settings) -> io::Result<(Tree, ResourceGroup)> {
        let (tree, mut group) = match self.take_idle(settings) {
            Some(idle) => idle,
            None => self.make(settings).or_else(|_| {
                self.restore_bases()?;
                self.make(settings)
            })?,
        };
        match group.open_entries() {
            Ok(()) => Ok((tree, group)),
            Err(error) => {
                self.remove(tree, group);
                Err(error)
            }
        }
    }

    /// The newest idle cgroups with these settings that still exist in every hierarchy.
    fn take_idle(&mut self, settings: &Settings) -> Option<(Tree, ResourceGroup)> {
        loop {
            let at = self.idle.iter().rposition(|(_, group)| group.has(settings))?;
            let (tree, group) = self.idle.remove(at);
            if tree.dir().into_iter().chain(group.dirs()).all(Path::exists) {
                return Some((tree, group));
            }
            self.remove(tree, group);
        }
    }

    /// Creates the directories that hold its cgroups if they are missing, with their controllers.
    fn restore_bases(&self) -> io::Result<()> {
        self.base().map(std::fs::create_dir_all).transpose()?;
        self.limiter.restore()
    }

    fn make(&mut self, settings: &Settings) -> io::Result<(Tree, ResourceGroup)> {
        // Idle cgroups keep descriptors too, so they must not add up with those in use.
        if self.idle.len() > IDLE_FEW {
            let (tree, group) = self.idle.remove(0);
            self.remove(tree, group);
        }
        self.made += 1;
        let name = self.made.to_string();
        let tree = match &self.cgroups {
            Cgroups::V2(cgroups) => Tree::V2(cgroups.make(&name, &settings.closed_devices)?),
            Cgroups::V1(cgroups) => Tree::V1(cgroups.make(&name)?),
            Cgroups::Weak => Tree::Weak(weak::Tree::new(self.node_id)),
        };
        match self.limiter.make(&name, settings) {
            Ok(group) => Ok((tree, group)),
            Err(error) => {
                tree.remove();
                Err(error)
            }
        }
    }

    /// Returns an empty tree, for reuse if nothing of its attempt remains in it.
    pub fn put_back(&mut self, tree: Tree, mut group: ResourceGroup) {
        if self.idle.len() >= IDLE_MAX || !group.is_reusable() || !tree.is_reusable() {
            return self.remove(tree, group);
        }
        if self.idle.len() >= 2 * IDLE_FEW {
            group.close_files();
        }
        self.idle.push((tree, group));
    }

    /// Removes the cgroups of an empty tree.
    pub fn remove(&mut self, tree: Tree, group: ResourceGroup) {
        group.remove();
        tree.remove();
    }

    /// Takes back a tree whose processes are killed, but not gone yet.
    pub fn abandon(&mut self, tree: Tree, mut group: ResourceGroup) {
        group.close_files();
        self.abandoned.push((tree, group));
    }

    /// Whether an abandoned tree may still have a process.
    pub fn has_abandoned(&self) -> bool {
        !self.abandoned.is_empty()
    }

    /// Removes the cgroups of the abandoned trees that have become empty.
    pub fn remove_abandoned(&mut self) {
        let empty = self.abandoned.extract_if(.., |(tree, _)| tree.is_empty().unwrap_or(true));
        for (tree, group) in empty {
            group.remove();
            tree.remove();
        }
    }

    /// Removes the cgroups, which must all be empty.
    pub fn close(self) {
        match self.cgroups {
            Cgroups::V2(cgroups) => cgroups.close(),
            Cgroups::V1(cgroups) => cgroups.close(),
            Cgroups::Weak => {}
        }
        self.limiter.close();
    }
}
