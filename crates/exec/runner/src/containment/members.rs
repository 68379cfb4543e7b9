//! Lists the processes of an attempt from another thread than the one that owns its tree.

use std::collections::HashMap;
use std::os::fd::AsFd;
use std::path::PathBuf;

use model::{Attempt, NodeId};

use super::procfs::{self, Process};
use super::{Tree, cgroupfs, weak};
use crate::spawn::Pid;

/// What identifies the processes of an attempt. After its end, this may match those of another.
#[derive(Clone, Debug)]
pub enum Members {
    /// Those in the cgroup with this directory.
    Cgroup(PathBuf),
    /// Those with these properties.
    Weak(weak::Tree),
}

/// The processes of the machine. They are read at most once, for any number of attempts.
#[derive(Debug, Default)]
pub struct ProcessTable(Option<HashMap<Pid, Process>>);

impl Members {
    /// The processes of a tree whose first process is set.
    pub fn of(tree: &Tree) -> Members {
        match tree {
            Tree::V2(cgroup) => Members::Cgroup(cgroup.path.clone()),
            Tree::V1(cgroup) => Members::Cgroup(cgroup.path.clone()),
            Tree::Weak(tree) => Members::Weak(tree.clone()),
        }
    }

    /// The processes that an engine has started for `shim`, which only their variables identify.
    pub fn of_engine(node_id: NodeId, attempt: Attempt, shim: Pid) -> Members {
        let mut tree = weak::Tree::new(node_id);
        tree.set_main(attempt, shim);
        tree.expect_guests();
        Members::Weak(tree)
    }

    /// Notes that processes may join the attempt which the supervisor has not started.
    pub fn expect_guests(&mut self) {
        if let Members::Weak(tree) = self {
            tree.expect_guests();
        }
    }

    /// The processes as they are now. One that is just starting or changing its parent may be missing.
    pub fn list(&self, table: &mut ProcessTable) -> Vec<Pid> {
        match self {
            Members::Cgroup(path) => {
                let dir = cgroupfs::open_dir(path);
                dir.map(|dir| cgroupfs::processes(dir.as_fd())).unwrap_or_default()
            }
            Members::Weak(tree) => {
                tree.members(table.0.get_or_insert_with(|| procfs::processes().unwrap_or_default()))
            }
        }
    }
}
