//! An in-memory network. Each direction between two nodes can be cut, and messages can be delayed, lost or
//! duplicated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::super::*;
use crate::log::tests::disruptions::SeededRandom;
use crate::raft::transport::ResponseFuture;

/// The disruptions that apply to messages.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct NetworkConditions {
    /// The longest delay, in milliseconds.
    pub(super) delay_ms: u64,
    /// One in this many messages is lost; 0 for none.
    pub(super) lost_of: u64,
    /// One in this many messages is duplicated; 0 for none.
    pub(super) twice_of: u64,
}

pub(super) struct Net {
    inner: Mutex<Inner>,
}

struct Inner {
    journals: BTreeMap<u64, Weak<Raft>>,
    /// Increases whenever the node starts or loses power.
    generations: BTreeMap<u64, u64>,
    /// The directions that are cut, as pairs of sender and receiver.
    cut: BTreeSet<(u64, u64)>,
    conditions: NetworkConditions,
    random: SeededRandom,
}

/// What happens to a message.
struct Fate {
    arrives: bool,
    delay: Duration,
    again: Option<Duration>,
}

impl Net {
    pub(super) fn new(seed: u64) -> Arc<Self> {
        let inner = Inner {
            journals: BTreeMap::new(),
            generations: BTreeMap::new(),
            cut: BTreeSet::new(),
            conditions: NetworkConditions::default(),
            random: SeededRandom(seed | 1),
        };
        Arc::new(Self { inner: Mutex::new(inner) })
    }

    pub(super) fn connect(&self, node: u64, journal: &Arc<Raft>) {
        self.inner.lock().unwrap().journals.insert(node, Arc::downgrade(journal));
    }

    /// The endpoint of a node that is being started. Messages from its previous endpoint are dropped.
    pub(super) fn end(self: &Arc<Self>, node: u64) -> Endpoint {
        Endpoint { node, generation: self.disconnect(node), net: self.clone() }
    }

    /// Drops all further messages of the node, including answers to earlier requests.
    pub(super) fn disconnect(&self, node: u64) -> u64 {
        let mut inner = self.inner.lock().unwrap();
        inner.journals.remove(&node);
        let generation = inner.generations.entry(node).or_default();
        *generation += 1;
        *generation
    }

    fn generation(&self, node: u64) -> u64 {
        self.inner.lock().unwrap().generations.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn set(&self, conditions: NetworkConditions) {
        self.inner.lock().unwrap().conditions = conditions;
    }

    /// Cuts the connection in one direction only.
    pub(super) fn cut(&self, from: u64, to: u64) {
        self.inner.lock().unwrap().cut.insert((from, to));
    }

    pub(super) fn isolate(&self, node: u64) {
        for other in (0..10).filter(|other| *other != node) {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    pub(super) fn heal(&self) {
        self.inner.lock().unwrap().cut.clear();
    }

    fn journal(&self, node: u64) -> Option<Arc<Raft>> {
        self.inner.lock().unwrap().journals.get(&node).and_then(Weak::upgrade)
    }

    fn fate(&self, from: u64, to: u64) -> Fate {
        let mut inner = self.inner.lock().unwrap();
        let NetworkConditions { delay_ms, lost_of, twice_of } = inner.conditions;
        let mut one_of = |count: u64| count > 0 && inner.random.below(count) == 0;
        let (lost, twice) = (one_of(lost_of), one_of(twice_of));
        let mut delay = || Duration::from_millis(inner.random.below(delay_ms + 1));
        let (delay, again) = (delay(), twice.then(&mut delay));
        Fate { arrives: !lost && !inner.cut.contains(&(from, to)), delay, again }
    }
}

/// The network as seen by one node.
pub(super) struct Endpoint {
    node: u64,
    generation: u64,
    net: Arc<Net>,
}

impl Endpoint {
    /// Never answers.
    async fn silence<T>(&self) -> T {
        std::future::pending().await
    }

    async fn on_the_way(&self, from: u64, to: u64) -> Option<Duration> {
        let Fate { arrives, delay, again } = self.net.fate(from, to);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        if arrives { again } else { self.silence().await }
    }

    fn refused(&self, node: u64) -> Unreachable {
        Unreachable { node, reason: "connection refused".to_owned() }
    }
}

impl Transport for Endpoint {
    fn call(&self, node: u64, message: Bytes, _deadline: Duration) -> ResponseFuture<'_> {
        Box::pin(async move {
            let again = self.on_the_way(self.node, node).await;
            let generation = self.net.generation(node);
            if self.net.generation(self.node) != self.generation {
                self.silence::<()>().await;
            }
            let journal = self.net.journal(node).ok_or_else(|| self.refused(node))?;
            if let Some(later) = again {
                let (journal, message, from) =
                    (Arc::downgrade(&journal), message.clone(), self.node);
                tokio::spawn(async move {
                    tokio::time::sleep(later).await;
                    if let Some(journal) = journal.upgrade() {
                        journal.receive(from, message).await;
                    }
                });
            }
            let answer = journal.receive(self.node, message).await;
            drop(journal);
            if self.net.generation(node) != generation {
                self.silence::<()>().await;
            }
            self.on_the_way(node, self.node).await;
            Ok(answer)
        })
    }

    fn send_snapshot(
        &self,
        node: u64,
        head: Bytes,
        mut chunks: mpsc::Receiver<Bytes>,
    ) -> ResponseFuture<'_> {
        Box::pin(async move {
            if self.net.generation(self.node) != self.generation {
                self.silence::<()>().await;
            }
            let generation = self.net.generation(node);
            let journal = self.net.journal(node).ok_or_else(|| self.refused(node))?;
            let (out, into) = mpsc::channel(2);
            let carry = async {
                while let Some(chunk) = chunks.recv().await {
                    self.on_the_way(self.node, node).await;
                    if out.send(chunk).await.is_err() {
                        break;
                    }
                }
                drop(out);
                self.silence::<()>().await;
            };
            tokio::select! {
                answer = journal.receive_snapshot(self.node, head, into) => {
                    if self.net.generation(node) != generation {
                        self.silence::<()>().await;
                    }
                    self.on_the_way(node, self.node).await;
                    Ok(answer)
                }
                () = carry => unreachable!("a dropped message is never answered"),
            }
        })
    }
}
