//! The addresses of the control nodes, stored on disk so that a restarted node finds them.
//!
//! An address does not prove an identity: the peer has to present the node's certificate.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::NodeId;
use peer::Dialer;
use proto::peer::ContactList;
use state_machine::Members;
use system::durable;
use tokio::sync::watch;

const FILE: &str = "contacts";
/// The listed addresses at which nodes were not found. A node may advertise such an address for ever.
const MOVES_FILE: &str = "moves";
/// Far more than any cluster has control nodes.
const CONTACTS_MAX: usize = 1_000;
/// How many former addresses of a node are recognized as such.
const OLD_ADDRESSES_MAX: usize = 8;

/// The other control nodes that this node knows of.
pub struct Contacts {
    dir: PathBuf,
    own: NodeId,
    dialer: Arc<Dialer>,
    /// Addresses that the operator has given. Any member may be there, or none.
    seeds: Vec<String>,
    known: watch::Sender<BTreeMap<NodeId, String>>,
    /// The nodes that were found at another address than the listed one. It is held during changes.
    moves: Mutex<BTreeMap<NodeId, Move>>,
    /// The committed members, for their names.
    members: Mutex<Members>,
    /// The control nodes among them, which each worker asks for regularly.
    listed: Mutex<Vec<proto::peer::Member>>,
}

/// Lists name the old address until the new one is committed, which may need the new one first.
struct Move {
    from: Vec<String>,
    to: String,
}

/// The control nodes and their addresses, as the data directory has them.
pub(crate) fn stored(data_dir: &Path) -> Vec<(NodeId, String)> {
    let text = fs::read_to_string(data_dir.join("peer").join(FILE)).unwrap_or_default();
    text.lines().take(CONTACTS_MAX).filter_map(line).collect()
}

impl Contacts {
    /// Reads the contacts from the data directory. If the file is lost or damaged, this node can
    /// still be reached by the others.
    pub fn open(data_dir: &Path, own: NodeId, dialer: Arc<Dialer>) -> Contacts {
        let dir = data_dir.join("peer");
        let stored = stored(data_dir).into_iter().collect();
        let moves = Mutex::new(read_moves(&dir, &stored));
        let (seeds, known, members, listed) = Default::default();
        let contacts = Contacts { dir, own, dialer, seeds, known, moves, members, listed };
        contacts.replace(stored);
        contacts
    }

    /// Adds the addresses that the operator has given.
    pub(crate) fn with_seeds(self, seeds: Vec<String>) -> Contacts {
        Contacts { seeds, ..self }
    }

    /// Those addresses.
    pub(crate) fn seeds(&self) -> &[String] {
        &self.seeds
    }

    /// All addresses at which a member may be, the operator's first.
    pub(crate) fn all_addresses(&self) -> Vec<String> {
        self.seeds.iter().chain(self.known.borrow().values()).cloned().collect()
    }

    /// The address that is used for a control node.
    pub(crate) fn address(&self, node: NodeId) -> Option<String> {
        self.known.borrow().get(&node).cloned()
    }

    /// Replaces the contacts. Nodes without an address are left out.
    pub fn set(&self, control_nodes: impl Iterator<Item = (NodeId, String)>) {
        let mut new: BTreeMap<NodeId, String> = control_nodes.take(CONTACTS_MAX).collect();
        new.retain(|node, address| *node != self.own && !address.is_empty());
        let mut moves = self.moves();
        let count = moves.len();
        moves.retain(|node, moved| {
            new.get(node).is_some_and(|listed| *listed == moved.to || moved.from.contains(listed))
        });
        if moves.len() < count {
            self.store_moves(&moves);
        }
        new.extend(moves.iter().map(|(node, moved)| (*node, moved.to.clone())));
        self.store(new);
    }

    /// Changes the address of a known control node, which has proved its identity there.
    pub(crate) fn found_at(&self, node: NodeId, address: &str) {
        let mut moves = self.moves();
        let mut new = self.known.borrow().clone();
        let Some(known) = new.get_mut(&node).filter(|known| *known != address) else { return };
        tracing::info!(%node, address, "a control node was found at a new address");
        let mut from = moves.remove(&node).map(|moved| moved.from).unwrap_or_default();
        from.insert(0, std::mem::replace(known, address.to_owned()));
        from.truncate(OLD_ADDRESSES_MAX);
        moves.insert(node, Move { from, to: address.to_owned() });
        self.store_moves(&moves);
        self.store(new);
    }

