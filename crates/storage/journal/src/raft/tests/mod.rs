//! Tests of the Raft journal as a whole, and openraft's own test suite for the store.

mod death;
mod disk;
mod group;
mod restart;
mod restore;
mod snapshots;
mod suite;

use std::path::Path;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Instant;

use tempfile::TempDir;

use super::*;
use crate::conformance::{
    self, read_until, record, wait_for_leader, wait_until_dead, with_timeout,
};
use crate::{ChangeError, Consensus, Group as _, Member, Membership};

fn config(dir: &Path) -> Config {
    Config { dir: dir.to_owned(), node: 7, segment_bytes: 64 << 10, ..Config::default() }
}

async fn open(dir: &Path) -> Raft {
    Raft::open(config(dir)).await.unwrap()
}

async fn open_on(disk: &Disk, config: Config) -> Raft {
    Raft::open_on(disk.clone(), config, Arc::new(NoTransport)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn passes_the_contract() {
    let dir = TempDir::new().unwrap();
    conformance::check(open(dir.path()).await).await;
}

#[tokio::test]
async fn passes_the_contract_without_a_cache_on_one_thread() {
    let dir = TempDir::new().unwrap();
    let config = Config { cache_bytes: 0, ..config(dir.path()) };
    conformance::check(Raft::open(config).await.unwrap()).await;
}
