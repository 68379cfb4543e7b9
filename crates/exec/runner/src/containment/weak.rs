//! Containment without cgroups: a tree consists of the processes that descend from the first one,
//! share its session or process group, or carry the attempt's environment variables.
//!
//! The supervisor adopts all orphans below it, so all processes of its attempts, and no others,
//! descend from it. The first process is reaped last, because its pid identifies the tree for as
//! long as it is not reaped. A process can escape by starting a new session, losing its parents
//! *and* clearing its environment, which is why this kind is called weak.
//!
//! The commands of `windlass exec` descend from the daemon instead. Only once there may be one are the variables of
//! all processes read, which is slow.

use std::collections::{HashMap, HashSet};
use std::io;

use model::{Attempt, NodeId};

use super::procfs::{self, Process};
use crate::spawn::Pid;

/// How often processes are listed again while they keep changing.
const LOOKS_MAX: usize = 8;

/// The processes of an attempt.
#[derive(Clone, Debug)]
pub struct Tree {
    node_id: NodeId,
    main: Pid,
    variables: Vec<String>,
    stopped: HashSet<Pid>,
    has_guests: bool,
}

impl Tree {
    pub(super) fn new(node_id: NodeId) -> Tree {
        Tree { node_id, main: 0, variables: Vec::new(), stopped: HashSet::new(), has_guests: false }
    }

    pub(super) fn set_main(&mut self, attempt: Attempt, main: Pid) {
        self.main = main;
        self.has_guests = false;
        self.variables = vec![
            format!("{}={}", task_variables::NODE_ID, self.node_id),
            format!("{}={}", task_variables::ELEMENT, attempt.element.uuid()),
            format!("{}={}", task_variables::ATTEMPT, attempt.number),
        ];
    }

    pub(super) fn expect_guests(&mut self) {
        self.has_guests = true;
    }

    /// Stops every process, and those that were forked meanwhile.
    pub(super) fn freeze(&mut self) -> io::Result<()> {
        for _ in 0..LOOKS_MAX {
            let found = self.find()?;
            let new: Vec<Pid> = found.into_iter().filter(|pid| self.stopped.insert(*pid)).collect();
            if new.is_empty() {
                break;
            }
            for pid in new.iter() {
                procfs::signal(*pid, libc::SIGSTOP);
            }
        }
        Ok(())
    }

    pub(super) fn thaw(&mut self) -> io::Result<()> {
        self.stopped.clear();
        for pid in self.find()? {
            procfs::signal(pid, libc::SIGCONT);
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> io::Result<bool> {
        Ok(self.find()?.is_empty())
    }

    pub(super) fn processes(&self) -> Vec<Pid> {
        self.find().unwrap_or_default()
    }

    fn find(&self) -> io::Result<Vec<Pid>> {
        if self.main == 0 {
            return Ok(Vec::new());
        }
        let mut looks = 0;
        loop {
            let processes = procfs::processes()?;
            looks += 1;
            let whole =
                processes.values().all(|p| p.parent == 0 || processes.contains_key(&p.parent));
            if whole || looks == LOOKS_MAX {
                return Ok(self.members(&processes));
            }
        }
    }

    pub(super) fn members(&self, processes: &HashMap<Pid, Process>) -> Vec<Pid> {
        let own = std::process::id() as Pid;
        let mut member: HashMap<Pid, bool> = HashMap::new();
        let living = processes.iter().filter(|(_, process)| !process.ended);
        living
            .map(|(pid, _)| *pid)
            .filter(|pid| self.has_guests || descends(*pid, own, processes))
            .filter(|pid| self.is_member(*pid, processes, &mut member, 0))
            .collect()
    }

    fn is_member(
        &self,
        pid: Pid,
        processes: &HashMap<Pid, Process>,
        known: &mut HashMap<Pid, bool>,
        depth: usize,
    ) -> bool {
        if let Some(known) = known.get(&pid) {
            return *known;
        }
        let Some(process) = processes.get(&pid) else { return false };
        let is = [pid, process.session, process.group].contains(&self.main)
            || (depth < processes.len()
                && self.is_member(process.parent, processes, known, depth + 1))
            || procfs::has_variables(pid, &self.variables);
        known.insert(pid, is);
        is
    }
}

/// Whether `pid` descends from `ancestor`.
pub(super) fn descends(pid: Pid, ancestor: Pid, processes: &HashMap<Pid, Process>) -> bool {
    let mut at = pid;
    // Each step goes up one generation, so there are fewer steps than processes.
    for _ in 0..processes.len() {
        match processes.get(&at).map(|process| process.parent) {
            Some(parent) if parent == ancestor => return true,
            Some(parent) if parent > 1 => at = parent,
            _ => return false,
        }
    }
    false
}