    fn moves(&self) -> MutexGuard<'_, BTreeMap<NodeId, Move>> {
        self.moves.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn store(&self, new: BTreeMap<NodeId, String>) {
        if !self.replace(new.clone()) {
            return;
        }
        let lines = new.iter().map(|(node, address)| format!("{node} {address}\n"));
        self.write(FILE, &lines.collect::<String>());
    }

    fn store_moves(&self, moves: &BTreeMap<NodeId, Move>) {
        let lines = moves.iter().map(|(node, moved)| format!("{node} {}\n", moved.from.join(" ")));
        self.write(MOVES_FILE, &lines.collect::<String>());
    }

    fn write(&self, file: &str, text: &str) {
        if let Err(error) = durable::write(&self.dir.join(file), text.as_bytes()) {
            tracing::warn!(%error, "the addresses of the control nodes cannot be saved");
        }
    }

    /// Takes the contacts from the committed members, if there are any.
    pub(crate) fn update_from_members(&self, members: &Members) {
        if !members.is_empty() {
            *self.members.lock().unwrap_or_else(PoisonError::into_inner) = members.clone();
            let control = members.iter().filter(|(_, member)| member.roles.control);
            let control =
                Vec::from_iter(control.map(|(node, member)| (node, member.address.clone())));
            let listed = control.iter().cloned();
            let listed = listed
                .map(|(node, address)| proto::peer::Member { node_id: node.to_bytes(), address });
            *self.listed.lock().unwrap_or_else(PoisonError::into_inner) = listed.collect();
            self.set(control.into_iter());
        }
    }

    /// The control nodes as they are committed, including this one.
    pub(crate) fn listed(&self) -> Vec<proto::peer::Member> {
        self.listed.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Takes the contacts that another node sent. A list without any address comes from a node that
    /// knows nothing yet, and is ignored.
    pub fn update_from_peer(&self, list: ContactList) {
        let known = list.members.into_iter().filter(|member| !member.address.is_empty());
        let known =
            known.filter_map(|member| Some((NodeId::from_bytes(&member.node_id)?, member.address)));
        let known: Vec<_> = known.collect();
        if !known.is_empty() {
            self.set(known.into_iter());
        }
    }

    /// The name of a node, or else its id.
    pub(crate) fn name(&self, node: NodeId) -> String {
        let members = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        members.get(node).map_or_else(|| node.to_string(), |member| member.name.clone())
    }

    /// The other control nodes and their addresses. Callers try them in turn, so which one is first differs from node to node.
    pub fn all(&self) -> Vec<(NodeId, String)> {
        let known = self.known.borrow();
        in_turn(
            self.own,
            Vec::from_iter(known.iter().map(|(node, address)| (*node, address.clone()))),
        )
    }

    /// The same, with their changes.
    pub(crate) fn watch(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        self.known.subscribe()
    }

    /// Updates the contacts and the dialer. Returns whether anything has changed.
    fn replace(&self, new: BTreeMap<NodeId, String>) -> bool {
        self.known.send_if_modified(|known| {
            if *known == new {
                return false;
            }
            for gone in known.keys().filter(|node| !new.contains_key(node)) {
                self.dialer.remove(*gone);
            }
            for (node, address) in &new {
                if known.get(node) != Some(address) {
                    self.dialer.set_address(*node, address);
                }
            }
            *known = new;
            true
        })
    }
}

/// Reads the moves that have led to these contacts.
fn read_moves(dir: &Path, contacts: &BTreeMap<NodeId, String>) -> BTreeMap<NodeId, Move> {
    let text = fs::read_to_string(dir.join(MOVES_FILE)).unwrap_or_default();
    let moves = text.lines().filter_map(line).filter_map(|(node, from)| {
        let from = from.split(' ').take(OLD_ADDRESSES_MAX).map(str::to_owned).collect();
        Some((node, Move { from, to: contacts.get(&node)?.clone() }))
    });
    moves.collect()
}

/// Reads a line with a node and its address.
pub(crate) fn line(text: &str) -> Option<(NodeId, String)> {
    let (node, address) = text.split_once(' ')?;
    Some((node.parse().ok()?, address.to_owned()))
}

fn in_turn<T>(own: NodeId, mut all: Vec<T>) -> Vec<T> {
    let first = own.0.as_u128().checked_rem(all.len() as u128).unwrap_or(0);
    all.rotate_left(first as usize);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_spread_over_the_control_nodes() {
        let of = |own| in_turn(NodeId(uuid::Uuid::from_u128(own)), vec!['a', 'b', 'c']);
        assert_eq!([3, 4, 5].map(of).map(String::from_iter), ["abc", "bca", "cab"]);
        assert_eq!(in_turn(NodeId(uuid::Uuid::max()), vec![(); 0]), []);
    }
}
