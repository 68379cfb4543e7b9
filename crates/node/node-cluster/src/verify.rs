//! Compares the states of the control nodes.
//!
//! A mark goes through the journal. Each node keeps its state after that entry for a moment, which
//! copies only a few pointers, and hashes it when it is asked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use model::{NodeId, Refused, Verification, level};
use proto::api::{VerifiedNode, VerifyClusterResponse};
use proto::peer::{StateHash, request, response};
use proto::record::{AdvanceTime, command::Kind};
use sha2::{Digest, Sha256};
use state_machine::State;
use tokio::sync::watch;

use crate::commit::Committer;
use crate::leader::{AskError, LeaderClient, ask_node};
use crate::read::StateReader;
use node_base::random::random_bytes;

/// How long a node waits for a mark, and for how long it keeps a state that nobody asks for.
const MARK_TIMEOUT: Duration = Duration::from_secs(5);
const KEPT_FOR: Duration = Duration::from_secs(30);
/// The most states that are kept at once.
const KEPT_MAX: usize = 8;

/// The states of this node that were marked.
#[derive(Default)]
pub struct Marks(watch::Sender<BTreeMap<u64, State>>);

impl Marks {
    /// Keeps a state for a while.
    pub fn keep(self: &Arc<Self>, mark: u64, state: &State) {
        self.0.send_if_modified(|kept| {
            kept.len() < KEPT_MAX && kept.insert(mark, state.clone()).is_none()
        });
        let marks = self.clone();
        background::Isolated.spawn("mark expiry", async move {
            tokio::time::sleep(KEPT_FOR).await;
            marks.0.send_modify(|kept| _ = kept.remove(&mark));
        });
    }

    /// Waits for a mark, and hashes its state.
    pub(crate) async fn hash(&self, mark: u64) -> Result<StateHash, Refused> {
        let mut kept = self.0.subscribe();
        drop(
            tokio::time::timeout(MARK_TIMEOUT, kept.wait_for(|kept| kept.contains_key(&mark)))
                .await,
        );
        let mut state = None;
        self.0.send_modify(|kept| state = kept.remove(&mark));
        let behind =
            || Refused::unavailable("it is behind the leader, or has got a snapshot instead");
        let state = state.ok_or_else(behind)?;
        let version = format!("{} (level {})", env!("CARGO_PKG_VERSION"), level::HIGHEST);
        Ok(StateHash {
            index: state.applied(),
            sha256: system::blocking::in_place(|| hash(&state)),
            version,
        })
    }
}

/// Hashes the snapshot, and the sums that a snapshot leaves out and placement relies on.
fn hash(state: &State) -> Vec<u8> {
    let mut hash = Sha256::new();
    for chunk in state_machine::snapshot::encode(state) {
        hash.update(chunk);
    }
    let nodes = state.nodes().values().map(|node| node.allocated);
    let owners = state.owners().map(|owner| state.sharing().held(owner).resources);
    let sums = nodes.chain(owners).flat_map(|sum| [sum.cpu_milli, sum.memory_bytes]);
    for sum in sums.chain([state.waiting(), state.queue().len() as u64]) {
        hash.update(sum.to_le_bytes());
    }
    hash.finalize().to_vec()
}

/// Has each control node hash its state at one index.
pub struct Verifier<'a> {
    pub state: &'a StateReader,
    pub committer: &'a Committer,
    pub leader: &'a LeaderClient,
    pub marks: &'a Marks,
}

/// What a node has answered.
enum Told {
    Hash(StateHash),
    Nothing(String),
}

