//! Handles a data directory that may have moved here from another machine, where its tasks may
//! still be running.
//!
//! A volume can be detached from a machine that has lost its network. The tasks there end when
//! their lease expires, but no supervisor on this machine can confirm that. A disk can also be cloned
//! while its machine goes on. So the node tells the leader which supervisors have run on this machine,
//! and the leader registers it only once any other one is lost.
//!
//! A restart or reboot of the same machine needs no such wait. Two machines must never be taken for
//! the same one merely because nothing distinguishes them.

mod fingerprint;
mod predecessors;

use std::fs;
use std::path::{Path, PathBuf};

use model::Hinted;
use proto::session::Predecessors;
use proto::session::not_admitted::Reason;
use system::blocking::in_place;
use system::durable;

/// The file in the data directory that identifies the machine it was last used on.
const FILE: &str = "machine";

/// Knows whether the data directory may have been on another machine.
#[derive(Debug)]
pub struct HostChangeGuard {
    dir: PathBuf,
    /// The fingerprint of this machine and this boot.
    current: String,
    /// Whether the file may name this machine. Until the node is registered here, it names the other one.
    is_home: bool,
    /// `None` if the file names none, as at the first start, until the node is registered.
    predecessors: Option<Predecessors>,
    /// The id of the connected supervisor.
    supervisor: Vec<u8>,
    /// The last refusal that was logged.
    refusal: Option<Reason>,
}

impl HostChangeGuard {
    /// Compares the machine on which the directory was last used with this one.
    pub fn open(dir: &Path) -> HostChangeGuard {
        let previous = fs::read_to_string(dir.join(FILE)).unwrap_or_default();
        HostChangeGuard::with_previous(dir, &previous, fingerprint::current())
    }

    fn with_previous(dir: &Path, previous: &str, current: String) -> HostChangeGuard {
        let may_have_moved = fingerprint::may_differ(previous, &current);
        let recorded = predecessors::parse(previous);
        let predecessors = if !may_have_moved {
            recorded
        } else if fingerprint::looks_alike(previous, &current) {
            Some(predecessors::only_presumed(recorded.unwrap_or_default()))
        } else {
            Some(Predecessors::default())
        };
        let host_change = HostChangeGuard {
            dir: dir.to_owned(),
            current,
            is_home: !may_have_moved,
            predecessors,
            supervisor: Vec::new(),
            refusal: None,
        };
        if !may_have_moved && previous != host_change.text() {
            host_change.save();
        }
        host_change
    }

    /// Records a supervisor before any leader hears of it. Returns what the node's hellos have to say.
    pub(crate) fn add_supervisor(&mut self, id: &[u8]) -> Option<Predecessors> {
        self.supervisor = id.to_vec();
        let is_new = predecessors::add(self.predecessors.as_mut()?, id);
        if is_new && self.is_home {
            self.save();
        }
        self.predecessors.clone()
    }

    /// Handles the leader's answer that the node is registered from another machine. An error means
    /// that this machine has to give up.
    pub(crate) fn not_admitted(&mut self, reason: Reason) -> Result<(), String> {
        let is_new = self.refusal.replace(reason) != Some(reason);
        let dir = self.dir.display();
        let join = format!(
            "to make this machine a new node, delete `{dir}` here, and run `windlass join HOST:PORT --token TOKEN --name NAME` with a token from `windlass cluster token`"
        );

        match reason {
            Reason::InUse => {
                let message = "another machine is running as this node, so one of the two has a clone of the other's data directory";
                let hint = format!(
                    "{join}; to move the node here instead, run `windlass down` on the other machine"
                );
                return Err(Hinted::new(message, hint).into());
            }
            Reason::Lease if is_new => {
                tracing::warn!(
                    hint = join,
                    "the node may be running on another machine; this one is admitted when that one's lease has expired"
                );
            }
            Reason::KeptTasks if is_new => {
                let hint = format!(
                    "if that machine is off for good, run `windlass cluster confirm-off NODE`; {join}"
                );
                tracing::warn!(
                    hint,
                    "the node may still run tasks with `on_lost: wait` on another machine, so this one is not admitted"
                );
            }
            Reason::Extensions if is_new => {
                tracing::warn!(
                    hint =
                        "if that machine is off, `windlass cluster confirm-off NODE` ends the wait",
                    "the node may still run long tasks on another machine; this one is admitted when they are given up"
                );
            }
            Reason::Lease | Reason::KeptTasks | Reason::Extensions => {}
        }
        Ok(())
    }

