//! The supervisors that have run on this machine, as lines of the file that identifies it.
//!
//! They are in that file so that a version which does not record them drops them at its first start,
//! instead of leaving a list that lacks its own supervisors.

use model::SupervisorId;
use proto::session::Predecessors;

/// How many are remembered. A node whose registered supervisor is older waits for a lease.
const REMEMBERED_MAX: usize = 32;
const PROVED: &str = "supervisor";
const PRESUMED: &str = "presumed-supervisor";

/// `None` if the text names none.
pub(super) fn parse(text: &str) -> Option<Predecessors> {
    let ids = |key: &str| -> Vec<Vec<u8>> {
        let lines = text.lines().filter_map(|line| line.split_once(' '));
        let ids = lines.filter(|(found, _)| *found == key).filter_map(|(_, id)| id.parse().ok());
        ids.map(|id| SupervisorId(id).to_bytes()).collect()
    };
    let found = Predecessors { proved: ids(PROVED), presumed: ids(PRESUMED) };
    (found != Predecessors::default()).then_some(found)
}

pub(super) fn format(predecessors: &Predecessors) -> String {
    let lines = |key: &str, ids: &[Vec<u8>]| -> String {
        let ids = ids.iter().filter_map(|id| SupervisorId::from_bytes(id));
        ids.map(|id| format!("{key} {}\n", id.0)).collect()
    };
    lines(PROVED, &predecessors.proved) + &lines(PRESUMED, &predecessors.presumed)
}

/// Adds a supervisor that runs on this machine. Returns whether it is new.
pub(super) fn add(predecessors: &mut Predecessors, supervisor: &[u8]) -> bool {
    if predecessors.proved.iter().any(|known| known == supervisor) {
        return false;
    }
    predecessors.proved.push(supervisor.to_vec());
    keep_latest(&mut predecessors.proved);
    true
}

/// The same supervisors after what was probably a reboot, but may have been a move.
pub(super) fn only_presumed(Predecessors { proved, mut presumed }: Predecessors) -> Predecessors {
    presumed.extend(proved);
    keep_latest(&mut presumed);
    Predecessors { proved: Vec::new(), presumed }
}

fn keep_latest(ids: &mut Vec<Vec<u8>>) {
    ids.drain(..ids.len().saturating_sub(REMEMBERED_MAX));
}