impl Verifier<'_> {
    pub async fn verify(&self) -> Result<VerifyClusterResponse, Refused> {
        let mark = u64::from_le_bytes(random_bytes()?).max(1);
        self.committer.commit_done(Kind::AdvanceTime(AdvanceTime { mark })).await?;
        let view = self.state.view().await?;
        let members = view.state.members().iter().filter(|(_, member)| member.roles.control);
        let mut nodes: BTreeMap<NodeId, String> =
            members.map(|(id, member)| (id, member.name.clone())).collect();
        nodes.entry(self.leader.node).or_insert_with(|| view.node_name(self.leader.node));
        let answers = join_all(nodes.keys().map(|node| self.ask(*node, mark))).await;
        Ok(compare(nodes.into_values().zip(answers).collect()))
    }

    async fn ask(&self, node: NodeId, mark: u64) -> Told {
        if node == self.leader.node {
            return self
                .marks
                .hash(mark)
                .await
                .map_or_else(|why| Told::Nothing(why.to_string()), Told::Hash);
        }
        match ask_node(&self.leader.dialer, node, request::Kind::HashState(mark)).await {
            Ok(response::Kind::StateHash(hash)) => Told::Hash(hash),
            Err(AskError::Refused(why)) => Told::Nothing(why.to_string()),
            Ok(_) | Err(AskError::NotDone | AskError::Unknown) => {
                Told::Nothing("it does not answer".to_owned())
            }
        }
    }
}

fn compare(mut answers: Vec<(String, Told)>) -> VerifyClusterResponse {
    answers.sort_by(|(one, _), (other, _)| one.cmp(other));
    let mut hashes = Vec::new();
    for (_, told) in &answers {
        if let Told::Hash(hash) = told {
            hashes.push(hash);
        }
    }

    VerifyClusterResponse {
        index: hashes.iter().map(|hash| hash.index).max().unwrap_or(0),
        nodes: answers.iter().map(|(name, told)| verify_node(name, told, &hashes)).collect(),
    }
}

/// A node agrees if more than half of those with its version have its hash.
fn verify_node(name: &str, told: &Told, hashes: &[&StateHash]) -> VerifiedNode {
    let node = |result: Verification, problem: &str| VerifiedNode {
        name: name.to_owned(),
        result: result.to_string(),
        problem: problem.to_owned(),
        ..VerifiedNode::default()
    };
    let hash = match told {
        Told::Hash(hash) => hash,
        Told::Nothing(why) => return node(Verification::NoAnswer, why),
    };

    let same_version = hashes.iter().filter(|other| other.version == hash.version).count();
    let same_hash = hashes.iter().filter(|other| **other == hash).count();
    let result = if same_version == 1 {
        Verification::NotCompared
    } else if 2 * same_hash > same_version {
        Verification::Agrees
    } else {
        Verification::Differs
    };
    VerifiedNode {
        hash: hex::encode(&hash.sha256),
        version: hash.version.clone(),
        ..node(result, "")
    }
}

#[cfg(test)]
mod tests {
    use proto::record::{Batch, Command, CreateCluster, Header, SetLock};

    use super::*;

    /// The answer of a node of this version, in whose state a lock has this size.
    fn told(version: &str, size: u64) -> Told {
        let found = Kind::CreateCluster(CreateCluster { cluster_id: vec![1; 16], incarnation: 1 });
        let set = Kind::SetLock(SetLock { name: "db".into(), size, ..SetLock::default() });
        let header = Some(Header { level: level::HIGHEST, ..Header::default() });
        let mut state = State::new();
        state.apply(
            1,
            (0, 0),
            &Batch {
                header,
                commands: [found, set].map(|kind| Command { kind: Some(kind) }).into(),
            },
        );
        Told::Hash(StateHash { index: 1, sha256: hash(&state), version: version.to_owned() })
    }

    fn results<const N: usize>(answers: [Told; N]) -> Vec<String> {
        let named = answers.into_iter().enumerate().map(|(at, told)| (at.to_string(), told));
        compare(named.collect()).nodes.into_iter().map(|node| node.result).collect()
    }

    #[test]
    fn the_node_whose_state_differs_is_named() {
        assert_eq!(
            results([told("a", 2), told("a", 3), told("a", 2)]),
            ["agrees", "differs", "agrees"]
        );
        assert_eq!(
            results([told("a", 2), told("a", 3)]),
            ["differs", "differs"],
            "either may be wrong"
        );
    }

    #[test]
    fn other_versions_are_not_compared() {
        let answers = [told("a", 2), told("a", 2), told("b", 3), Told::Nothing(String::new())];
        assert_eq!(results(answers), ["agrees", "agrees", "not_compared", "no_answer"]);
    }
}