    /// The node is registered. What it ran elsewhere no longer counts, and from now on its tasks
    /// run on this machine. Returns what the node's hellos have to say, if that may have changed.
    pub(crate) fn confirm_registered(&mut self) -> Option<Predecessors> {
        self.refusal = None;
        if self.is_home && self.predecessors.is_some() {
            return None;
        }
        self.is_home = true;
        predecessors::add(self.predecessors.get_or_insert_default(), &self.supervisor);
        self.save();
        self.predecessors.clone()
    }

    fn text(&self) -> String {
        let supervisors = self.predecessors.as_ref().map(predecessors::format);
        self.current.clone() + &supervisors.unwrap_or_default()
    }

    /// If this fails, the next start waits for a lease unnecessarily.
    fn save(&self) {
        if let Err(error) =
            in_place(|| durable::write(&self.dir.join(FILE), self.text().as_bytes()))
        {
            tracing::warn!(%error, "cannot record which machine the data directory is on");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: &str = "start 1\nhardware a\nsystem b\n";

    /// Starts a daemon with this supervisor on a machine, and has it registered. Returns the
    /// supervisors that its hello has named as proved and as presumed.
    fn start(dir: &Path, machine: &str, supervisor: u8) -> Option<(Vec<u8>, Vec<u8>)> {
        let previous = fs::read_to_string(dir.join(FILE)).unwrap_or_default();
        let mut host_change = HostChangeGuard::with_previous(dir, &previous, machine.to_owned());
        let named = host_change.add_supervisor(&[supervisor; 16]);
        host_change.confirm_registered();
        let short = |ids: Vec<Vec<u8>>| ids.iter().map(|id| id[0]).collect();
        named.map(|named| (short(named.proved), short(named.presumed)))
    }

    #[tokio::test]
    async fn only_supervisors_of_this_machine_are_named_as_predecessors() {
        let dir = tempfile::tempdir().unwrap();
        let start = |machine, supervisor| start(dir.path(), machine, supervisor);
        assert_eq!(start(HERE, 1), None);
        assert_eq!(start(HERE, 2), Some((vec![1, 2], vec![])));
        let rebooted = "start 2\nhardware a\nsystem b\n";
        assert_eq!(start(rebooted, 3), Some((vec![1, 2, 3], vec![])));
        let other = "start 3\nsystem x\n";
        assert_eq!(start(other, 4), Some((vec![4], vec![])));
        let perhaps_rebooted = "start 4\nsystem x\n";
        assert_eq!(start(perhaps_rebooted, 5), Some((vec![5], vec![4])));
        fs::write(dir.path().join(FILE), perhaps_rebooted).unwrap();
        assert_eq!(start(perhaps_rebooted, 6), None, "the file names no supervisors");
    }

    #[tokio::test]
    async fn the_file_names_the_other_machine_until_the_node_is_registered_here() {
        let dir = tempfile::tempdir().unwrap();
        let other = "start 2\nhardware x\n";
        fs::write(dir.path().join(FILE), other).unwrap();
        let saved = || fs::read_to_string(dir.path().join(FILE)).unwrap();

        let mut host_change = HostChangeGuard::with_previous(dir.path(), other, HERE.to_owned());
        host_change.add_supervisor(&[1; 16]);
        assert_eq!(saved(), other, "a daemon that restarts now has to wait again");
        host_change.confirm_registered();
        assert!(saved().starts_with(HERE));
    }
}
