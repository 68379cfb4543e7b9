//! Measures the throughput of a group of three journals, and how much a compaction delays proposals. They run in
//! this process and on one disk, and call each other directly.
//!
//! `cargo run --release -p journal --example group -- DIR`

#![allow(clippy::disallowed_methods, reason = "this is no part of the product")]

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use journal::raft::{Config, Raft, ResponseFuture, Start, Transport, Unreachable};
use journal::{Consensus, Group, Journal, LeaderId, Leadership, Snapshot};
use tokio::sync::mpsc;

const SNAPSHOT_BYTES: usize = 200 << 20;

/// All journals, by node.
#[derive(Default)]
struct Journals(Mutex<BTreeMap<u64, Weak<Raft>>>);

struct Endpoint {
    node: u64,
    all: Arc<Journals>,
}

impl Endpoint {
    fn journal(&self, node: u64) -> Result<Arc<Raft>, Unreachable> {
        let all = self.all.0.lock().expect("no holder of the lock panics");
        let journal = all.get(&node).and_then(Weak::upgrade);
        journal.ok_or_else(|| Unreachable { node, reason: "it does not run".to_owned() })
    }
}

impl Transport for Endpoint {
    fn call(&self, node: u64, message: Bytes, _deadline: Duration) -> ResponseFuture<'_> {
        Box::pin(async move { Ok(self.journal(node)?.receive(self.node, message).await) })
    }

    fn send_snapshot(
        &self,
        node: u64,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
    ) -> ResponseFuture<'_> {
        Box::pin(
            async move { Ok(self.journal(node)?.receive_snapshot(self.node, head, chunks).await) },
        )
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir =
        std::env::args().nth(1).ok_or("name a directory on the disk that is to be measured")?;
    for count in [1, 3] {
        let journals = group(Path::new(&dir), count).await?;
        let leader = wait_for_leader(&journals[0]).await?;
        println!("{count} voters");
        for bytes in [1 << 10, 100 << 10] {
            measure(&journals[0], leader, bytes).await?;
        }
        // The third compaction trims the log and deletes the first snapshot.
        for _ in 0..3 {
            measure_compaction(&journals[0], leader).await?;
        }
        for journal in journals {
            journal.shutdown().await;
        }
    }
    Ok(())
}

async fn group(dir: &Path, count: u64) -> Result<Vec<Arc<Raft>>, Box<dyn Error>> {
    let all = Arc::new(Journals::default());
    let mut journals: Vec<Arc<Raft>> = Vec::new();
    for node in 1..=count {
        let dir = dir.join(format!("{count}-{node}"));
        if dir.exists() {
            return Err(format!("`{}` is there already", dir.display()).into());
        }
        let start = if node == 1 { Start::Create } else { Start::Join };
        let config = Config { dir, node, start, ..Config::default() };
        let end = Arc::new(Endpoint { node, all: all.clone() });
        let journal = Arc::new(Raft::open_among(config, end).await?);
        all.0.lock().expect("no holder of the lock panics").insert(node, Arc::downgrade(&journal));
        if let Some(first) = journals.first() {
            wait_for_leader(first).await?;
            first.add_learner(journal.member()).await?;
        }
        journals.push(journal);
    }
    let voters = journals.iter().map(|journal| journal.member().number()).collect();
    wait_for_leader(&journals[0]).await?;
    journals[0].promote(voters).await?;
    Ok(journals)
}

async fn wait_for_leader(journal: &Raft) -> Result<LeaderId, Box<dyn Error>> {
    let mut leadership = journal.leadership();
    let leadership = leadership.wait_for(|now| matches!(now, Leadership::Leader(_))).await?.clone();
    match leadership {
        Leadership::Leader(leader) => Ok(leader),
        other => Err(format!("it does not lead: {other:?}").into()),
    }
}

async fn measure(
    journal: &Arc<Raft>,
    leader: LeaderId,
    bytes: usize,
) -> Result<(), Box<dyn Error>> {
    let record = Bytes::from(vec![7; bytes]);
    for at_once in [1, 16, 64] {
        let total = if bytes > 10_000 { 640 } else { 6400 };
        let start = Instant::now();
        let tasks: Vec<_> = (0..at_once)
            .map(|_| {
                let journal = journal.clone();
                let record = record.clone();
                tokio::spawn(async move {
                    let mut took = Vec::new();
                    for _ in 0..total / at_once {
                        let start = Instant::now();
                        journal.propose(leader, record.clone()).await?;
                        took.push(start.elapsed());
                    }
                    Ok::<_, journal::ProposeError>(took)
                })
            })
            .collect();

        let mut took = Vec::new();
        for task in tasks {
            took.extend(task.await??);
        }

        took.sort();
        let rate = took.len() as f64 / start.elapsed().as_secs_f64();
        let [median, slow] = [50, 99].map(|percent| took[took.len() * percent / 100]);
        println!(
            "  {} KiB, {at_once} at once: {rate:.0}/s, median {median:.2?}, p99 {slow:.2?}",
            bytes >> 10
        );
    }
    Ok(())
}

/// Makes small proposals, one after the other, for as long as a compaction takes.
async fn measure_compaction(journal: &Raft, leader: LeaderId) -> Result<(), Box<dyn Error>> {
    let upto = journal.barrier().await?;
    let content: Snapshot = Box::new(|out| {
        let part = vec![7; 1 << 16];
        (0..SNAPSHOT_BYTES / part.len()).try_for_each(|_| out.write_all(&part))
    });

    let mut took = Vec::new();
    let proposals = async {
        loop {
            let start = Instant::now();
            match journal.propose(leader, Bytes::from(vec![1; 1 << 10])).await {
                Ok(_) => took.push(start.elapsed()),
                Err(error) => return error,
            }
        }
    };
    tokio::select! {
        compacted = journal.compact(upto, content) => compacted?,
        error = proposals => return Err(error.into()),
    };

    took.sort();
    let longest = took.last().ok_or("no proposal was committed during a compaction")?;
    let [median, slow] = [50, 99].map(|percent| took[took.len() * percent / 100]);
    println!("  during a compaction: median {median:.2?}, p99 {slow:.2?}, longest {longest:.2?}");
    Ok(())
}
