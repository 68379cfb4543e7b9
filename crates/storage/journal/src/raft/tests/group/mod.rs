//! Groups of three or five journals in one process, with real files and a network that fails on demand.

mod age;
mod basics;
mod change;
mod chaos;
mod ends;
mod loss;
mod net;
mod partitions;
mod strangers;
mod streams;

use std::collections::BTreeMap;
use std::time::Duration;

use super::*;
use net::{Net, NetworkConditions};

/// Long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

fn timing() -> Timing {
    Timing {
        heartbeat: Duration::from_millis(60),
        election_min: Duration::from_millis(400),
        election_max: Duration::from_millis(800),
        append_timeout: Duration::from_secs(5),
        stall: Duration::from_secs(2),
        seed: 1,
    }
}

/// A node: its directory and, while it runs, its journal.
struct TestNode {
    dir: TempDir,
    disk: Disk,
    start: Start,
    journal: Option<Arc<Raft>>,
}

struct Group {
    net: Arc<Net>,
    test_nodes: BTreeMap<u64, TestNode>,
    /// For members that are started from now on.
    incarnation: u64,
    /// Only simulate syncs, and track what has been synced.
    pretends: bool,
    timing: Timing,
}

impl Group {
    /// A group of `count` voters: the nodes 1 to `count`.
    async fn of(count: u64) -> Self {
        let mut group = Self::empty(1);
        group.fill(count).await;
        group
    }

    /// The same, with election timeouts longer than any test, so that the leader never changes: neither on a busy
    /// machine, nor while it waits for the answer to a message that was lost.
    async fn calm(count: u64) -> Self {
        let (election_min, election_max) = (TIMEOUT * 10, TIMEOUT * 20);
        let mut group = Self::empty(1);
        group.timing = Timing { election_min, election_max, ..timing() };
        group.fill(count).await;
        group
    }

    fn empty(seed: u64) -> Self {
        Self {
            net: Net::new(seed),
            test_nodes: BTreeMap::new(),
            incarnation: 3,
            pretends: false,
            timing: timing(),
        }
    }

    /// Adds the nodes 1 to `count` to an empty group.
    async fn fill(&mut self, count: u64) {
        self.join(1, Start::Create).await;
        wait_for_leader(&**self.journal(1)).await;
        for node in 2..=count {
            self.join(node, Start::Join).await;
            let member = self.journal(node).member();
            with_timeout(self.journal(1).add_learner(member)).await.unwrap();
        }
        self.promote_all().await;
    }

    /// Starts a node with an empty directory.
    async fn join(&mut self, node: u64, start: Start) {
        let test_node =
            TestNode { dir: TempDir::new().unwrap(), disk: Disk::default(), start, journal: None };
        test_node.disk.disruptions.pretend_sync.store(self.pretends, SeqCst);
        self.test_nodes.insert(node, test_node);
        self.start(node).await;
    }

    fn config(&self, node: u64) -> Config {
        let TestNode { dir, start, .. } = &self.test_nodes[&node];
        Config {
            node,
            start: *start,
            cluster: Cluster { id: 77, incarnation: self.incarnation },
            timing: self.timing,
            ..config(dir.path())
        }
    }

    async fn start(&mut self, node: u64) {
        let (config, disk) = (self.config(node), self.test_nodes[&node].disk.clone());
        let transport = Arc::new(self.net.end(node));
        let opening = async {
            loop {
                match Raft::open_on(disk.clone(), config.clone(), transport.clone()).await {
                    Ok(journal) => return Arc::new(journal),
                    // The previous journal was dropped and is still closing its files.
                    Err(OpenError::InUse { .. }) => tokio::task::yield_now().await,
                    Err(error) => panic!("{error}"),
                }
            }
        };
        let journal = with_timeout(opening).await;
        self.net.connect(node, &journal);
        self.test_nodes.get_mut(&node).unwrap().journal = Some(journal);
    }

    /// Simulates a crash, as far as that is possible within one process.
    fn crash(&mut self, node: u64) {
        self.test_nodes.get_mut(&node).unwrap().journal = None;
    }

    async fn stop(&mut self, node: u64) {
        let journal = self.test_nodes.get_mut(&node).unwrap().journal.take().unwrap();
        with_timeout(journal.shutdown()).await;
    }

    fn journal(&self, node: u64) -> &Arc<Raft> {
        self.test_nodes[&node].journal.as_ref().expect("the node is running")
    }

    fn running(&self) -> impl Iterator<Item = (u64, &Arc<Raft>)> {
        let journal =
            |(node, test_node): (&u64, &'_ TestNode)| test_node.journal.as_ref().map(|_| *node);
        let nodes: Vec<u64> = self.test_nodes.iter().filter_map(journal).collect();
        nodes.into_iter().map(|node| (node, self.journal(node)))
    }

    /// Waits for a leader among these nodes.
    async fn leader_of(&self, nodes: &[u64]) -> (u64, LeaderId) {
        until("a leader", async || {
            let leading = |node: &u64| match *self.journal(*node).leadership().borrow() {
                Leadership::Leader(leader) => Some((*node, leader)),
                _ => None,
            };
            nodes.iter().filter_map(leading).max_by_key(|(_, leader)| leader.term)
        })
        .await
    }

    async fn leader(&self) -> (u64, LeaderId) {
        let nodes: Vec<u64> = self.running().map(|(node, _)| node).collect();
        self.leader_of(&nodes).await
    }

    fn others(&self, node: u64) -> Vec<u64> {
        self.running().map(|(other, _)| other).filter(|other| *other != node).collect()
    }

    /// Commits a record through whichever of the nodes leads, retrying until it is acknowledged.
    async fn commit_among(&self, nodes: &[u64], record: Bytes) -> Index {
        until("a commit", async || {
            let (node, leader) = self.leader_of(nodes).await;
            self.journal(node).propose(leader, record.clone()).await.ok()
        })
        .await
    }

    async fn commit(&self, record: Bytes) -> Index {
        let nodes: Vec<u64> = self.running().map(|(node, _)| node).collect();
        self.commit_among(&nodes, record).await
    }

    /// Makes all members voters, once they have caught up.
    async fn promote_all(&self) {
        let numbers = self.running().map(|(_, journal)| journal.member().number()).collect();
        self.promote(&numbers).await;
    }

    async fn promote(&self, numbers: &std::collections::BTreeSet<u64>) {
        until("the promotion", async || {
            let (node, _) = self.leader().await;
            match self.journal(node).promote(numbers.clone()).await {
                Ok(()) => Some(()),
                Err(ChangeError::Dead { reason }) => panic!("{reason}"),
                Err(_) => None,
            }
        })
        .await;
    }

    /// Waits until every running node has all entries up to `index`, and checks that they are equal.
    async fn check_same(&self, index: Index) -> Vec<crate::CommittedEntry> {
        let mut first: Option<Vec<crate::CommittedEntry>> = None;
        for (node, journal) in self.running() {
            let all =
                tokio::time::timeout(TIMEOUT, read_until(&mut journal.follow(0), index)).await;
            let all = all.expect("every member receives all entries");
            let expected = first.get_or_insert_with(|| all.clone());
            assert_eq!(*expected, all, "entries of node {node}");
        }
        first.unwrap()
    }
}

/// Retries until the closure returns a value.
async fn until<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        if let Some(done) = attempt().await {
            return done;
        }
        assert!(Instant::now() < end, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
